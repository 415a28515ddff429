import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newTransaction, transactionBytes } from './transaction-metadata.ts';

test('the estimate for single-partition topics covers the measured heap usage', () => {
  const partitions = new Map(
    Array.from({ length: 100 }, (_, index) => [`${index}`.padEnd(10), new Set([0])]),
  );
  assert.ok(transactionBytes({ ...newTransaction('id', 1, 1000, 0), partitions }) >= 100 * 278);
});
