import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { create, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { FieldDescriptorProto_Type as Type, FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import fc from 'fast-check';
import { INVALID_PROTOS, VALID_PROTOS } from '../../test-support/protobuf-samples.ts';
import { InvalidSchemaError } from '../language.ts';
import { protobufLanguage } from './protobuf-language.ts';

const SAMPLES = Object.entries(VALID_PROTOS).map(([name, text]) => ({ name, text }));

const parse = (text: string, references = SAMPLES, isNew = true) =>
  protobufLanguage.parse({ text, references }, { isNew });
const proto3 = (body: string): string => `syntax = "proto3"; ${body}`;
const serialized = (text: string): string => parse(text).format('serialized')!;
const descriptorOf = (text: string) =>
  fromBinary(FileDescriptorProtoSchema, Buffer.from(serialized(text), 'base64'));
const encode = (file: MessageInitShape<typeof FileDescriptorProtoSchema>): string =>
  Buffer.from(toBinary(FileDescriptorProtoSchema, create(FileDescriptorProtoSchema, file))).toString(
    'base64',
  );
const rejects = (action: () => unknown, message: RegExp): void =>
  assert.throws(action, (error) => error instanceof InvalidSchemaError && message.test(error.message));

describe('Protobuf text and descriptors', () => {
  it('does not quote a text that is no schema, because it can be a secret', () => {
    rejects(() => parse('sk_live_secret\n'), /^Line 1, column 1: Expected a top-level statement(?!.*secret)/);
  });

  it('prints a fixed layout, which is the identity of stored schemas', () => {
    const text = proto3(`import "confluent/meta.proto"; package shop; option go_package = "x";
      enum E { X = 0; } // comment
      message B { reserved 7, 9 to max; E e = 2; oneof o { A a = 3; } map<string, A> m = 1 [(confluent.field_meta) =
        { params: [{ key: "b", value: "1" }, { key: "a", value: "2" }] tags: "PII" }]; message N {} }
      message A { optional int32 n = 1; }`);
    assert.equal(
      parse(text).canonical(),
      `syntax = "proto3";
package shop;

import "confluent/meta.proto";

option go_package = "x";

message B {
  reserved 7;
  reserved 9 to max;

  .shop.E e = 2;

  oneof o {
    .shop.A a = 3;
  }

  map<string, .shop.A> m = 1 [(confluent.field_meta) = { params: { key: "a", value: "2" }, params: { key: "b", value: "1" }, tags: "PII" }];

  message N {
  }
}
message A {
  optional int32 n = 1;
}
enum E {
  X = 0;
}
`,
    );
    assert.deepEqual(parse(text).recordNames(), ['shop.B', 'shop.B.N', 'shop.A']);
  });

  for (const { name, text } of SAMPLES)
    it(`gives the text and the descriptor of ${name} the same identity`, () => {
      const parsed = parse(text);
      for (const form of [parsed.canonical(), parsed.format('serialized')!])
        assert.equal(parse(form).canonical(), parsed.canonical());
      assert.equal(parse(parsed.normalized()).canonical(), parsed.normalized());
    });

  it('keeps the index of each nested message, also among map entries', () => {
    const names = (text: string): string[] =>
      descriptorOf(text).messageType[0]!.nestedType.map(({ name }) => name);
    const text = VALID_PROTOS['order.proto']!;
    assert.deepEqual(names(text), ['First', 'ItemsBySkuEntry', 'Second', 'HistoryEntry']);
    assert.deepEqual(names(parse(text).normalized()), ['First', 'HistoryEntry', 'Second', 'ItemsBySkuEntry']);
  });

  it('ignores the order of fields, but not of messages, when normalizing', () => {
    const normalized = (body: string): string => parse(proto3(body)).normalized();
    assert.equal(
      normalized('message A { bool a = 1; bool b = 2; }'),
      normalized('message A { bool b = 2; bool a = 1; }'),
    );
    assert.notEqual(normalized('message A {} message B {}'), normalized('message B {} message A {}'));
  });

  it('accepts references as descriptors', () => {
    const text = VALID_PROTOS['legacy.proto']!;
    const references = [{ name: 'rules.proto', text: serialized(VALID_PROTOS['rules.proto']!) }];
    assert.equal(parse(text, references).canonical(), parse(text).canonical());
  });

  it('resolves relative type names in a descriptor', () => {
    const text = encode({
      package: 'p',
      messageType: [{ name: 'A', field: [{ name: 'a', number: 1, typeName: 'A' }] }],
    });
    assert.match(parse(text).canonical(), /optional \.p\.A a = 1;/);
  });

  it('qualifies an option name that the package would hide', () => {
    const text = proto3(
      'package a.confluent; import "confluent/meta.proto"; option (.confluent.file_meta).doc = "x";',
    );
    assert.match(parse(text).canonical(), /option \(\.confluent\.file_meta\) = \{ doc: "x" \};/);
  });

  it('keeps __proto__ as a key in an option', () => {
    const option = '(confluent.file_meta) = { params: { key: "__proto__", value: "x" } }';
    assert.ok(
      parse(proto3(`import "confluent/meta.proto"; option ${option};`))
        .canonical()
        .includes(option),
    );
  });

  it('keeps the text of a stored schema whose options cannot be resolved', () => {
    const text = proto3(
      'import "validate/validate.proto"; message A { int32 a = 1 [(validate.rules).int32.gt = 0]; }',
    );
    const stored = parse(text, [], false);
    assert.equal(stored.canonical(), text);
    assert.equal(stored.format('serialized'), serialized(proto3('message A { int32 a = 1; }')));
  });
});

describe('Protobuf validation', () => {
  for (const [text, message] of INVALID_PROTOS)
    it(`rejects ${text.slice(0, 100).replaceAll('\n', ' ')}`, () => rejects(() => parse(text), message));

  it('rejects text that is empty or is not a descriptor', () => {
    rejects(() => parse(' '), /empty/);
    rejects(() => parse('invalid'), /neither .proto text nor/);
  });

  it('rejects cyclic imports and long chains of imports', () => {
    const importing = (index: number): string => proto3(`import "${index}";`);
    const chain = Array.from({ length: 200 }, (_, index) => ({
      name: `${index}`,
      text: importing(index + 1),
    }));
    rejects(() => parse(importing(0), chain), /nested more than 100/);
    rejects(() => parse(importing(0), [{ name: '0', text: importing(0) }]), /imports itself/);
  });

  it('rejects a huge enum, a deep option and text that expands', () => {
    const list = (item: (index: number) => string): string =>
      Array.from({ length: 10_001 }, (_, i) => item(i)).join('');
    rejects(() => parse(proto3(`enum E { ${list((i) => `V${i} = ${i};`)} }`)), /limit is 10000/);
    const deep = `import "rules.proto"; message A { bool a = 1 [(acme.rules.range)${'.inner'.repeat(5000)}.min = 1]; }`;
    rejects(() => parse(proto3(deep)), /recursion limit/);
    const wide = proto3(`package ${'p'.repeat(900)}; message A { ${list((i) => `A f${i} = ${i + 1};`)} }`);
    rejects(() => parse(wide), /fully qualified/);
  });

  it('rejects a descriptor that would inject text or lose an option', () => {
    rejects(() => parse(encode({ messageType: [{ name: 'A {} message B' }] })), /not a valid identifier/);
    const field = {
      name: 'a',
      number: 1,
      type: Type.INT32,
      defaultValue: '1]; optional bool b = 2 [default = true',
    };
    rejects(() => parse(encode({ messageType: [{ name: 'A', field: [field] }] })), /invalid default/);
    const file = descriptorOf(proto3('import "rules.proto"; option (acme.rules.owner) = "x";'));
    file.dependency = [];
    rejects(() => parse(encode(file)), /unknown field 50000/);
  });

  it('throws only InvalidSchemaError for damaged text and descriptors', () => {
    const inputs = SAMPLES.flatMap(({ text }) => [
      { bytes: Buffer.from(text), encoding: 'utf8' as const },
      { bytes: Buffer.from(serialized(text), 'base64'), encoding: 'base64' as const },
    ]);
    const property = fc.property(
      fc.constantFrom(...inputs),
      fc.nat(),
      fc.nat(127),
      ({ bytes, encoding }, position, byte) => {
        const damaged = Buffer.from(bytes).fill(byte, position % bytes.length, (position % bytes.length) + 1);
        try {
          parse(damaged.toString(encoding)).format('serialized');
        } catch (error) {
          if (!(error instanceof InvalidSchemaError)) throw error;
        }
      },
    );
    fc.assert(property, { numRuns: 50 });
  });
});
