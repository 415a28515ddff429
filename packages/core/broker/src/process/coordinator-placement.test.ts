import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { Broker } from './broker.ts';
import { CoordinatorPlacement } from './coordinator-placement.ts';
import type { CoordinatorLog } from '../coordinator/runtime/coordinator-log.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import { GROUP_METADATA_TOPIC } from '../config/internal-topics.ts';
import { silentLogger } from '../instrumentation/logger.ts';

test('a broker becomes coordinator immediately and loads its state once the partition is open', async () => {
  const { clock } = SimulatedScheduler.fromSeed(1);
  const events: string[] = [];
  const coordinator = {
    async onElection(partition: number, _epoch: number, log: CoordinatorLog): Promise<void> {
      events.push(`leads ${partition}`);
      await log.load({ record: () => {}, marker: () => {} });
      events.push(`has loaded ${partition}`);
    },
    onResignation: () => {},
  };
  const context = { groups: coordinator, transactions: coordinator, shares: { coordinator } };
  const topic = {
    id: 'x',
    partitions: [
      { leader: 1, leaderEpoch: 0 },
      { leader: 2, leaderEpoch: 0 },
    ],
  };
  const image = { mirrors: new Map(), topics: new Map([[GROUP_METADATA_TOPIC, topic]]) };
  const opened = Promise.withResolvers<void>();
  const partitions = {
    whenIdle: () => opened.promise,
    get: () => ({ drain: async () => {}, logStartOffset: 0, highWatermark: 0, log: {} }),
  };
  const placement = new CoordinatorPlacement(
    [{ id: 1, context } as unknown as Broker],
    { image, subscribe: () => () => {} } as unknown as MetadataStore,
    partitions as unknown as PartitionManager,
    clock,
    silentLogger(),
  );
  assert.deepEqual(events, ['leads 0']);
  opened.resolve();
  await new Promise(setImmediate);
  assert.deepEqual(events, ['leads 0', 'has loaded 0']);
  placement.close();
});

test('logs a failed load, unless the broker is shutting down', async (t) => {
  const groups = { onElection: () => Promise.reject(new Error('The log store is closed.')) };
  const topic = { id: 'x', partitions: [{ leader: 1, leaderEpoch: 0 }] };
  const image = { mirrors: new Map(), topics: new Map([[GROUP_METADATA_TOPIC, topic]]) };
  for (const isClosed of [false, true]) {
    const error = t.mock.fn();
    const placement = new CoordinatorPlacement(
      [{ id: 1, context: { groups } } as unknown as Broker],
      { image, subscribe: () => () => {} } as unknown as MetadataStore,
      { whenIdle: () => new Promise(() => {}), get: () => undefined } as unknown as PartitionManager,
      SimulatedScheduler.fromSeed(1).clock,
      { ...silentLogger(), error },
    );
    if (isClosed) placement.close();
    await new Promise(setImmediate);
    assert.equal(error.mock.callCount(), isClosed ? 0 : 1);
  }
});
