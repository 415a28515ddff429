import assert from 'node:assert/strict';
import { it } from 'node:test';
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { SeededRandom, SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import {
  SimulatedMaintenance,
  SimulatedSequencer,
} from '../../../../test-support/storage/cluster/simulated-sequencer.ts';
import { silentLogger } from '../../../instrumentation/logger.ts';
import { JumpGuard } from '../../time/jump-guard.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
import { newObjectId, objectKey } from '../object-ids.ts';
import { StorageMetrics } from '../../storage-metrics.ts';
import { GarbageCollection } from './garbage-collection.ts';

const HOUR_MS = 3_600_000;
const GRACE_MS = 24 * HOUR_MS;
/** An object that another copy of the database still needs. */
const SHARED_ID = 'shared';
const OTHER_KEYS = ['cluster/a', 'owner/a/1', 'probe/1-a/health'];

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
  const collection = new GarbageCollection({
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
    await collection.run();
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

/** Starts garbage collection with due objects. An authorization takes 0.5 s, and a deletion 2 s. */
function startCollection(count: number) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock, random } = scheduler;
  const database = new SimulatedSequencer({}, () => clock.now());
  for (let id = 0; id < count; id++) database.objects.set(`${id}`, { state: 'doomed', sinceMs: -Infinity });
  const state = { isResponsible: true, isAuthorized: true, isStoreUp: true, removed: 0 };
  const remove = async (keys: readonly string[]): Promise<void> => {
    await sleep(clock, 2000 * Math.ceil(keys.length / 1000));
    if (!state.isStoreUp) throw new Error('access denied');
    state.removed += keys.length;
  };
  const collection = new GarbageCollection({
    clock,
    random,
    materializer: { materializeAbandoned: async () => {} },
    maintenance: new SimulatedMaintenance(database),
    objects: Object.assign(new SimulatedObjectStore(), { remove }),
    deletion: {
      graceMs: () => 0,
      authorize: (ids) =>
        sleep(clock, 500).then(() => (state.isAuthorized ? ids.filter((id) => id !== SHARED_ID) : [])),
    },
    isResponsible: () => state.isResponsible,
    logger: undefined,
    metrics: new StorageMetrics(),
    config: { ...DEFAULT_CLUSTER_LOG_CONFIG, gcIntervalMs: 4000 },
  });
  return { scheduler, database, collection, state };
}

it('deletes 1,500 objects per second, without a pause between unfinished runs', async () => {
  const { scheduler, collection, state } = startCollection(24_000);
  while (collection.backlogMs === 0) await scheduler.runFor(100);
  await scheduler.runFor(16_000);
  assert.deepEqual([state.removed, collection.backlogMs], [24_000, 0]);
});

for (const cause of ['isAuthorized', 'isStoreUp', 'isResponsible'] as const) {
  it(`deletes nothing while ${cause} is false, and only the responsible process reports the backlog`, async () => {
    const { scheduler, collection, state } = startCollection(1);
    state[cause] = false;
    await scheduler.runFor(70_000);
    assert.deepEqual([state.removed, collection.backlogMs > 60_000], [0, cause !== 'isResponsible']);
    state[cause] = true;
    await scheduler.runFor(20_000);
    assert.deepEqual([state.removed, collection.backlogMs], [1, 0]);
  });
}

it('keeps an object that is not authorized, or whose grace period restarts during the authorization', async () => {
  const { scheduler, database, collection, state } = startCollection(2);
  database.objects.set(SHARED_ID, { state: 'doomed', sinceMs: -Infinity });
  const running = collection.run();
  await scheduler.runFor(100);
  database.objects.set('0', { state: 'doomed', sinceMs: scheduler.clock.now() });
  await scheduler.run(running);
  assert.equal(state.removed, 1);
});
