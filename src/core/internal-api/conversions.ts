/** A definition's `from` option. A registered symbol, so that the ESM and CommonJS copies of this package share it. */
export const fromField = Symbol.for('mikro-orm-jobs.definition.from');

export interface DefinitionKey {
  readonly name: string;
  readonly version: string;
}

/** An older name and version that a definition reads. */
export interface Conversion extends DefinitionKey {
  /** Returns the JSON text of a stored payload in the current shape. @throws PayloadInvalidError */
  readonly convert: (payload: string, maxBytes?: number) => string;
}

/** The conversion with which a definition reads what is stored under this name and version. */
export function conversionFor(definition: object, { name, version }: DefinitionKey): Conversion | undefined {
  const from = (definition as { [fromField]?: { conversions: readonly Conversion[] } })[fromField];
  return from?.conversions.find(each => each.name === name && each.version === version);
}
