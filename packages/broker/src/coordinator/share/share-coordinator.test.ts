import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { errorName } from '@moldau/protocol/generated/errors.ts';
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { MemoryCoordinatorLog } from '../memory-coordinator-log.ts';
import { ShareCoordinator } from './share-coordinator.ts';
import { readShareRecord } from './share-records.ts';
import { DEFAULT_SHARE_STATE_SETTINGS, type ShareStateSettings } from './share-state-settings.ts';

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ';
const topicId = uuidFromString(TOPIC);

class PrunedLog extends MemoryCoordinatorLog {
  deletedBefore = 0;
  deleteBefore = (offset: number): Promise<void> => {
    this.deletedBefore = offset;
    return Promise.resolve();
  };
}

class World {
  readonly clock = new SimulatedClock();
  log: MemoryCoordinatorLog = new PrunedLog();
  readonly settings: ShareStateSettings;
  coordinator: ShareCoordinator;
  partitions = 10;

  constructor(settings: Partial<ShareStateSettings> = {}) {
    this.settings = { ...DEFAULT_SHARE_STATE_SETTINGS, ...settings };
    this.coordinator = this.#create();
  }

  #create(): ShareCoordinator {
    return new ShareCoordinator({
      clock: this.clock,
      random: new SeededRandom(1),
      settings: this.settings,
      partitions: () => 1,
      hasPartition: (id, partition) => id === TOPIC && partition < this.partitions,
      onError: (error) => assert.fail(String(error)),
    });
  }

  async restart(): Promise<void> {
    this.coordinator.close();
    this.log = this.log.restarted();
    this.coordinator = this.#create();
    await this.coordinator.onLeader(0, 1, this.log);
  }

  async durable<Answer>(asked: Promise<Answer>): Promise<Answer> {
    await setImmediate();
    this.log.settle();
    return asked;
  }

  async initialize(stateEpoch = 1, startOffset = 0, partition = 0): Promise<string> {
    const topics = [{ topicId, partitions: [{ partition, stateEpoch, startOffset }] }];
    return errorOf(await this.durable(this.coordinator.initialize({ groupId: 'g', topics })));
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
    return errorOf(
      await this.durable(this.coordinator.write({ groupId: 'g', topics: [{ topicId, partitions }] })),
    );
  }

  async read(leaderEpoch = 0): Promise<string> {
    const topics = [{ topicId, partitions: [{ partition: 0, leaderEpoch }] }];
    const response = await this.durable(this.coordinator.read({ groupId: 'g', topics }));
    const error = errorOf(response);
    if (error !== 'NONE') return error;
    const [read] = response.results[0]?.partitions ?? [];
    const batches = read?.stateBatches.map((batch) => Object.values(batch).join(' '));
    return [`epoch ${read?.stateEpoch} from ${read?.startOffset}`, ...(batches ?? [])].join(', ');
  }

  get kinds(): string {
    return this.log.records.map((record) => readShareRecord(record)?.kind[0]).join('');
  }
}

const errorOf = ({ results }: { results: { partitions: { errorCode: number }[] }[] }): string =>
  errorName(results[0]?.partitions[0]?.errorCode as never);

test('written state survives a restart as snapshots and updates', async () => {
  const world = new World({ updatesPerSnapshot: 2 });
  await world.restart();
  assert.equal(await world.write({}), 'INVALID_REQUEST', 'the partition is not initialized');
  assert.equal(await world.read(), 'INVALID_REQUEST');
  assert.equal(await world.initialize(), 'NONE');
  assert.equal(await world.write({ batches: [[0, 9, 0, 1]] }), 'NONE');
  assert.equal(await world.write({ batches: [[0, 4, 2, 1]] }), 'NONE');
  assert.equal(await world.write({ startOffset: 5, batches: [[7, 7, 4, 5]] }), 'NONE');
  assert.equal(world.kinds, 'suus');
  const read = 'epoch 1 from 5, 5 6 0 1, 7 7 4 5, 8 9 0 1';
  assert.equal(await world.read(), read);
  await world.restart();
  assert.equal(await world.read(), read);
});

test('fences writes with a stale leader epoch or state epoch', async () => {
  const world = new World();
  await world.restart();
  await world.initialize();
  assert.equal(await world.read(3), 'epoch 1 from 0');
  assert.equal(await world.write({ leaderEpoch: 2 }), 'FENCED_LEADER_EPOCH');
  assert.equal(await world.read(2), 'FENCED_LEADER_EPOCH');
  await world.restart();
  assert.equal(await world.write({ leaderEpoch: 2 }), 'FENCED_LEADER_EPOCH', 'the leader epoch is persisted');
  assert.equal(await world.initialize(2, 40), 'NONE');
  assert.equal(await world.write({ leaderEpoch: 3 }), 'FENCED_STATE_EPOCH');
  assert.equal(await world.initialize(1, 0), 'FENCED_STATE_EPOCH');
  assert.equal(await world.read(3), 'epoch 2 from 40');
});

test('after deletion, the summary reports an uninitialized partition', async () => {
  const world = new World();
  await world.restart();
  await world.initialize(1, 5);
  const topics = [{ topicId, partitions: [{ partition: 0, leaderEpoch: 0 }] }];
  const summary = async () => {
    const { results } = await world.durable(world.coordinator.readSummary({ groupId: 'g', topics }));
    return results[0]?.partitions[0]?.startOffset;
  };
  assert.equal(await summary(), 5);
  for (let times = 0; times < 2; times++)
    assert.equal(errorOf(await world.durable(world.coordinator.delete({ groupId: 'g', topics }))), 'NONE');
  assert.equal(await summary(), -1);
  await world.restart();
  assert.equal(await summary(), -1);
});

test('prunes the log up to the oldest snapshot and re-snapshots idle partitions', async () => {
  const world = new World({ updatesPerSnapshot: 3, maxRecordsBehind: 10 });
  world.log = new PrunedLog();
  await world.coordinator.onLeader(0, 1, world.log);
  await world.initialize(1, 0, 5);
  await world.initialize();
  for (let write = 0; write < 20; write++) await world.write({});
  const pass = async (): Promise<number> => {
    world.clock.advance(world.settings.pruneIntervalMs);
    await setImmediate();
    world.log.settle();
    return (world.log as PrunedLog).deletedBefore;
  };
  assert.equal(await pass(), 0, 'the only snapshot of partition 5 is at offset 0');
  assert.equal(world.kinds.length, 23, 'partition 5 gets a new snapshot');
  assert.equal(await pass(), 21);
  world.partitions = 0;
  await pass();
  await pass();
  world.partitions = 10;
  assert.equal(await world.read(), 'INVALID_REQUEST', 'the state is deleted with its topic');
});

test('limits state batches per partition by snapshot size and by memory', async () => {
  const gaps = (from: number, length: number) =>
    Array.from({ length }, (_, i) => [from + 2 * i, from + 2 * i, 2, 1]);
  for (const [maxStoredBytes, length] of [
    [1e9, 25_000],
    [5_000, 90],
  ] as const) {
    const world = new World({ maxStoredBytes });
    await world.restart();
    await world.initialize();
    assert.equal(await world.write({ batches: gaps(1, length) }), 'NONE');
    assert.equal(await world.write({ batches: gaps(100_000, length) }), 'COORDINATOR_NOT_AVAILABLE');
    assert.equal(await world.write({ batches: [[1, 9, 2, 1]] }), 'NONE');
  }
});
