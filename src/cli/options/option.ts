/** An option of a command. Those with the same name are the same in all commands. */
export interface Option {
  readonly summary: string;
  /** What stands for its value in help; without it, the option has none. */
  readonly value?: string;
  /** Whether it may be repeated. @default false */
  readonly isList?: boolean;
}

export type Options = Readonly<Record<string, Option>>;

/** What was typed, by the names of options. */
export class Given {
  readonly #values: ReadonlyMap<string, readonly string[]>;

  constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values;
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** The last one counts, as usual. */
  text(name: string): string | undefined {
    return this.#values.get(name)?.at(-1);
  }

  /** Undefined: there is none. */
  list(name: string): readonly string[] | undefined {
    return this.#values.get(name);
  }
}

/** Every command takes these. */
export const commonOptions: Options = {
  json: { summary: 'Prints one JSON document, with the same fields as the API.' },
  config: { value: 'FILE', summary: 'The MikroORM configuration file. Default: the one that `npx mikro-orm` uses.' },
  context: { value: 'NAME', summary: 'Selects one of several ORM configurations by its `contextName`.' },
  database: { value: 'NAME', summary: 'The expected database name. The command aborts on any other database.' },
  yes: { summary: 'Skips the confirmation prompt.' },
  help: { summary: 'Shows this help.' },
};
