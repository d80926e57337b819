/** Selects one of the application's ORM configurations. */
export interface OrmSelector {
  /** The path of the configuration file, from `--config`. */
  readonly config?: string | undefined;
  /** The `contextName` of one of several ORMs. */
  readonly context?: string | undefined;
}
