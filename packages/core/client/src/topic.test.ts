// Type-level tests of typed topics. Most assertions are checked by `tsc`, not at run time.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PartitionStream } from './consumer/consumer-api.ts';
import type { RecordBatch } from './consumer/delivery/loops.ts';
import type { RecordFor, RecordOf } from './record.ts';
import { json, type StandardSchema } from './serde/json.ts';
import { int, string } from './serde/primitives.ts';
import { custom, type InferSerde, nullable } from './serde/serde.ts';
import { topic } from './topic.ts';

interface Order {
  readonly total: number;
}

/** Compiles only if A and B are the same type. */
function assertSameType<A, B>(..._proof: Same<A, B> extends true ? [] : [never]): void {}
/* oxlint-disable typescript/no-unnecessary-type-parameters -- the one way to compare types exactly */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
/* oxlint-enable typescript/no-unnecessary-type-parameters */

const orders = topic('orders', { key: string(), value: json<Order>() });
const prices = topic('prices', { key: int(), value: json<number>(), tombstones: true });
const raw = topic('raw');

test('infers the name, key type and value type of a topic', () => {
  assertSameType<typeof orders.name, 'orders'>();
  assertSameType<InferSerde<typeof orders.key>, string>();
  assertSameType<InferSerde<typeof orders.value>, Order>();
  assertSameType<InferSerde<typeof raw.key>, Uint8Array | null>();
  assert.equal(orders.name, 'orders');
  assert.equal(orders.value.name, 'json');
});

test('types records of several topics as a union discriminated by topic', () => {
  type Read = RecordOf<typeof orders | typeof prices>;
  const total = (record: Read): number | null => {
    if (record.topic === 'orders') {
      assertSameType<typeof record.key, string>();
      return record.value.total;
    }
    assertSameType<typeof record.key, number>();
    return record.value;
  };
  assert.equal(total({ topic: 'prices', key: 1, value: null } as Read), null);
});

test('discriminates batches and partition streams by topic', () => {
  type Read = RecordOf<typeof orders | typeof prices>;
  const first = (from: RecordBatch<Read>): number | null =>
    from.topic === 'orders' ? from.records[0]!.value.total : from.records[0]!.value;
  const read = async (from: PartitionStream<Read>): Promise<void> => {
    if (from.topic === 'orders') for await (const { value } of from) assertSameType<typeof value, Order>();
  };
  assert.equal(first({ topic: 'prices', records: [{ value: 3 }] } as unknown as RecordBatch<Read>), 3);
  assert.equal(typeof read, 'function');
});

test('allows null values only with tombstones: true', () => {
  assertSameType<RecordOf<typeof prices>['value'], number | null>();
  assertSameType<RecordOf<typeof orders>['value'], Order>();
  const tombstone: RecordFor<typeof prices> = { key: 1, value: null };
  assert.equal(prices.value.serialize(tombstone.value), null);
  assert.equal(prices.value.deserialize(null), null);
  // @ts-expect-error -- orders has no tombstones
  const rejected: RecordFor<typeof orders> = { key: 'o', value: null };
  assert.equal(rejected.value, null);
  assert.throws(() => orders.value.deserialize(null), /tombstones: true/);
});

test('makes the key optional only if it is nullable', () => {
  const withoutKey: RecordFor<typeof raw> = { value: null };
  const maybe = topic('maybe', { key: nullable(string()), value: string() });
  const alsoWithout: RecordFor<typeof maybe> = { value: 'x' };
  // @ts-expect-error -- orders have a key
  const rejected: RecordFor<typeof orders> = { value: { total: 1 } };
  assert.deepEqual([withoutKey.key, alsoWithout.key, rejected.key], [undefined, undefined, undefined]);
});

test('infers the value type from a schema or custom serde', () => {
  type Schema = StandardSchema<{ at: string }, { at: Date }>;
  const schema = {
    '~standard': { version: 1, vendor: 'none', validate: (value) => ({ value: value as { at: Date } }) },
  } satisfies Schema;
  const events = topic('events', { value: json(schema as Schema) });
  assertSameType<RecordOf<typeof events>['value'], { at: Date }>();
  const money = custom<bigint>({ name: 'money', serialize: () => new Uint8Array(8), deserialize: () => 0n });
  const payments = topic('payments', { value: money });
  assertSameType<RecordOf<typeof payments>['value'], bigint>();
});
