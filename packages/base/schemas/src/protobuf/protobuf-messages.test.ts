import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadMessages } from './protobuf-messages.ts';

const OPTION = '[(confluent.field_meta) = { params: [{ key: "connect.type", value: "int8" }] }]';

/** Returns the names of the types that are reachable from `root` through properties. */
function reachableTypes(root: object): string[] {
  const objects = new Set([root]);
  for (const object of objects)
    for (const value of Object.values(object) as unknown[])
      if (typeof value === 'object' && value !== null) objects.add(value);
  return [...objects].flatMap((item) => ('kind' in item && 'typeName' in item ? String(item.typeName) : []));
}

test('does not retain the files that only define options', () => {
  const text = `syntax = "proto3"; message M { int32 n = 1 ${OPTION}; }`;
  assert.deepEqual(reachableTypes(loadMessages({ text, references: [] })), ['M']);
});

test('retains a referenced type without the files that define its options', () => {
  const text = 'syntax = "proto3"; import "part.proto"; message M { Part part = 1; }';
  const part = `syntax = "proto3"; import "confluent/meta.proto"; message Part { int32 n = 1 ${OPTION}; }`;
  const messages = loadMessages({ text, references: [{ name: 'part.proto', text: part }] });
  assert.deepEqual(reachableTypes(messages), ['M', 'Part']);
});
