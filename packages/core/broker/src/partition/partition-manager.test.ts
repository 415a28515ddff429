// Tests which partitions a cluster process opens as leadership moves. A fake log store records the calls.
import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { CooperativeScheduler, minutes } from '@moldau/primitives';
import { buildBatch } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import type { DeletedTopicImage } from '../metadata-image/deleted-topic.ts';
import type { TopicImage } from '../metadata-image/image.ts';
import { LogError, type PartitionLog, type SharedLogStore } from '../storage/partition-log.ts';
import type { MetadataListener, MetadataStore } from '../metadata/metadata-store.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { recordingLogger } from '../../test-support/recording-logger.ts';
import { BatchPreparer } from './batch-preparer.ts';
import { FollowerPartitions } from './follower-partitions.ts';
import { PartitionManager } from './partition-manager.ts';
import { ProducerMemory } from './producer-state-manager.ts';

const LOCAL = 1;
const REMOTE = 2;
const TOPIC = 'clicks';
const ID = 'AAAAAAAAAAAAAAAAAAAAAQ';

let clock: SimulatedClock;
let calls: string[];
let failures: LogError[];
/** Opening a partition in this map waits for its promise. */
const slowOpens = new Map<number, Promise<void>>();
let image = emptyImage();
let listeners: MetadataListener[];
let partitions: PartitionManager;

const logs = {
  listPartitions: async () => [],
  open: async ({ partition }: { partition: number }, _config: unknown, _observer: unknown, epoch: number) => {
    calls.push(`open ${partition} in epoch ${epoch}`);
    const failure = failures.shift();
    if (failure !== undefined) throw failure;
    await slowOpens.get(partition);
    return { durableEndOffset: 0, recordAborted: () => {}, configure: () => {} } as unknown as PartitionLog;
  },
  release: async ({ partition }: { partition: number }) => void calls.push(`release ${partition}`),
  retain: async () => {},
  remove: async ({ partition }: { partition: number }) => {
    calls.push(`remove ${partition}`);
    if (failures.length > 0) throw failures.shift();
  },
} as unknown as SharedLogStore;

beforeEach(async () => {
  clock = new SimulatedClock();
  calls = [];
  failures = [];
  slowOpens.clear();
  image = emptyImage();
  await start();
});

function start(engine: 'cluster' | 'local' = 'cluster'): Promise<void> {
  listeners = [];
  const { config } = parseBrokerConfig('', []);
  partitions = new PartitionManager({
    metadata: {
      get image() {
        return image;
      },
      subscribe: (listener: MetadataListener) => void listeners.push(listener),
    } as unknown as MetadataStore,
    logs,
    shared: engine === 'local' ? undefined : { logs, brokerIds: new Set([LOCAL]) },
    config,
    clock,
    createPreparer: () => new BatchPreparer(new CooperativeScheduler(clock)),
    producerMemory: new ProducerMemory(clock, 1 << 20),
    logger: recordingLogger([]),
  });
  return partitions.start();
}

async function change(changes: readonly MetadataChange[]): Promise<void> {
  const previous = image;
  image = applyChanges(image, changes);
  for (const listener of listeners) listener(image, previous, new Set([TOPIC]));
  await partitions.whenIdle();
}

const state = (leader: number, leaderEpoch: number) => ({
  leader,
  leaderEpoch,
  replicas: [LOCAL, REMOTE],
  isr: [LOCAL, REMOTE],
});

const created = (...leaders: number[]): MetadataChange => ({
  kind: 'topic-created',
  name: TOPIC,
  id: ID,
  internal: false,
  partitions: leaders.map((leader) => state(leader, 0)),
  configs: {},
});

const leaderChanged = (leader: number, leaderEpoch: number): MetadataChange => ({
  kind: 'partition-changed',
  topic: TOPIC,
  partition: 0,
  state: state(leader, leaderEpoch),
});

const configured = (resource: 'topic' | 'broker', configs: Record<string, string>): MetadataChange => ({
  kind: 'configs-changed',
  resource,
  name: resource === 'topic' ? TOPIC : '',
  configs,
});

/** Gives partition 0 a producer that has just written. */
function addProducer(): void {
  const batch = buildBatch({
    producerId: 7,
    producerEpoch: 0,
    baseSequence: 0,
    records: [{ timestamp: clock.now(), value: null }],
  });
  partitions.get(ID, 0)!.replay(batch, 0);
}

