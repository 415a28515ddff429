import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { silentLogger } from '../../instrumentation/logger.ts';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { logLeaderChanges } from '../metadata-store.ts';
import { planMembershipChange } from './membership.ts';
import { openLocalMetadataStore } from '../local/local-metadata-store.ts';
import { newPartition } from './replica-placement.ts';
import { ReplicaHealer } from './replica-healer.ts';

const DELAY_MS = 300_000;

/** Brokers 0 to 2 run at first. The rack of a broker is its id modulo 3. */
async function setUp(...assignments: number[][]) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const logger = silentLogger();
  const disk = new SimulatedDisk();
  const metadata = await openLocalMetadataStore({ disk, directory: '/m', logger, onFatal: assert.fail });
  const run = (...ids: number[]): Promise<void> =>
    metadata.propose((image) => {
      const brokers = ids.map((id) => ({ id, host: 'h', port: id, rack: `rack-${id % 3}` }));
      return { changes: planMembershipChange(image, brokers, { rebalance: false }), response: undefined };
    });
  await run(0, 1, 2);
  const partitions = assignments.map(newPartition);
  await metadata.propose(() => ({
    changes: [{ kind: 'topic-created', name: 't', id: 'id', internal: false, partitions, configs: {} }],
    response: undefined,
  }));
  const healer = new ReplicaHealer({ metadata, clock: scheduler.clock, logger, delayMs: DELAY_MS });
  const state = () => metadata.image.topics.get('t')!.partitions;
  return { scheduler, metadata, healer, run, state, replicas: () => state().map((each) => each.replicas) };
}

describe('ReplicaHealer', () => {
  it('replaces an absent broker after the delay, from the same rack, without changing the leader', async () => {
    const { scheduler, run, state, replicas } = await setUp([0, 1, 2]);
    await run(0, 1, 3, 4, 5);
    await scheduler.runFor(DELAY_MS - 1);
    assert.deepEqual(replicas(), [[0, 1, 2]]);
    await scheduler.runFor(2);
    assert.deepEqual(state(), [{ leader: 0, leaderEpoch: 0, replicas: [0, 1, 5], isr: [0, 1, 5] }]);
  });

  it('spreads the replicas over the substitutes', async () => {
    const { scheduler, run, replicas } = await setUp([0, 2], [0, 2]);
    await run(0, 5, 8);
    await scheduler.runFor(DELAY_MS + 1);
    assert.deepEqual(replicas().flat(), [0, 5, 0, 8]);
  });

  it('restarts the delay when the broker comes back in between', async () => {
    const { scheduler, run, replicas } = await setUp([0, 2]);
    await run(0, 1);
    await scheduler.runFor(DELAY_MS - 1);
    await run(0, 1, 2);
    await run(0, 1);
    await scheduler.runFor(DELAY_MS - 1);
    assert.deepEqual(replicas(), [[0, 2]]);
  });

  it('keeps the replication factor without a substitute, and heals as soon as one joins', async () => {
    const { scheduler, run, replicas } = await setUp([0, 1, 2]);
    await run(0, 1);
    await scheduler.runFor(2 * DELAY_MS);
    assert.deepEqual(replicas(), [[0, 1, 2]]);
    await run(0, 1, 7);
    await scheduler.runFor(1);
    assert.deepEqual(replicas(), [[0, 1, 7]]);
  });
});

describe('logLeaderChanges', () => {
  it('logs the changes that involve its brokers at info level', async () => {
    const { metadata, run } = await setUp([1, 0], [1, 2], [0, 1]);
    const lines: string[] = [];
    logLeaderChanges(metadata, [0], recordingLogger(lines, 'info'));
    await run(0, 2);
    assert.deepEqual(JSON.parse(lines.join()), {
      level: 'info',
      event: 'partition.leader_changed',
      topic: 't',
      changes: [{ partition: 0, from: 1, to: 0, leaderEpoch: 1 }],
      msg: 'partition leadership changed',
    });
  });
});
