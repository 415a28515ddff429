// The registry and the codecs must agree about which schemas are usable. They once had separate parsers,
// which disagreed about each schema in this file.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { avroFormat } from '../avro/avro-codec.ts';
import { avroLanguage } from '../avro/avro-language.ts';
import { createTemplate } from '../client/record-template.ts';
import { stringifyJson } from '../data/payload.ts';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { AvroNativeCodec } from '../native/avro-native.ts';
import { generateTypes } from '../typescript/generate-types.ts';

const FORMATS = {
  AVRO: { language: avroLanguage, format: avroFormat(), Native: AvroNativeCodec },
};
type Type = keyof typeof FORMATS;

/** A schema, the bytes of a record, and the JSON of that record. */
type Usable = readonly [schema: string | SchemaSource, bytes: readonly number[], json: string];

const toSource = (schema: string | SchemaSource): SchemaSource =>
  typeof schema === 'string' ? { text: schema, references: [] } : schema;

/** Uses both the submitted and the canonical text, because an import stores the former. */
function assertUsable(type: Type, [schema, data, json]: Usable): void {
  const { language, format, Native } = FORMATS[type];
  const submitted = toSource(schema);
  const bytes = Uint8Array.from(data);
  for (const text of [submitted.text, language.parse(submitted, { isNew: true }).canonical()]) {
    const source = { ...submitted, text, type };
    const codec = format.createCodec(source);
    const record = codec.read(bytes);
    assert.equal(stringifyJson(record.value, record.schema), json);
    assert.deepEqual(codec.read(codec.write(record)), record);
    const native = new Native(source, {});
    assert.deepEqual([...native.encode(native.decoder()(bytes))], data);
    assert.match(generateTypes(source, { origin: 'a test' }), /^export /m);
    createTemplate(source);
  }
}

function assertRejected(type: Type, schema: string | SchemaSource): void {
  const { language, format, Native } = FORMATS[type];
  const source = toSource(schema);
  assert.throws(() => language.parse(source, { isNew: false }), InvalidSchemaError);
  assert.throws(() => format.createCodec(source), InvalidSchemaError);
  assert.throws(() => new Native(source, {}), InvalidSchemaError);
}

describe('Avro in the registry and in the codecs', () => {
  const record = (name: string, ...types: unknown[]): object => ({
    type: 'record',
    name,
    fields: types.map((type, index) => ({ name: 'ab'[index], type })),
  });
  const text = (...types: unknown[]): string => JSON.stringify(record('R', ...types));
  const decimal = (scale: unknown): object => ({
    type: 'bytes',
    logicalType: 'decimal',
    precision: 4,
    scale,
  });
  const enumeration = (...symbols: string[]): object => ({ type: 'enum', name: 'E', symbols });

  for (const [name, usable] of Object.entries<Usable>({
    comments: [`/* An order. */ ${text('int')} // The end.`, [2], '{"a":1}'],
    'a name before its definition': [text('E', enumeration('X', 'Y')), [2, 0], '{"a":"Y","b":"X"}'],
    'a decimal whose scale is a string': [text(decimal('2')), [2, 1], '{"a":"AQ=="}'],
    'a decimal whose scale is too large': [text(decimal(5000)), [2, 1], '{"a":"AQ=="}'],
  }))
    it(`uses a schema with ${name}`, () => assertUsable('AVRO', usable));

  it('uses a chain of references that is longer than the stack', () => {
    const references = Array.from({ length: 5000 }, (_, index) => ({
      name: `R${index}`,
      text: JSON.stringify(record(`R${index}`, ['null', index === 0 ? 'int' : `R${index - 1}`])),
    }));
    const codec = avroFormat().createCodec({ text: '"R4999"', references });
    assert.deepEqual(codec.read(Uint8Array.of(2, 0)).value, { a: { a: null } });
  });

  for (const [name, schema] of Object.entries({
    'a type inside "type"': text({ type: { type: 'int' } }),
    'two definitions of a name': text(enumeration('X'), enumeration('Y')),
    'a repeated symbol': text(enumeration('X', 'X')),
    'two null branches': text(['null', 'null']),
  }))
    it(`rejects a schema with ${name}`, () => assertRejected('AVRO', schema));
});
