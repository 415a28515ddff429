import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoryPlan, memorySum, shareOfBroker, suitableMemory } from './memory-plan.ts';

const MB = 1024 * 1024;
const settings = (memoryMaxBytes: number) => ({
  memoryMaxBytes,
  queuedMaxRequestBytes: -1,
  socketRequestMaxBytes: 100 * MB,
});

test('the categories add up to the limit, and queued.max.request.bytes overrides the request budget', () => {
  const parts = memoryPlan(settings(256 * MB));
  assert.equal(
    Object.values(parts).reduce((sum, part) => sum + part, 0),
    256 * MB,
  );
  assert.equal(memoryPlan({ ...settings(256 * MB), queuedMaxRequestBytes: 5 * MB }).requests, 5 * MB);
});

test('per-broker budgets add up to the process budget', () => {
  const plan = memoryPlan(settings(256 * MB));
  for (const [part, bytes] of Object.entries(shareOfBroker(plan, 4)))
    assert.equal(bytes * 4, plan[part as keyof typeof plan]);
});

test('the resident set limit fits every machine with at least 512 MB and the default Node.js heap', () => {
  for (let machine = 512 * MB; machine <= 64 * 1024 * MB; machine *= 2) {
    const heap = Math.min(machine / 4, 4096 * MB);
    assert.ok(memorySum(settings(suitableMemory(machine, heap))) < machine, `${machine / MB} MB`);
  }
});