test('opens only the partitions that this process leads', async () => {
  await change([created(LOCAL, REMOTE, LOCAL)]);
  assert.deepEqual(calls, ['open 0 in epoch 0', 'open 2 in epoch 0']);
  assert.equal(partitions.get(ID, 1), undefined);
});

test('closes a partition immediately when leadership moves and releases its log', async () => {
  await change([created(LOCAL)]);
  const partition = partitions.get(ID, 0);
  const moving = change([leaderChanged(REMOTE, 1)]);
  assert.equal(partition?.closed, true);
  await moving;
  assert.deepEqual(calls, ['open 0 in epoch 0', 'release 0']);
  assert.equal(partitions.get(ID, 0), undefined);
});

test('reopens a partition for a new leader epoch', async () => {
  await change([created(LOCAL)]);
  const before = partitions.get(ID, 0);
  await change([leaderChanged(REMOTE, 1), leaderChanged(LOCAL, 2)]);
  assert.deepEqual(calls, ['open 0 in epoch 0', 'release 0', 'open 0 in epoch 2']);
  assert.notEqual(partitions.get(ID, 0), before);
});

for (const isOpen of [true, false]) {
  test(`hides the log of an earlier leader epoch that ${isOpen ? 'was open' : 'opens late'}, while other work delays the next one`, async () => {
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    slowOpens.set(0, first.promise).set(1, second.promise);
    const changes = [change([created(LOCAL, LOCAL)])];
    if (isOpen) first.resolve();
    await setImmediate();
    changes.push(change([leaderChanged(REMOTE, 1)]), change([leaderChanged(LOCAL, 2)]));
    first.resolve();
    await setImmediate();
    assert.equal(partitions.get(ID, 0), undefined);
    second.resolve();
    await Promise.all(changes);
    assert.equal(partitions.get(ID, 0)?.closed, false);
  });
}

test('retries a partition that failed to open', async () => {
  failures = [new LogError('IO', 'object storage is unavailable')];
  await change([created(LOCAL)]);
  assert.equal(partitions.get(ID, 0), undefined);
  clock.advance(1000);
  await partitions.whenIdle();
  assert.notEqual(partitions.get(ID, 0), undefined);
});

test('lists led partitions as unopened until they open or move', async () => {
  const failure = new LogError('IO', 'object storage is unavailable');
  failures = [failure, failure];
  await change([created(LOCAL, LOCAL, LOCAL, REMOTE)]);
  assert.deepEqual(partitions.unopened(), ['clicks-0', 'clicks-1']);
  failures = [failure];
  await change([leaderChanged(REMOTE, 1)]);
  assert.deepEqual(partitions.unopened(), ['clicks-1']);
  clock.advance(1000);
  await partitions.whenIdle();
  assert.deepEqual(partitions.unopened(), []);
});

for (const code of ['IO', 'CORRUPT'] as const) {
  test(`an unreadable partition (${code}) does not block startup`, async () => {
    image = applyChanges(image, [created(LOCAL, LOCAL)]);
    failures = [new LogError(code, 'an object is lost')];
    await start();
    assert.equal(partitions.get(ID, 0), undefined);
    assert.notEqual(partitions.get(ID, 1), undefined);
    clock.advance(1000);
    await partitions.whenIdle();
    assert.notEqual(partitions.get(ID, 0), undefined);
  });
}

test('startup fails if the whole log store has failed', async () => {
  image = applyChanges(image, [created(LOCAL)]);
  failures = [new LogError('FAILED', 'PostgreSQL went backwards')];
  await assert.rejects(start(), { code: 'FAILED' });
});

test('does not retry a fenced partition until the next image', async () => {
  failures = [new LogError('FENCED', 'epoch 0 is fenced')];
  await change([created(LOCAL)]);
  clock.advance(1000);
  assert.deepEqual(calls, ['open 0 in epoch 0']);
  await change([leaderChanged(LOCAL, 1)]);
  assert.deepEqual(calls, ['open 0 in epoch 0', 'open 0 in epoch 1']);
});

test('removes and reopens a topic that is recreated with the same name', async () => {
  await change([created(LOCAL)]);
  await change([
    { kind: 'topic-deleted', name: TOPIC, id: ID },
    { ...created(LOCAL), id: `${ID.slice(1)}B` } as MetadataChange,
  ]);
  assert.deepEqual(calls, ['open 0 in epoch 0', 'remove 0', 'open 0 in epoch 0']);
});

