import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newTransaction } from './transaction.ts';
import { transactionBytes } from './transaction-memory.ts';

test('a partition that is the only one of its topic counts with the set and the name, as measured on the heap', () => {
  const partitions = new Map(
    Array.from({ length: 100 }, (_, index) => [`${index}`.padEnd(10), new Set([0])]),
  );
  assert.ok(transactionBytes({ ...newTransaction('id', 1, 1000, 0), partitions }) >= 100 * 278);
});
