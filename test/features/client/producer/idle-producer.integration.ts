// Tests that an idle producer continues its sequence numbers, which brokers retain for days.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { connect } from '@moldau/client';
import { NodeClock } from '@moldau/runtime/node';
import type { Timer } from '@moldau/runtime';

import { clusterForFile } from '../cluster-under-test.ts';

/** Fires timers of a minute or more after 50 ms. */
class ShortenedTimerClock extends NodeClock {
  override setTimer(delayMs: number, callback: () => void): Timer {
    return super.setTimer(delayMs >= 60_000 ? 50 : delayMs, callback);
  }
}

const testCluster = await clusterForFile();

test('records sent after a long idle period are not mistaken for duplicates', async () => {
  const clock = new ShortenedTimerClock({ keepAlive: true });
  await using kafka = connect({
    brokers: testCluster.brokers,
    runtime: { clock },
    metadataMaxAge: 50_000,
    rebootstrapAfter: 50_000,
    connectionIdle: 50_000,
  });
  const topic = testCluster.uniqueName('idle-producer');
  await kafka.admin.topics.create({ topic, partitions: 1 });
  const producer = kafka.producer({ maxBlock: 50_000, deliveryTimeout: 50_000 });
  const offsets: number[] = [];
  for (let i = 0; i < 4; i++) {
    offsets.push((await producer.send(topic, { value: String(i) })).offset);
    await sleep(300);
  }
  assert.deepEqual(offsets, [0, 1, 2, 3]);
});
