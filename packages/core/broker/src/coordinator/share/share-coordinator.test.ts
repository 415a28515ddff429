import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { errorName, uuidFromString } from '@moldau/protocol';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { MemoryCoordinatorLog } from '../../../test-support/coordinator/memory-coordinator-log.ts';
import { ShareCoordinator } from './share-coordinator.ts';
import { readShareRecord } from './share-records.ts';
import {
  DEFAULT_SHARE_COORDINATOR_CONFIG,
  type ShareCoordinatorConfig,
  ZERO_UNLESS_INITIALIZED,
} from './share-coordinator-shard.ts';

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ';
const topicId = uuidFromString(TOPIC);

class PrunedLog extends MemoryCoordinatorLog {
  deletedBefore = 0;
  deleteBefore = (offset: number): Promise<void> => {
    this.deletedBefore = offset;
    return Promise.resolve();
  };
}

class Fixture {
  readonly clock = new SimulatedClock();
  log: MemoryCoordinatorLog = new PrunedLog();
  readonly config: ShareCoordinatorConfig;
  coordinator: ShareCoordinator;
  partitions = 10;

  constructor(config: Partial<ShareCoordinatorConfig> = {}) {
    this.config = { ...DEFAULT_SHARE_COORDINATOR_CONFIG, ...config };
    this.coordinator = this.#create();
  }

  #create(): ShareCoordinator {
    return new ShareCoordinator({
      clock: this.clock,
      random: new SeededRandom(1),
      config: this.config,
      partitions: () => 1,
      hasPartition: (id, partition) => id === TOPIC && partition < this.partitions,
      onError: (error) => assert.fail(String(error)),
    });
  }

  async restart(): Promise<void> {
    this.coordinator.close();
    this.log = this.log.restarted();
    this.coordinator = this.#create();
    await this.coordinator.onElection(0, 1, this.log);
  }

  async flushAndAwait<Response>(pending: Promise<Response>): Promise<Response> {
    await setImmediate();
    this.log.flush();
    return pending;
  }

  async initialize(stateEpoch = 1, startOffset = 0, partition = 0): Promise<string> {
    const topics = [{ topicId, partitions: [{ partition, stateEpoch, startOffset }] }];
    return firstError(await this.flushAndAwait(this.coordinator.initialize({ groupId: 'g', topics })));
  }

  async write(written: {
    leaderEpoch?: number;
    stateEpoch?: number;
    startOffset?: number;
    batches?: number[][];
  }) {
    const { leaderEpoch = 0, stateEpoch = 1, startOffset = 0, batches = [] } = written;
    const stateBatches = batches.map(
      ([firstOffset = 0, lastOffset = 0, deliveryState = 0, deliveryCount = 0]) => ({
        firstOffset,
        lastOffset,
        deliveryState,
        deliveryCount,
      }),
    );
    const partitions = [
      { partition: 0, stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount: 7, stateBatches },
    ];
    return firstError(
      await this.flushAndAwait(this.coordinator.write({ groupId: 'g', topics: [{ topicId, partitions }] })),
    );
  }

  async read(leaderEpoch = 0): Promise<string> {
    const topics = [{ topicId, partitions: [{ partition: 0, leaderEpoch }] }];
    const response = await this.flushAndAwait(this.coordinator.read({ groupId: 'g', topics }));
    const error = firstError(response);
    if (error !== 'NONE') return error;
    const [read] = response.results[0]?.partitions ?? [];
    const batches = read?.stateBatches.map((batch) => Object.values(batch).join(' '));
    return [`epoch ${read?.stateEpoch} from ${read?.startOffset}`, ...(batches ?? [])].join(', ');
  }

  get kinds(): string {
    return this.log.records.map((record) => readShareRecord(record)?.kind[0]).join('');
  }
}

const firstError = ({ results }: { results: { partitions: { errorCode: number }[] }[] }): string =>
  errorName(results[0]?.partitions[0]?.errorCode as never);

test('written state survives a restart as snapshots and updates', async () => {
  const fixture = new Fixture({ updatesPerSnapshot: 2 });
  await fixture.restart();
  assert.equal(await fixture.write({}), 'INVALID_REQUEST', 'the partition is not initialized');
  assert.equal(await fixture.read(), 'INVALID_REQUEST');
  assert.equal(await fixture.initialize(), 'NONE');
  assert.equal(await fixture.write({ batches: [[0, 9, 0, 1]] }), 'NONE');
  assert.equal(await fixture.write({ batches: [[0, 4, 2, 1]] }), 'NONE');
  assert.equal(await fixture.write({ startOffset: 5, batches: [[7, 7, 4, 5]] }), 'NONE');
  assert.equal(fixture.kinds, 'suus');
  const read = 'epoch 1 from 5, 5 6 0 1, 7 7 4 5, 8 9 0 1';
  assert.equal(await fixture.read(), read);
  await fixture.restart();
  assert.equal(await fixture.read(), read);
});

test('a late second initialization of an added partition does not reset its progress', async () => {
  const fixture = new Fixture();
  await fixture.restart();
  await fixture.initialize(1, ZERO_UNLESS_INITIALIZED);
  assert.equal(await fixture.read(), 'epoch 1 from 0');
  await fixture.write({ startOffset: 5 });
  assert.equal(await fixture.initialize(2, ZERO_UNLESS_INITIALIZED), 'NONE');
  assert.equal(await fixture.read(), 'epoch 1 from 5');
});

