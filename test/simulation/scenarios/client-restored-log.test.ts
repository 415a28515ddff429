// Tests readers that keep running while their broker is restored, and its log grows past their position.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StateReader } from '@moldau/client/service';
import { backUp, ORDERS, type Pair, send, simulatePair } from '../mirror/pair.ts';
import { SECOND } from '../world.ts';

/** Restores the backup and sends the values, while the reader's host cannot reach the broker. */
async function restoreUnseen(
  { world, source }: Pair,
  reader: string,
  restore: () => Promise<void>,
  values: string[],
) {
  for (const host of source.brokers.hosts) world.network.partition(reader, host);
  await restore();
  await send(source, values);
  for (const host of source.brokers.hosts) world.network.heal(reader, host);
}

for (const [from, expected] of [
  ['earliest', ['a', 'b', 'c', 'd', 'e']],
  ['latest', ['b', 'c', 'd', 'e']],
] as const)
  test(`a consumer that started at ${from} reads the new records, and reports the reset`, () =>
    simulatePair({}, async (pair) => {
      const { source, world } = pair;
      await send(source, ['a']);
      const restore = await backUp(source);
      const values: string[] = [];
      const resets: unknown[] = [];
      const process = world.spawn('reader', source.brokers);
      const consumer = process.connect().consumer({
        assign: [ORDERS],
        from,
        onOffsetReset: ({ reason, previousOffset, offset }) => resets.push([reason, previousOffset, offset]),
      });
      const running = consumer.run({
        handler: ({ value }) => void values.push(Buffer.from(value!).toString()),
      });
      await world.sleep(5 * SECOND);
      await send(source, ['b']);
      await world.sleep(5 * SECOND);
      await restoreUnseen(pair, process.host, restore, ['c', 'd', 'e']);
      await pair.expectSoon(async () => values, [...expected]);
      assert.deepEqual(resets, [['log-truncated', 2, 1]]);
      await consumer.close();
      await running;
    }));

for (const added of [['c'], ['c', 'd']])
  test(`the reader of a state topic fails if ${added.length} records have replaced its last one`, () =>
    simulatePair({}, async (pair) => {
      const { source, world } = pair;
      await send(source, ['a']);
      const restore = await backUp(source);
      await send(source, ['b']);
      const process = world.spawn('reader', source.brokers);
      const { cluster } = process.connect();
      const reader = new StateReader(cluster, {
        topic: ORDERS.topic,
        partitions: [0],
        signal: cluster.closed,
        apply() {},
      });
      await reader.readToEnd('last-stable');
      await restoreUnseen(pair, process.host, restore, added);
      await assert.rejects(reader.readToEnd('last-stable'), { code: 'OFFSET_REMOVED' });
      await assert.rejects(reader.poll(), { code: 'OFFSET_REMOVED' });
    }));
