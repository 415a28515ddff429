// The registry and the codecs must agree about which schemas are usable. Separate parsers would easily
// disagree about the schemas in this file.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { VALID_PROTOS } from '../../test-support/protobuf-samples.ts';
import { avroFormat } from '../avro/avro-codec.ts';
import { avroLanguage } from '../avro/avro-language.ts';
import { createTemplate } from '../client/record-template.ts';
import { stringifyJson } from '../data/payload.ts';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { AvroNativeCodec } from '../native/avro-native.ts';
import { ProtobufNativeCodec } from '../native/protobuf-native.ts';
import { protobufFormat } from '../protobuf/protobuf-codec.ts';
import { protobufLanguage } from '../protobuf/protobuf-language.ts';
import { generateTypes } from '../typescript/generate-types.ts';

const FORMATS = {
  AVRO: { language: avroLanguage, format: avroFormat(), Native: AvroNativeCodec },
  PROTOBUF: { language: protobufLanguage, format: protobufFormat(), Native: ProtobufNativeCodec },
};
type Type = keyof typeof FORMATS;

/** A schema, the bytes of a record, and the JSON of that record. */
type Usable = readonly [schema: string | SchemaSource, bytes: readonly number[], json: string];

const toSource = (schema: string | SchemaSource): SchemaSource =>
  typeof schema === 'string' ? { text: schema, references: [] } : schema;

/** Uses the schema as it was submitted, and in each form in which the registry returns it. */
function assertUsable(type: Type, [schema, data, json]: Usable): void {
  const { language, format, Native } = FORMATS[type];
  const submitted = toSource(schema);
  const bytes = Uint8Array.from(data);
  const parsed = language.parse(submitted, { isNew: true });
  for (const text of new Set([
    submitted.text,
    parsed.canonical(),
    parsed.format('serialized') ?? submitted.text,
  ])) {
    const source = { ...submitted, text, type };
    const codec = format.createCodec(source);
    const record = codec.read(bytes);
    assert.equal(stringifyJson(record.value, record.schema), json);
    assert.deepEqual(codec.read(codec.write(record)), record);
    const native = new Native(source, {});
    assert.deepEqual([...native.encode(native.decoder()(bytes))], data);
    assert.match(generateTypes(source, { origin: 'a test' }), /^export /m);
    assert.doesNotThrow(() => createTemplate(source));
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

describe('Protobuf in the registry and in the codecs', () => {
  const proto2 = (body: string): string => `syntax = "proto2"; ${body}`;
  const proto3 = (body: string): string => `syntax = "proto3"; ${body}`;
  const importing = (text: string, imported: string): SchemaSource => ({
    text: proto3(`import "a.proto"; ${text}`),
    references: [{ name: 'a.proto', text: imported }],
  });
  const DATE =
    '(confluent.field_meta).params = { key: "connect.name", value: "org.apache.kafka.connect.data.Date" }';

  // The first byte of a record selects the first message.
  for (const [name, usable] of Object.entries<Usable>({
    'a group in a oneof': [
      proto2('message M { oneof o { group MyPick = 1 { optional int32 n = 1; } bool b = 2; } }'),
      [0, 11, 8, 5, 12],
      '{"mypick":{"n":5},"b":null}',
    ],
    'defaults that a double cannot hold': [
      proto2(`message M { optional uint64 n = 1 [default = 18446744073709551615];
        optional bytes b = 2 [default = "\\377"]; optional E e = 3 [default = Y]; enum E { X = 1; Y = 2; } }`),
      [0],
      '{"n":18446744073709551615,"b":"/w==","e":"Y"}',
    ],
    'a type that is named like a keyword': [
      proto3('message M { message map { int32 message = 1; } map stream = 1; }'),
      [0, 10, 2, 8, 1],
      '{"stream":{"message":1}}',
    ],
    'an explicit map entry': [
      proto3(`message M { repeated TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }`),
      [0, 10, 5, 10, 1, 97, 16, 1],
      '{"tags":{"a":1}}',
    ],
    'an extension': [
      proto2('package p; message M { extensions 2; } extend M { optional int32 n = 2; }'),
      [0, 16, 7],
      '{".p.n":7}',
    ],
    'the features of an edition': [
      `edition = "2024"; message M { repeated int32 n = 1 [features.repeated_field_encoding = EXPANDED];
        N m = 2 [features = { message_encoding: DELIMITED }]; } local message N {}`,
      [0, 8, 1, 8, 2, 19, 20],
      '{"n":[1,2],"m":{}}',
    ],
    "Confluent's option without its import": [
      proto3(`message M { int32 day = 1 [${DATE}]; }`),
      [0, 8, 1],
      '{"day":"1970-01-02"}',
    ],
    "Confluent's option after an unknown one, in a reference": [
      importing('message M { A a = 1; }', proto3(`message A { int32 day = 1 [(other) = 1, ${DATE}]; }`)),
      [0, 10, 2, 8, 1],
      '{"a":{"day":"1970-01-02"}}',
    ],
  }))
    it(`uses a schema with ${name}`, () => assertUsable('PROTOBUF', usable));

  it('loads every message of the samples, and generates their types', () => {
    const references = Object.entries(VALID_PROTOS).map(([name, text]) => ({ name, text }));
    for (const { text } of references) {
      const source = { text, references, type: 'PROTOBUF' } as const;
      const names = protobufLanguage.parse(source, { isNew: true }).recordNames();
      if (names.length > 0) generateTypes(source, { origin: 'a test' });
      for (const message of names)
        assert.equal(new ProtobufNativeCodec(source, { message }).recordName, message);
    }
  });

  it('rejects the records of an unvalidated schema whose fields have the same number', () => {
    const codec = protobufFormat().createCodec(toSource(proto3('message M { string a = 1; int32 b = 1; }')));
    assert.throws(() => codec.read(Uint8Array.of(0, 8, 1)), /same name or number/);
  });

  for (const [name, schema] of Object.entries({
    'the field number 0': proto3('message M { int32 a = 0; }'),
    'an empty enum': proto3('message M { E e = 1; } enum E {}'),
    'an import of itself': importing('message M {}', proto3('import "a.proto";')),
    'a default that is out of range': proto2('message M { optional int32 a = 1 [default = 2147483648]; }'),
  }))
    it(`rejects a schema with ${name}`, () => assertRejected('PROTOBUF', schema));
});
