// The work for an untrusted schema or record must not be quadratic. These tests count the reads of a list in
// the descriptor, which do not depend on the speed of the machine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeMessage, type ProtoMapping } from './protobuf-codec.ts';
import { loadMessages } from './protobuf-messages.ts';
import { getLayout, toProtoMessage } from './protobuf-type.ts';

const SIZE = 100;

const repeat = (text: (number: number) => string): string =>
  Array.from({ length: SIZE }, (_, index) => text(index + 1)).join(' ');

const load = (body: string) => loadMessages({ text: `syntax = "proto2"; ${body}`, references: [] })[0]!;

function assertReadsLinearly<Key extends string>(
  owner: Record<Key, object>,
  key: Key,
  work: () => void,
): void {
  let reads = 0;
  owner[key] = new Proxy(owner[key], {
    get(list, property): unknown {
      reads++;
      return Reflect.get(list, property);
    },
  });
  work();
  assert.ok(reads < 10 * SIZE, `${reads} reads`);
}

test('does not visit all fields of a oneof for each occurrence of one', () => {
  const type = load(`message M { oneof o { ${repeat((n) => `int32 f${n} = ${n};`)} } }`);
  const bytes = Buffer.alloc(4 * SIZE, Uint8Array.of(8, 1, 16, 2));
  const mapping: ProtoMapping = {
    known: () => undefined,
    parseKey: () => undefined,
    decodeScalar: (_, raw) => raw,
    encodeScalar: () => assert.fail(),
  };
  assertReadsLinearly(type.oneofs[0]!, 'fields', () =>
    assert.deepEqual(decodeMessage(toProtoMessage(type), bytes, mapping), { f2: 2 }),
  );
});

test('does not search an enum for the default of each field', () => {
  const fields = repeat((n) => `optional E f${n} = ${n} [default = V${SIZE}];`);
  const type = load(`message M { ${fields} enum E { ${repeat((n) => `V${n} = ${n};`)} } }`);
  assertReadsLinearly(type.nestedEnums[0]!, 'values', () =>
    assert.equal(getLayout(type).fields[0]!.default, SIZE),
  );
});

test('does not compare a message with the known types for each field that uses it', () => {
  const type = load(`package google.protobuf; message M { ${repeat((n) => `optional M f${n} = ${n};`)} }`);
  assertReadsLinearly(type, 'fields', () => getLayout(type));
});
