/** A command-line option. Options with the same name must be parsed the same way in all commands. */
export interface Option {
  readonly summary: string;
  /** The placeholder for the option's value in `--help`. An option without one is a boolean flag. */
  readonly value?: string;
  /** Whether the command reads every value of a repeated option, and not just the last. @default false */
  readonly isList?: boolean;
}

export type Options = Readonly<Record<string, Option>>;

/** The parsed option values, by option name. */
export class OptionValues {
  readonly #values: ReadonlyMap<string, readonly string[]>;

  constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values;
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** The option's value. If it is repeated, the last one wins. */
  text(name: string): string | undefined {
    return this.#values.get(name)?.at(-1);
  }

  /** All values of the option, or undefined if it wasn't given. */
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
