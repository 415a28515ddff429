import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, minutes, string, topic } from '@moldau/client';
import fc from 'fast-check';
import type { OrderOptions } from '../api/options.ts';
import { testDriver } from '../test-driver.ts';

const orders = topic('orders', { key: string(), value: json<number>() });
const prices = topic('prices', { key: string(), value: json<number>(), tombstones: true });
const at = (...times: number[]) => times.map((timestamp) => ({ key: 'a', value: timestamp, timestamp }));

function setUp(options: OrderOptions & { readonly retention?: number } = {}) {
  const { retention, ...order } = options;
  const driver = testDriver({ partitions: 1 });
  const met: (number | null)[] = [];
  const table = driver.table(prices, retention === undefined ? {} : { retention });
  driver.stream(orders).leftJoin(table, (_, price) => met.push(price), order);
  return { driver, met };
}

it('joins a delayed record with the last row that is not newer, whatever the order of the rows', async () => {
  const changes = fc.array(fc.record({ timestamp: fc.nat(8), isDeletion: fc.boolean() }), { maxLength: 8 });
  const times = Array.from({ length: 10 }, (_, time) => time);
  const property = fc.asyncProperty(changes, async (generated) => {
    const { driver, met } = setUp();
    const rows = generated.map(({ timestamp, isDeletion }, index) => ({
      key: 'a',
      value: isDeletion ? null : index,
      timestamp,
    }));
    await driver.send(prices, ...rows);
    await driver.send(orders, ...at(...times));
    const expected = times.map((time) => rows.findLast(({ timestamp }) => timestamp <= time)?.value ?? null);
    assert.deepEqual({ met, unsorted: driver.counters.unsorted }, { met: expected, unsorted: 0 });
  });
  await fc.assert(property, { numRuns: 50 });
});

it('joins a delayed record with a row that has expired since', async () => {
  const { driver, met } = setUp({ retention: 10 });
  await driver.send(prices, ...at(1), { key: 'b', value: 0, timestamp: 50 });
  await driver.send(orders, ...at(10, 11));
  assert.deepEqual(met, [1, null]);
});

it('deletes the history after ten minutes of a quiet stream, and counts a record that needed it', async () => {
  const { driver, met } = setUp();
  await driver.send(prices, ...at(1, 10));
  await driver.advance(minutes(10));
  await driver.send(orders, ...at(5));
  assert.deepEqual({ met, unsorted: driver.counters.unsorted }, { met: [10], unsorted: 1 });
});

it('counts a record beyond the grace period that misses a deleted row', async () => {
  const { driver, met } = setUp();
  await driver.send(prices, ...at(1), { key: 'a', value: null, timestamp: 10 });
  await driver.send(orders, ...at(20, 5));
  assert.deepEqual({ met, unsorted: driver.counters.unsorted }, { met: [null, null], unsorted: 1 });
});

it('counts a delayed row only if its key has been joined at a later time', async () => {
  const { driver } = setUp();
  await driver.send(orders, ...at(10));
  await driver.send(prices, { key: 'b', value: 0, timestamp: 5 });
  assert.equal(driver.counters.unsorted, 0);
  await driver.send(prices, ...at(5));
  assert.equal(driver.counters.unsorted, 1);
});

it('waits for a delayed row during the grace period, and for a later record until the idle timeout', async () => {
  const { driver, met } = setUp({ grace: 5, idleTimeout: 100 });
  await driver.send(orders, ...at(10, 15));
  await driver.send(prices, ...at(10));
  await driver.send(orders, ...at(16));
  assert.deepEqual(met, [10]);
  await driver.advance(100);
  assert.deepEqual({ met, unsorted: driver.counters.unsorted }, { met: [10, 10, 10], unsorted: 0 });
});
