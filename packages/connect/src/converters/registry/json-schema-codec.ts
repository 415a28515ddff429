// JSON with a schema in a registry. The schema says what is allowed: what a source sends is held against it, what was read counts as it is.

import { Validator, type Schema } from '@cfworker/json-schema';
import { parseJson } from '../../data/json.ts';
import { isTime } from '../../data/logical-type.ts';
import { READABLE, toPayload } from '../../data/payload.ts';
import { type Data, type DataSchema, DECIMAL } from '../../data/schema.ts';
import type { Codec, SchemaFormat } from './registry-converter.ts';
import type { RegisteredSchema } from './schema-registry.ts';

const decoder = new TextDecoder('utf-8', { fatal: true });
const encoder = new TextEncoder();

export const jsonSchemaFormat: SchemaFormat = {
  codecOf: jsonSchemaCodec,
  schemaFor: (schema) =>
    JSON.stringify({ $schema: 'http://json-schema.org/draft-07/schema#', ...jsonSchemaFor(schema) }),
};

function jsonSchemaCodec({ text, references }: RegisteredSchema): Codec {
  const validator = new Validator(JSON.parse(text) as Schema, '7', false);
  for (const { name, text: schema } of references) validator.addSchema(JSON.parse(schema) as Schema, name);
  return {
    read: (bytes): Data => ({ schema: undefined, value: parseJson(decoder.decode(bytes)) }),
    write({ schema, value }) {
      const written = JSON.stringify(toPayload(schema, value, READABLE));
      const { valid, errors } = validator.validate(JSON.parse(written));
      if (valid) return encoder.encode(written);
      const [first] = errors.slice(-1);
      throw new TypeError(`it is not what its schema says: ${first!.instanceLocation}: ${first!.error}`);
    },
  };
}

const NUMBERS: Readonly<Partial<Record<DataSchema['type'], string>>> = {
  int8: 'integer',
  int16: 'integer',
  int32: 'integer',
  int64: 'integer',
  float: 'number',
  double: 'number',
};

function jsonSchemaFor(schema: DataSchema): Schema {
  const { type, name, doc, optional, fields, items, keys, values } = schema;
  const title = {
    ...(name === undefined ? {} : { title: name }),
    ...(doc === undefined ? {} : { description: doc }),
  };
  const orNull = (is: string): Schema => ({
    type: (optional === true ? [is, 'null'] : is) as NonNullable<Schema['type']>,
  });
  switch (type) {
    case 'struct':
      return {
        ...title,
        ...orNull('object'),
        properties: Object.fromEntries(fields!.map((field) => [field.field, jsonSchemaFor(field)])),
        required: fields!.filter((field) => field.optional !== true).map((field) => field.field),
        additionalProperties: false,
      };
    case 'array':
      return { ...orNull('array'), items: jsonSchemaFor(items!) };
    case 'map':
      return keys!.type === 'string'
        ? { ...orNull('object'), additionalProperties: jsonSchemaFor(values!) }
        : {
            ...orNull('array'),
            items: { type: 'array', items: [jsonSchemaFor(keys!), jsonSchemaFor(values!)] },
          };
    default:
      return {
        ...title,
        ...orNull(
          isTime(schema)
            ? 'string'
            : name === DECIMAL
              ? 'number'
              : (NUMBERS[type] ?? (type === 'boolean' ? type : 'string')),
        ),
      };
  }
}
