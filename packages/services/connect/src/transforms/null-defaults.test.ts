// `replace.null.with.default` in transforms. The golden file cannot cover it, because JsonConverter replaces
// the nulls before a transform sees them. The expected values are Kafka's (test/features/connect/parity).

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { planTransforms } from './transform-chain.ts';

const schema: DataSchema = {
  type: 'struct',
  fields: [
    { field: 'id', type: 'int32' },
    { field: 'size', type: 'int32', optional: true, default: 5 },
  ],
};

function sizeAfter(config: Readonly<Record<string, string>>, size: number | null = null): unknown {
  const errors: string[] = [];
  const transform = planTransforms(
    { transforms: ['a'], predicates: [] },
    Object.fromEntries(Object.entries(config).map(([name, value]) => [`transforms.a.${name}`, value])),
    { connector: 'test', providers: new Map() },
    errors,
  );
  assert.deepEqual(errors, []);
  const key = { schema: undefined, value: null };
  const value = { schema, value: { id: 1, size } };
  const result = transform!({ topic: 't', partition: 0, offset: 0, timestamp: 0, key, value, headers: [] });
  return (result!.value.value as { readonly size: unknown }).size;
}

for (const config of [
  { type: 'HeaderFrom$Value', fields: 'id', headers: 'id', operation: 'move' },
  { type: 'SetSchemaMetadata$Value', 'schema.name': 'Order' },
] as Record<string, string>[])
  void test(`${config.type} replaces a null field with its default unless that is disabled`, () => {
    assert.equal(sizeAfter(config), 5);
    assert.equal(sizeAfter({ ...config, 'replace.null.with.default': 'false' }), null);
    assert.equal(sizeAfter(config, 0), 0);
  });