test('fences writes with a stale leader epoch or state epoch', async () => {
  const fixture = new Fixture();
  await fixture.restart();
  await fixture.initialize();
  assert.equal(await fixture.read(3), 'epoch 1 from 0');
  assert.equal(await fixture.write({ leaderEpoch: 2 }), 'FENCED_LEADER_EPOCH');
  assert.equal(await fixture.read(2), 'FENCED_LEADER_EPOCH');
  await fixture.restart();
  assert.equal(
    await fixture.write({ leaderEpoch: 2 }),
    'FENCED_LEADER_EPOCH',
    'the leader epoch is persisted',
  );
  assert.equal(await fixture.initialize(2, 40), 'NONE');
  assert.equal(await fixture.write({ leaderEpoch: 3 }), 'FENCED_STATE_EPOCH');
  assert.equal(await fixture.initialize(1, 0), 'FENCED_STATE_EPOCH');
  assert.equal(await fixture.read(3), 'epoch 2 from 40');
});

test('after deletion, the summary reports an uninitialized partition', async () => {
  const fixture = new Fixture();
  await fixture.restart();
  await fixture.initialize(1, 5);
  const topics = [{ topicId, partitions: [{ partition: 0, leaderEpoch: 0 }] }];
  const summary = async () => {
    const { results } = await fixture.flushAndAwait(
      fixture.coordinator.readSummary({ groupId: 'g', topics }),
    );
    return results[0]?.partitions[0]?.startOffset;
  };
  assert.equal(await summary(), 5);
  for (let times = 0; times < 2; times++)
    assert.equal(
      firstError(await fixture.flushAndAwait(fixture.coordinator.delete({ groupId: 'g', topics }))),
      'NONE',
    );
  assert.equal(await summary(), -1);
  await fixture.restart();
  assert.equal(await summary(), -1);
});

test('prunes the log up to the oldest snapshot and re-snapshots idle partitions', async () => {
  const fixture = new Fixture({ updatesPerSnapshot: 3, maxSnapshotLag: 10 });
  fixture.log = new PrunedLog();
  await fixture.coordinator.onElection(0, 1, fixture.log);
  await fixture.initialize(1, 0, 5);
  await fixture.initialize();
  for (let write = 0; write < 20; write++) await fixture.write({});
  const runPrune = async (): Promise<number> => {
    fixture.clock.advance(fixture.config.pruneIntervalMs);
    await setImmediate();
    fixture.log.flush();
    return (fixture.log as PrunedLog).deletedBefore;
  };
  assert.equal(await runPrune(), 0, 'the only snapshot of partition 5 is at offset 0');
  assert.equal(fixture.kinds.length, 23, 'partition 5 gets a new snapshot');
  assert.equal(await runPrune(), 21);
  fixture.partitions = 0;
  await runPrune();
  await runPrune();
  fixture.partitions = 10;
  assert.equal(await fixture.read(), 'INVALID_REQUEST', 'the state is deleted with its topic');
});

test('prunes the few updates of a quiet partition, and then writes nothing more', async () => {
  const fixture = new Fixture();
  await fixture.coordinator.onElection(0, 1, fixture.log);
  await fixture.initialize();
  await fixture.write({ startOffset: 5 });
  for (let prune = 0; prune < 40; prune++) {
    fixture.clock.advance(fixture.config.pruneIntervalMs);
    await setImmediate();
    fixture.log.flush();
  }
  assert.deepEqual([(fixture.log as PrunedLog).deletedBefore, fixture.kinds.length], [2, 3]);
});

test('limits state batches per partition by snapshot size and by memory', async () => {
  const gaps = (from: number, length: number) =>
    Array.from({ length }, (_, i) => [from + 2 * i, from + 2 * i, 2, 1]);
  for (const [maxStoredBytes, length] of [
    [1e9, 25_000],
    [5_000, 90],
  ] as const) {
    const fixture = new Fixture({ maxStoredBytes });
    await fixture.restart();
    await fixture.initialize();
    assert.equal(await fixture.write({ batches: gaps(1, length) }), 'NONE');
    assert.equal(await fixture.write({ batches: gaps(100_000, length) }), 'COORDINATOR_NOT_AVAILABLE');
    assert.equal(await fixture.write({ batches: [[1, 9, 2, 1]] }), 'NONE');
  }
});

test('a write that the log rejects gets a retriable error, and changes nothing', async () => {
  const fixture = new Fixture();
  await fixture.restart();
  await fixture.initialize();
  await fixture.read();
  fixture.log.appendError = new Error('the disk is full');
  assert.equal(await fixture.write({ startOffset: 5 }), 'COORDINATOR_NOT_AVAILABLE');
  fixture.log.appendError = undefined;
  assert.equal(await fixture.read(), 'epoch 1 from 0');
});

test('a former leader stays fenced after a snapshot and after a reset of the offset', async () => {
  const fixture = new Fixture({ updatesPerSnapshot: 0 });
  await fixture.restart();
  await fixture.initialize();
  await fixture.read(3);
  assert.equal(await fixture.write({ leaderEpoch: 2 }), 'FENCED_LEADER_EPOCH');
  await fixture.initialize(2, 40);
  assert.equal(await fixture.write({ leaderEpoch: 2, stateEpoch: 2 }), 'FENCED_LEADER_EPOCH');
});

test('a reset of the offset forgets which records were accepted', async () => {
  const fixture = new Fixture();
  await fixture.restart();
  await fixture.initialize();
  await fixture.write({ batches: [[5, 9, 2, 1]] });
  await fixture.initialize(2, 0);
  assert.equal(await fixture.read(), 'epoch 2 from 0');
});

for (const updatesPerSnapshot of [0, 500])
  test(`writing start offset -1 keeps the stored one (updatesPerSnapshot=${updatesPerSnapshot})`, async () => {
    const fixture = new Fixture({ updatesPerSnapshot });
    await fixture.restart();
    await fixture.initialize(1, 5);
    await fixture.write({ startOffset: -1 });
    assert.equal(await fixture.read(), 'epoch 1 from 5');
  });
