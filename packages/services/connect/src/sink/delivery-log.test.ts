import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DeliveryLog } from './delivery-log.ts';

void test('delivers a copy again in a retry, but no second copy', () => {
  const log = new DeliveryLog(0);
  log.addRejection(1);
  assert.deepEqual(
    [5, 6, 5, 6].map((offset) => log.addCopy(offset, 1)),
    ['rejected', 'accepted', 'rejected', 'accepted'],
  );
});

void test('never takes a forgotten rejection for an accepted record', () => {
  const log = new DeliveryLog(0);
  for (let offset = 0; offset < 15_000; offset++) log.addRejection(offset);
  const states = [0, 10_000, 10_001, 15_000].map((offset) => log.addCopy(20_000 + offset, offset));
  assert.deepEqual(states, ['unknown', 'unknown', 'rejected', 'accepted']);
});