test('the local engine repeats a removal that has failed', async () => {
  await start('local');
  await change([created(LOCAL, LOCAL)]);
  calls = [];
  failures = [new LogError('NO_SPACE', 'the disk is full')];
  await change([{ kind: 'topic-deleted', name: TOPIC, id: ID }]);
  for (let i = 0; i < 2; i++) {
    clock.advance(1000);
    await partitions.whenIdle();
  }
  assert.deepEqual(calls, ['remove 0', 'remove 0', 'remove 1']);
});

test('closes a follower partition after ten idle seconds, and reopens it for the next fetch', async () => {
  const followers = new FollowerPartitions({
    logs: {
      open: async () => {
        calls.push('open');
        return { durableEndOffset: 0, recordAborted: () => {} } as unknown as PartitionLog;
      },
      catchUp: async () => [],
      close: () => void calls.push('close'),
    },
    clock,
    logger: recordingLogger([]),
    getConfig: (topic) => getTopicConfig(image, parseBrokerConfig('', []).config, topic),
  });
  for (const idleMs of [9000, 11_000, 0]) {
    followers.get({ id: ID, name: TOPIC } as TopicImage, 0);
    for (let ms = 0; ms < idleMs; ms += 1000) {
      await setImmediate();
      clock.advance(1000);
    }
  }
  assert.deepEqual(calls, ['open', 'close', 'open']);
});

test('opens the log of a deleted topic without retention or compaction', async (t) => {
  const open = t.mock.method(logs, 'open');
  const deleted = { name: TOPIC, id: ID, leaderEpochs: [1] } as unknown as DeletedTopicImage;
  await partitions.withDeleted(deleted, [0], async () => {});
  assert.partialDeepStrictEqual(open.mock.calls[0]!.arguments[1], { deletes: false, compacts: false });
});

test('applies a config that changes while the log is being opened', async () => {
  const opening = Promise.withResolvers<void>();
  slowOpens.set(0, opening.promise);
  const changes = [change([created(LOCAL)])];
  await setImmediate();
  changes.push(change([configured('topic', { 'retention.ms': '-1' })]));
  opening.resolve();
  await Promise.all(changes);
  assert.equal(partitions.get(ID, 0)!.config.log.retentionMs, -1);
});

test("applies a new default of the brokers to a topic's open partitions", async () => {
  await change([created(LOCAL)]);
  await change([configured('broker', { 'log.retention.ms': '-1' })]);
  assert.equal(partitions.get(ID, 0)!.config.log.retentionMs, -1);
});

test('keeps expiring producers, after a producer.id.expiration.ms that is set at runtime', async () => {
  await change([created(LOCAL), configured('broker', { 'producer.id.expiration.ms': `${minutes(15)}` })]);
  addProducer();
  for (const expected of [1, 0]) {
    clock.advance(minutes(10));
    await setImmediate();
    assert.equal(partitions.get(ID, 0)!.producers.size, expected);
  }
});

for (const [event, next] of [
  ['has moved', leaderChanged(REMOTE, 1)],
  ['is deleted', { kind: 'topic-deleted', name: TOPIC, id: ID }],
] as const)
  test(`frees the memory of the producers of a partition that ${event}`, async () => {
    await change([created(LOCAL)]);
    addProducer();
    assert.notEqual(partitions.producerBytes, 0);
    await change([next]);
    assert.equal(partitions.producerBytes, 0);
  });

test('serves a follower partition only once it has caught up, and until it cannot follow', async () => {
  const log = { durableEndOffset: 0 } as PartitionLog;
  const outage = () => Promise.reject(new Error('PostgreSQL is unavailable'));
  const polls = [outage, async () => [], outage, async () => [log]];
  const followers = new FollowerPartitions({
    logs: { open: async () => log, catchUp: () => polls.shift()!(), close: () => {} },
    clock,
    logger: recordingLogger([]),
    getConfig: (topic) => getTopicConfig(image, parseBrokerConfig('', []).config, topic),
  });
  const get = () => followers.get({ id: ID, name: TOPIC } as TopicImage, 0);
  get();
  await setImmediate();
  for (const isServed of [false, true, true, false]) {
    clock.advance(1000);
    await setImmediate();
    assert.equal(get() !== undefined, isServed);
  }
});
