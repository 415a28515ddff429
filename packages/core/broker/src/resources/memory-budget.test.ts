import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  createMemoryBudget,
  maxResidentBytes,
  perBrokerBudget,
  defaultMemoryLimit,
} from './memory-budget.ts';

const MB = 1024 * 1024;
const config = (memoryMaxBytes: number) => ({
  memoryMaxBytes,
  queuedMaxRequestBytes: -1,
  socketRequestMaxBytes: 100 * MB,
});

test('the categories add up to the limit, and queued.max.request.bytes overrides the request budget', () => {
  const budget = createMemoryBudget(config(256 * MB));
  assert.equal(
    Object.values(budget).reduce((sum, category) => sum + category, 0),
    256 * MB,
  );
  assert.equal(createMemoryBudget({ ...config(256 * MB), queuedMaxRequestBytes: 5 * MB }).requests, 5 * MB);
});

test('per-broker budgets add up to the process budget', () => {
  const budget = createMemoryBudget(config(256 * MB));
  for (const [category, bytes] of Object.entries(perBrokerBudget(budget, 4)))
    assert.equal(bytes * 4, budget[category as keyof typeof budget]);
});

test('the resident set limit fits every machine with at least 512 MB and the default Node.js heap', () => {
  for (let machine = 512 * MB; machine <= 64 * 1024 * MB; machine *= 2) {
    // The largest default. Node.js 26 chooses it for up to 4 GB.
    const heap = machine / 2;
    assert.ok(maxResidentBytes(config(defaultMemoryLimit(machine, heap))) < machine, `${machine / MB} MB`);
  }
});
