import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { DiskGuard } from './disk-guard.ts';
import { Enrichment } from './enrichment.ts';
import { EventStore } from './event-store.ts';

const MIB = 2 ** 20;

function setUp(usableBytes: number, sendMany: () => Promise<void>) {
  const store = new EventStore({
    keyField: undefined,
    maxEventBytes: MIB,
    enrichment: new Enrichment([]),
    disk: new DiskGuard(new SimulatedClock(), async () => [{ totalBytes: 400 * MIB, usableBytes }]),
    topicSchema: async () => undefined,
    sendMany,
  });
  return async (bytes: number): Promise<string> => {
    const result = await store.store({ events: [Buffer.from('{}'.padEnd(bytes))], facts: [], receivedAt: 0 });
    return result.state === 'refused' ? result.rejection.reason : (result.rejected[0]?.reason ?? 'stored');
  };
}

test('refuses events while 16 MiB wait for the brokers', async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const store = setUp(400 * MIB, () => promise);
  const waiting = Array.from({ length: 16 }, () => store(MIB));
  const refused = store(2);
  resolve();
  assert.deepEqual(new Set(await Promise.all(waiting)), new Set(['stored']));
  assert.deepEqual([await refused, await store(2), await store(MIB + 1)], ['unavailable', 'stored', 'limit']);
});

test('refuses events if the disk is nearly full, or if the write fails', async () => {
  const fail = (): Promise<void> => Promise.reject(new Error('timeout'));
  assert.equal(await setUp(99 * MIB, fail)(2), 'disk');
  assert.equal(await setUp(400 * MIB, fail)(2), 'unavailable');
});
