// Decodes and encodes JSON with a registered JSON Schema. json-schema-type.ts describes the mapping to the data
// model.
//
// Invariants: written values are validated. Read values are validated only on request, as in Confluent's
// converter (`json.fail.invalid.schema`).

import { type Schema, type SchemaDraft, Validator } from '@cfworker/json-schema';
import { fromPayload } from '../../data/conform.ts';
import { DataError } from '../../data/data-error.ts';
import { parseJson, parseJsonBytes } from '../../data/json.ts';
import { ValueBudget } from '../../data/limits.ts';
import { READABLE, stringifyJson } from '../../data/payload.ts';
import { isPlainObject } from '../../data/schema.ts';
import { SchemaCache } from '../schema-cache.ts';
import { JsonSchemaReader, jsonSchemaFor, widen } from './json-schema-type.ts';
import { expandSchema } from './record-nesting.ts';
import type { SchemaFormat } from './registry-converter.ts';
import type { RegisteredSchema } from './schema-registry.ts';
import { adaptValue } from './source-value.ts';

export interface JsonSchemaOptions {
  /** Whether decimals are written as numbers instead of base64. Default: false. */
  readonly plainDecimals?: boolean;
  /** Whether null is written as the schema's default. Default: false. */
  readonly replaceNull?: boolean;
  /** Whether read values are validated. Default: false. */
  readonly validateOnRead?: boolean;
}

const NON_FINITE: ReadonlySet<unknown> = new Set(['NaN', 'Infinity', '-Infinity']);

export function jsonSchemaFormat(options: JsonSchemaOptions = {}): SchemaFormat {
  const { plainDecimals = false, replaceNull = false, validateOnRead = false } = options;
  const widened = new SchemaCache(1000);
  return {
    schemaFor: (schema) =>
      JSON.stringify({
        $schema: 'http://json-schema.org/draft-07/schema#',
        ...jsonSchemaFor(schema, plainDecimals),
      }),
    createCodec(registered) {
      const document = parseJson(registered.text);
      const references = new Map(registered.references.map(({ name, text }) => [name, parseJson(text)]));
      const { schema: declared } = expandSchema((nesting) =>
        new JsonSchemaReader(references, nesting).toDataSchema(document, document),
      );
      const validate = lazyValidator(registered);
      // Schemas that Connect did not generate describe times as text, if at all.
      const fromConnect = registered.text.includes('"connect.type"');
      return {
        read(bytes) {
          const value = parseJsonBytes(bytes);
          if (validateOnRead) validate(JSON.stringify(value));
          const wider = widen(declared, value);
          if (wider.type === 'json') return { schema: undefined, value };
          const schema = wider === declared ? declared : widened.get(JSON.stringify(wider), () => wider);
          return { schema, value: fromPayload(schema, value, false, new ValueBudget(bytes.length)) };
        },
        write({ schema, value }) {
          const text =
            fromConnect && schema !== undefined
              ? stringifyJson(adaptValue(value, schema, declared, replaceNull), declared, { plainDecimals })
              : stringifyJson(value, schema, { ...READABLE, replaceNull });
          validate(text);
          return Buffer.from(text);
        },
      };
    },
  };
}

/** Returns a function that throws a DataError if JSON text violates the schema. Most sinks never call it. */
function lazyValidator({
  text,
  references,
}: Pick<RegisteredSchema, 'text' | 'references'>): (json: string) => void {
  let validator: Validator | undefined;
  const firstError = (json: string): string | undefined => {
    if (validator === undefined) {
      const schema = JSON.parse(text) as Schema;
      const created = new Validator(schema, detectDraft(schema), true);
      for (const reference of references)
        created.addSchema(JSON.parse(reference.text) as Schema, reference.name);
      validator = created;
    }
    // The validator uses `in`, which would find inherited properties such as `constructor`.
    const instance: unknown = JSON.parse(json, (_, item: unknown): unknown =>
      isPlainObject(item) ? Object.setPrototypeOf(item, null) : item,
    );
    const error = validator.validate(instance).errors.at(-1);
    if (error === undefined) return undefined;
    // These numbers are encoded as strings, so the validator's message would name the wrong type.
    const found = error.keyword === 'type' ? valueAt(instance, error.instanceLocation) : undefined;
    const hint = NON_FINITE.has(found) ? ` A JSON number cannot be ${found as string}.` : '';
    return `${error.instanceLocation}: ${error.error}${hint}`;
  };
  return (json) => {
    let message: string | undefined;
    try {
      message = firstError(json);
    } catch (error) {
      throw new DataError(`The value cannot be validated: ${(error as Error).message.slice(0, 300)}`, {
        cause: error,
      });
    }
    if (message !== undefined)
      throw new DataError(`The value violates its JSON Schema at ${message.slice(0, 300)}`);
  };
}

/** Resolves a JSON Pointer in its URI fragment form (RFC 6901). */
function valueAt(root: unknown, pointer: string): unknown {
  const names = pointer
    .split('/')
    .slice(1)
    .map((step) => decodeURI(step).replaceAll('~1', '/').replaceAll('~0', '~'));
  return names.reduce((parent, name) => (parent as Record<string, unknown> | undefined)?.[name], root);
}

function detectDraft({ $schema }: Schema): SchemaDraft {
  if ($schema?.includes('draft-04') === true) return '4';
  return (['2019-09', '2020-12'] as const).find((draft) => $schema?.includes(draft) === true) ?? '7';
}
