import type { AnyDefinition } from '../../../index.ts';

/** The hint below a signal's value: the fields that its schema expects, if the schema can describe itself. */
export function signalHint(definition: AnyDefinition | undefined, name: string): string {
  const { signals } = (definition ?? {}) as { signals?: Readonly<Record<string, DescribedSchema>> };
  const shape = shapeOf(jsonSchemaOf(signals?.[name.split(':')[0]!]));

  return shape === anyValue ? 'JSON. Leave it empty for null' : `JSON of the form ${shape}`;
}

/** Standard JSON Schema (https://standardschema.dev), which only some schema libraries implement. */
interface DescribedSchema {
  readonly '~standard'?: { readonly jsonSchema?: { input(options: { target: string }): JsonSchema } };
}

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
}

function jsonSchemaOf(schema: DescribedSchema | undefined): JsonSchema | undefined {
  try {
    return schema?.['~standard']?.jsonSchema?.input({ target: 'draft-2020-12' });
  } catch {
    // JSON Schema can't express some types, such as dates.
    return undefined;
  }
}

const anyValue = '…';
const maxChoices = 8;

/** For example `{"by": string, "note": string (optional)}`. */
function shapeOf(schema: JsonSchema = {}): string {
  const { type = anyValue, items, properties, required = [] } = schema;
  const constants = schema.const === undefined ? schema.enum : [schema.const];
  const choices = constants?.map(value => JSON.stringify(value)) ?? (schema.anyOf ?? schema.oneOf)?.map(shapeOf);
  if (choices !== undefined) {
    return (choices.length > maxChoices ? [...choices.slice(0, maxChoices), anyValue] : choices).join(' or ');
  }
  if (properties !== undefined) {
    const fields = Object.entries(properties).map(([key, value]) => {
      return `${JSON.stringify(key)}: ${shapeOf(value)}${required.includes(key) ? '' : ' (optional)'}`;
    });
    return `{${fields.join(', ')}}`;
  }

  return items ? `[${shapeOf(items)}, …]` : [type].flat().join(' or ').replace('boolean', 'true or false');
}
