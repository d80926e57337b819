/** Selects one of the application's ORM configurations. */
export interface OrmSelector {
  /** A configuration file. */
  readonly config?: string | undefined;
  /** The `contextName` of one of several ORMs. */
  readonly context?: string | undefined;
}
