import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, nullable, string, topic } from '@moldau/client';
import fc from 'fast-check';
import { testDriver } from '../test-driver.ts';

const RETENTION = 10;
const serdes = { key: string(), value: nullable(json<number>()) };
const prices = topic('prices', serdes);
const orders = topic('orders', serdes);
const events = fc
  .array(
    fc.record({ key: fc.constantFrom('a', 'b', 'c', 'd'), timestamp: fc.nat(50), isRow: fc.boolean() }),
    { minLength: 20, maxLength: 30 },
  )
  .map((list) => list.toSorted((a, b) => a.timestamp - b.timestamp));

for (const repartition of [false, true]) {
  it(`joins only unexpired rows, with repartition: ${repartition}`, () =>
    fc.assert(
      fc.asyncProperty(events, async (list) => {
        const driver = testDriver();
        const actual = new Map<number, number | null>();
        const table = driver.table(prices, { retention: RETENTION, repartition });
        driver.stream(orders).leftJoin(table, (id, row) => actual.set(id, row));
        const expected = new Map<number, number | null>();
        for (const [id, { key, timestamp, isRow }] of list.entries()) {
          await driver.send(isRow ? prices : orders, { key, timestamp, value: id });
          const row = list
            .slice(0, id)
            .findLastIndex(
              (each) => each.isRow && each.key === key && each.timestamp + RETENTION > timestamp,
            );
          if (!isRow) expected.set(id, row < 0 ? null : row);
        }
        assert.deepEqual(actual, expected);
      }),
      { numRuns: 8 },
    ));

  it(`restarts an expired count and subtracts it downstream, with repartition: ${repartition}`, () =>
    fc.assert(
      fc.asyncProperty(events, async (list) => {
        const driver = testDriver();
        const counts = driver
          .stream(orders, { repartition })
          .groupByKey()
          .count({ name: 'counts', retention: RETENTION });
        const active = counts.groupBy(() => 'all').count({ name: 'active' });
        const records = [...list, ...['a', 'b', 'c', 'd'].map((key) => ({ key, timestamp: 50 }))];
        await driver.send(orders, ...records.map(({ key, timestamp }) => ({ key, timestamp, value: 1 })));
        for (const [key, own] of Map.groupBy(records, (record) => record.key)) {
          const start = own.findLastIndex(
            ({ timestamp }, index) => index === 0 || timestamp - own[index - 1]!.timestamp >= RETENTION,
          );
          assert.equal(await counts.get(key), own.length - start);
        }
        assert.equal(await active.get('all'), 4);
      }),
      { numRuns: 8 },
    ));
}
