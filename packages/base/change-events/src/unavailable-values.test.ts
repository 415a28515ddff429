import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { DEFAULT_PLACEHOLDER, isPlaceholder } from './unavailable-values.ts';

const BYTES = [...Buffer.from(DEFAULT_PLACEHOLDER)];

it("recognizes Debezium's placeholder of hstore as a map and as JSON text", () => {
  const map = { [DEFAULT_PLACEHOLDER]: DEFAULT_PLACEHOLDER };
  assert.ok(isPlaceholder(map));
  assert.ok(isPlaceholder(JSON.stringify(map)));
  assert.ok(!isPlaceholder(JSON.stringify({ note: DEFAULT_PLACEHOLDER })));
});

it('recognizes the placeholder of an array of numbers in any representation', () => {
  const representations: readonly ((byte: number) => unknown)[] = [
    Number,
    BigInt,
    (byte) => new ExactNumber(`${byte}.0`),
    (byte) => Buffer.of(byte).toString('base64'),
    (byte) => ({ scale: 0, value: Buffer.of(byte) }),
  ];
  for (const toItem of representations) {
    assert.ok(isPlaceholder(BYTES.map(toItem)), String(toItem));
    for (const other of [BYTES.toReversed(), BYTES.with(27, 1), BYTES.map(() => 95), BYTES.slice(0, -1)])
      assert.ok(!isPlaceholder(other.map(toItem)), String(other));
  }
});
