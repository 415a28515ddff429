import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_PRODUCERS, ProducerRates } from './producer-rates.ts';

const listRates = (rates: ProducerRates) =>
  rates.list().map((entry) => [entry.clientId, entry.recordsPerSecond, entry.bytesPerSecond]);

test('counts only while enabled, and forgets a producer after two idle minutes', () => {
  const rates = new ProducerRates();
  rates.record('early', 'orders', 1, 1);
  rates.enable();
  rates.record('shop', 'orders', 4, 400);
  rates.record('shop', 'orders', 6, 600);
  rates.sample(5);
  assert.deepEqual(listRates(rates), [['shop', 2, 200]]);
  rates.sample(120);
  assert.deepEqual(listRates(rates), [['shop', 0, 0]]);
  rates.sample(5);
  assert.deepEqual(listRates(rates), []);
});

test('bounds the number and the length of client IDs', () => {
  const rates = new ProducerRates();
  rates.enable();
  for (let i = 0; i <= MAX_PRODUCERS; i++) rates.record(`${i}${'x'.repeat(300)}`, 'orders', 1, 1);
  assert.equal(rates.list().length, MAX_PRODUCERS);
  assert.equal(rates.list()[0]!.clientId.length, 201);
});
