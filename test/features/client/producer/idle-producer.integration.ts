// Tests that an idle producer continues its sequence numbers, which brokers retain for days.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { connect } from '@moldau/client';
import { NodeClock } from '@moldau/runtime/node';
import type { Timer } from '@moldau/runtime';

import { clusterForFile } from '../cluster-under-test.ts';

/** Fires timers of a minute or more only in `idle`. */
class IdleClock extends NodeClock {
  readonly #longTimers = new Set<() => void>();

  override setTimer(delayMs: number, callback: () => void): Timer {
    if (delayMs < 60_000) return super.setTimer(delayMs, callback);
    const fire = (): void => callback();
    this.#longTimers.add(fire);
    return { cancel: () => void this.#longTimers.delete(fire) };
  }

  /** Fires the long timers, and several times those that they start. */
  async idle(): Promise<void> {
    for (let round = 0; round < 6; round++) {
      await setImmediate();
      for (const fire of Array.from(this.#longTimers)) if (this.#longTimers.delete(fire)) fire();
    }
  }
}

const testCluster = await clusterForFile();

test('records sent after a long idle period are not mistaken for duplicates', async () => {
  const clock = new IdleClock({ keepAlive: true });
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
    await clock.idle();
  }
  assert.deepEqual(offsets, [0, 1, 2, 3]);
});
