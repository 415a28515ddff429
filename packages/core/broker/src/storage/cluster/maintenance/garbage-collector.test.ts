import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Clock } from '@moldau/runtime';
import { SeededRandom, SimulatedObjectStore } from '@moldau/runtime/simulated';
import {
  SimulatedMaintenance,
  SimulatedSequencer,
} from '../../../../test-support/storage/cluster/simulated-sequencer.ts';
import { CONFIG_KEY_OBJECT } from '../../../metadata/postgres/config-cipher.ts';
import { silentLogger } from '../../../instrumentation/logger.ts';
import { JumpGuard } from '../../time/jump-guard.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
import { newObjectId, objectKey } from '../object-ids.ts';
import { StorageMetrics } from '../../storage-metrics.ts';
import { GarbageCollector } from './garbage-collector.ts';

const HOUR_MS = 3_600_000;
const GRACE_MS = 24 * HOUR_MS;
const OTHER_KEYS = ['cluster/a', CONFIG_KEY_OBJECT, 'owner/a/1', 'probe/1-a/health'];

it('keeps objects for the grace period when the database clock jumps, and deletes only record objects', async () => {
  const random = new SeededRandom(1);
  // PostgreSQL's queries see a clock jump before the broker does, at its next poll.
  const time = { elapsedMs: 0, jumpMs: 0, knownJumpMs: 0 };
  const clock: Clock = {
    now: () => time.elapsedMs + time.knownJumpMs,
    monotonic: () => time.elapsedMs,
    setTimer: () => ({ cancel: () => {} }),
    defer: queueMicrotask,
  };
  const database = new SimulatedSequencer({}, () => time.elapsedMs + time.jumpMs);
  const objects = new SimulatedObjectStore();
  const id = newObjectId(random);
  database.objects.set(id, { state: 'doomed', sinceMs: 0 });
  for (const key of [objectKey(id), ...OTHER_KEYS]) await objects.put(key, [Buffer.from(key)]);
  const collector = new GarbageCollector({
    clock: new JumpGuard(clock, { thresholdMs: HOUR_MS, delayMs: 2 * GRACE_MS }, silentLogger()),
    random,
    materializer: { materializeAbandoned: async () => {} },
    maintenance: new SimulatedMaintenance(database),
    objects,
    deletion: { graceMs: () => GRACE_MS, authorize: async (ids) => ids },
    logger: undefined,
    metrics: new StorageMetrics(),
    config: DEFAULT_CLUSTER_LOG_CONFIG,
  });
  const isKeptAfterRun = async (): Promise<boolean> => {
    await collector.run();
    return (await objects.list('log/')).length > 0;
  };

  time.jumpMs = 30 * GRACE_MS;
  assert(await isKeptAfterRun(), 'the broker has not seen the jump yet');
  time.knownJumpMs = time.jumpMs;
  assert(await isKeptAfterRun(), 'the broker has seen the jump');
  time.elapsedMs = GRACE_MS;
  assert(await isKeptAfterRun(), 'the grace period is about to end');
  time.elapsedMs += 1;
  assert(!(await isKeptAfterRun()), 'the grace period has ended');
  assert.deepEqual(
    (await objects.list('')).map(({ key }) => key),
    OTHER_KEYS,
  );
});
