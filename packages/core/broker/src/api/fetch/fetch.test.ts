import assert from 'node:assert/strict';
import test from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
  newForgottenTopic,
  type FetchRequest,
  type FetchResponse,
} from '@moldau/protocol/messages/fetch';
import { Partition } from '../../partition/partition.ts';
import { testBatch, batchOffsetsIn, concatRecords, recordsIn } from '../../../test-support/batches.ts';
import {
  createTopic,
  deleteTopic,
  describeTopic,
  fetch,
  buildFetchRequest,
  findLeaderIndex,
  produce,
  sendFetch,
} from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import {
  simulate,
  type ClusterOptions,
  type SimulatedCluster,
} from '../../../test-support/simulation/simulated-cluster.ts';
import { MAX_OVERSIZED_READS } from './read-targets.ts';

interface Fixture {
  readonly cluster: SimulatedCluster;
  readonly consumer: SimulatedClient;
  readonly producer: SimulatedClient;
}

/**
 * Runs `body` against one broker with a three-partition `topic`, a consumer connection and a producer
 * connection.
 */
function withTopic(body: (fixture: Fixture) => Promise<void>, options: ClusterOptions = {}): Promise<void> {
  return simulate(options, async (cluster) => {
    const producer = await cluster.connect();
    const consumer = await cluster.connect();
    assert.equal((await createTopic(producer, 'topic', 3)).errorCode, ErrorCode.NONE);
    await body({ cluster, consumer, producer });
  });
}

/** The number of delayed fetches in the broker. */
const delayedFetchCount = (cluster: SimulatedCluster): number =>
  cluster.running.brokers[0]!.context.delayedFetches.size;

const values = (response: FetchResponse): Record<number, string[]> =>
  Object.fromEntries(
    response.responses.flatMap((topic) =>
      topic.partitions.map((p) => [p.partitionIndex, recordsIn(p.records).map(({ value }) => value)]),
    ),
  );

test('returns the whole batch that contains the fetch offset', () =>
  withTopic(async ({ consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a', 'b', 'c']));
    await produce(producer, 'topic', testBatch(['d', 'e']));
    for (const [offset, batches] of [
      [0, [0, 3]],
      [2, [0, 3]],
      [3, [3]],
      [4, [3]],
      [5, []],
    ] as const) {
      const data = await fetch(consumer, 'topic', offset);
      assert.deepEqual(
        [offset, data.errorCode, batchOffsetsIn(data.records)],
        [offset, ErrorCode.NONE, batches],
      );
      assert.deepEqual([data.highWatermark, data.lastStableOffset, data.logStartOffset], [5, 5, 0]);
    }
  }));

test('byte limits apply at batch boundaries, and the first batch is returned regardless of size', () =>
  withTopic(async ({ consumer, producer }) => {
    const size = testBatch(['x'.repeat(1000)]).length;
    for (let i = 0; i < 4; i++) await produce(producer, 'topic', testBatch(['x'.repeat(1000)]));
    const offsets = async (partitionMaxBytes: number, maxBytes: number) =>
      batchOffsetsIn((await fetch(consumer, 'topic', 0, { partitionMaxBytes, maxBytes })).records);
    assert.deepEqual(await offsets(1, 1_000_000), [0]);
    assert.deepEqual(await offsets(1_000_000, 1), [0]);
    assert.deepEqual(await offsets(2 * size, 1_000_000), [0, 1]);
    assert.deepEqual(await offsets(1_000_000, 3 * size), [0, 1, 2]);
    assert.deepEqual(await offsets(0, 0), [0]);
  }));

test('only the first partition with data may exceed maxBytes', () =>
  withTopic(async ({ consumer, producer }) => {
    for (const partition of [1, 2])
      await produce(producer, 'topic', testBatch(['x'.repeat(100)]), { partition });
    const partitions = [0, 1, 2].map((partition) =>
      newFetchPartition({ partition, fetchOffset: 0, partitionMaxBytes: 1000 }),
    );
    const request = newFetchRequest({
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 1,
      sessionEpoch: -1,
      topics: [newFetchTopic({ topic: 'topic', partitions })],
    });
    const response = await sendFetch(consumer, request);
    assert.deepEqual(
      response.responses[0]!.partitions.map((p) => concatRecords(p.records).length > 0),
      [false, true, false],
    );
  }));

test('out-of-range offsets and unknown topics or partitions fail without waiting', () =>
  withTopic(async ({ consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a']));
    const error = async (topic: string, offset: number, partition = 0) =>
      (await fetch(consumer, topic, offset, { partition, maxWaitMs: 60_000, minBytes: 100 })).errorCode;
    assert.equal(await error('topic', 2), ErrorCode.OFFSET_OUT_OF_RANGE);
    assert.equal(await error('topic', -1), ErrorCode.OFFSET_OUT_OF_RANGE);
    assert.equal(await error('topic', 0, 3), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal(await error('none', 0), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }));

test('validates currentLeaderEpoch and lastFetchedEpoch', () =>
  withTopic(async ({ consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a']));
    assert.equal((await fetch(consumer, 'topic', 0, { currentLeaderEpoch: 0 })).errorCode, ErrorCode.NONE);
    assert.equal(
      (await fetch(consumer, 'topic', 0, { currentLeaderEpoch: 1 })).errorCode,
      ErrorCode.UNKNOWN_LEADER_EPOCH,
    );
    // lastFetchedEpoch: first the current epoch, then one that never existed.
    assert.equal((await fetch(consumer, 'topic', 1, { lastFetchedEpoch: 0 })).divergingEpoch.epoch, -1);
    assert.equal(
      (await fetch(consumer, 'topic', 1, { lastFetchedEpoch: 9 })).errorCode,
      ErrorCode.OFFSET_OUT_OF_RANGE,
    );
  }));

test('waits for minBytes and completes on the append that reaches it', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    const one = testBatch(['a']).length;
    const started = cluster.now();
    const response = fetch(consumer, 'topic', 0, { maxWaitMs: 30_000, minBytes: 2 * one });
    await cluster.sleep(100);
    assert.equal(delayedFetchCount(cluster), 1);
    await produce(producer, 'topic', testBatch(['a']));
    await cluster.sleep(100);
    assert.equal(delayedFetchCount(cluster), 1);
    await produce(producer, 'topic', testBatch(['b']));
    assert.deepEqual(
      recordsIn((await response).records).map(({ value }) => value),
      ['a', 'b'],
    );
    assert.ok(cluster.now() - started < 1000);
    assert.equal(delayedFetchCount(cluster), 0);
  }));

test('completes once it has minBytes, for any timing of appends and of slow reads', (t) =>
  withTopic(async ({ cluster, consumer, producer }) => {
    const { random } = cluster;
    t.mock.method(
      Partition.prototype,
      'read',
      async function (this: Partition, ...args: Parameters<Partition['read']>) {
        await cluster.sleep(random.integer(10));
        return this.log.read(...args);
      },
    );
    const ends = [0, 0, 0];
    for (let round = 0; round < 20; round++) {
      const partitions = ends.map((fetchOffset, partition) =>
        newFetchPartition({ partition, fetchOffset, partitionMaxBytes: 10_000 }),
      );
      const [appends, started] = [1 + random.integer(4), cluster.now()];
      const limits = { maxWaitMs: 30_000, minBytes: appends * testBatch(['a']).length };
      const topics = [newFetchTopic({ topic: 'topic', partitions })];
      const response = sendFetch(consumer, newFetchRequest({ ...limits, topics }));
      for (let i = 0; i < appends; i++) {
        const partition = random.integer(ends.length);
        await cluster.sleep(random.integer(5));
        ends[partition] = (await produce(producer, 'topic', testBatch(['a']), { partition })).baseOffset + 1;
      }
      assert.equal(Object.values(values(await response)).flat().length, appends);
      assert.ok(cluster.now() - started < 1000, `round ${round}`);
    }
  }));

test('returns the available records when maxWaitMs expires', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a']));
    const started = cluster.now();
    const data = await fetch(consumer, 'topic', 0, { maxWaitMs: 500, minBytes: 10_000 });
    assert.deepEqual(
      recordsIn(data.records).map(({ value }) => value),
      ['a'],
    );
    assert.ok(cluster.now() - started >= 500 && cluster.now() - started < 600);
  }));

test('records are not visible before they are durable', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    cluster.disk.faults.slowDown(1000);
    const acknowledged = produce(producer, 'topic', testBatch(['a']));
    await cluster.sleep(5);
    assert.deepEqual([(await fetch(consumer, 'topic', 0)).highWatermark], [0]);
    assert.equal((await acknowledged).errorCode, ErrorCode.NONE);
    assert.deepEqual([(await fetch(consumer, 'topic', 0)).highWatermark], [1]);
  }));

test('a delayed fetch fails immediately when its topic is deleted', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    const response = fetch(consumer, 'topic', 0, { maxWaitMs: 100_000 });
    await cluster.sleep(50);
    const started = cluster.now();
    assert.equal(await deleteTopic(producer, 'topic'), ErrorCode.NONE);
    assert.equal((await response).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.ok(cluster.now() - started < 1000);
    assert.equal(delayedFetchCount(cluster), 0);
  }));

test('closing the connection removes its delayed fetch, even if it closes just before the wait', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    const lost = fetch(consumer, 'topic', 0, { maxWaitMs: 100_000 });
    await cluster.sleep(50);
    assert.equal(delayedFetchCount(cluster), 1);
    consumer.disconnect();
    await assert.rejects(lost);
    await cluster.sleep(50);
    assert.equal(delayedFetchCount(cluster), 0);
    for (let i = 0; i < 30; i++) {
      const another = await cluster.connect();
      const response = fetch(another, 'topic', 0, { maxWaitMs: 100_000 });
      await cluster.sleep(cluster.random.integer(40) / 20);
      another.disconnect();
      await assert.rejects(response);
    }
    await cluster.sleep(50);
    assert.equal(delayedFetchCount(cluster), 0);
    await produce(producer, 'topic', testBatch(['still served']));
  }));

test('fetches above the limit of waiting fetches complete without waiting', async () => {
  using _limits = overrideLimits(({ name, usual }) => (name === 'broker.waiting-fetches' ? 1 : usual));
  await withTopic(async ({ cluster, consumer }) => {
    const first = fetch(consumer, 'topic', 0, { maxWaitMs: 1000 });
    await cluster.sleep(20);
    const second = await cluster.connect();
    const started = cluster.now();
    assert.equal((await fetch(second, 'topic', 0, { maxWaitMs: 1000 })).errorCode, ErrorCode.NONE);
    assert.ok(cluster.now() - started < 100);
    await first;
  });
});

test('a graceful shutdown completes delayed fetches', () =>
  withTopic(async ({ cluster, consumer }) => {
    const response = fetch(consumer, 'topic', 0, { maxWaitMs: 1_000_000 }).catch((error: unknown) => error);
    await cluster.sleep(20);
    const started = cluster.now();
    await cluster.stop();
    assert.ok(cluster.now() - started < 1000);
    await response;
  }));

/** Builds a session Fetch request. `offsets` maps partitions to fetch offsets. */
function inSession(
  sessionId: number,
  sessionEpoch: number,
  offsets: Record<number, number>,
  init: Partial<FetchRequest> = {},
): FetchRequest {
  const partitions = Object.entries(offsets).map(([partition, fetchOffset]) =>
    newFetchPartition({ partition: Number(partition), fetchOffset, partitionMaxBytes: 1000 }),
  );
  const topics = partitions.length === 0 ? [] : [newFetchTopic({ topic: 'topic', partitions })];
  return newFetchRequest({
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes: 100_000,
    sessionId,
    sessionEpoch,
    topics,
    ...init,
  });
}

test('a session remembers its partitions and returns only changes', () =>
  withTopic(async ({ consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a']));
    const first = await sendFetch(consumer, inSession(0, 0, { 0: 0, 1: 0, 2: 0 }));
    assert.ok(first.sessionId > 0);
    assert.deepEqual(values(first), { 0: ['a'], 1: [], 2: [] });
    assert.deepEqual(values(await sendFetch(consumer, inSession(first.sessionId, 1, { 0: 1 }))), {});
    await produce(producer, 'topic', testBatch(['b']), { partition: 2 });
    assert.deepEqual(values(await sendFetch(consumer, inSession(first.sessionId, 2, {}))), { 2: ['b'] });
    const forgottenTopicsData = [newForgottenTopic({ topic: 'topic', partitions: [2] })];
    assert.deepEqual(
      values(await sendFetch(consumer, inSession(first.sessionId, 3, {}, { forgottenTopicsData }))),
      {},
    );
    await produce(producer, 'topic', testBatch(['c']), { partition: 1 });
    assert.deepEqual(values(await sendFetch(consumer, inSession(first.sessionId, 4, {}))), { 1: ['c'] });
  }));

test('a session accepts each epoch once and is closed by epoch -1', () =>
  withTopic(async ({ consumer }) => {
    const { sessionId } = await sendFetch(consumer, inSession(0, 0, { 0: 0 }));
    assert.equal(
      (await sendFetch(consumer, inSession(sessionId, 2, {}))).errorCode,
      ErrorCode.INVALID_FETCH_SESSION_EPOCH,
    );
    assert.equal(
      (await sendFetch(consumer, inSession(sessionId + 1, 1, {}))).errorCode,
      ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
    );
    assert.equal((await sendFetch(consumer, inSession(sessionId, 1, {}))).errorCode, ErrorCode.NONE);
    const last = await sendFetch(consumer, inSession(sessionId, -1, { 0: 0 }));
    assert.deepEqual([last.errorCode, last.sessionId, values(last)], [ErrorCode.NONE, 0, { 0: [] }]);
    assert.equal(
      (await sendFetch(consumer, inSession(sessionId, 2, {}))).errorCode,
      ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
    );
  }));

test('no session is created if the session cache has no slots', () =>
  withTopic(
    async ({ consumer }) => assert.equal((await sendFetch(consumer, inSession(0, 0, { 0: 0 }))).sessionId, 0),
    {
      config: ['max.incremental.fetch.session.cache.slots=0'],
    },
  ));

test('the brokers of a process divide the session memory between them', async () => {
  const config = ['moldau.memory.max.bytes=75000', 'socket.request.max.bytes=1000000'];
  const hasSession: boolean[] = [];
  for (const brokers of [1, 3]) {
    await simulate({ config, brokers }, async (cluster) => {
      const response = await sendFetch(await cluster.connect(), inSession(0, 0, { 0: 0, 1: 0, 2: 0 }));
      hasSession.push(response.sessionId > 0);
    });
  }
  assert.deepEqual(hasSession, [true, false]);
});

test('v13 identifies topics by ID, and a session cannot mix IDs and names', () =>
  withTopic(async ({ consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a']));
    const { topicId } = await describeTopic(consumer, 'topic');
    const byId = (id: Uint8Array, sessionId: number, sessionEpoch: number): FetchRequest => ({
      ...inSession(sessionId, sessionEpoch, {}),
      topics: [
        newFetchTopic({
          topicId: id,
          partitions: [newFetchPartition({ partition: 0, partitionMaxBytes: 100 })],
        }),
      ],
    });
    const response = await sendFetch(consumer, byId(topicId, 0, 0), 13);
    assert.deepEqual(values(response), { 0: ['a'] });
    assert.deepEqual([...response.responses[0]!.topicId], [...topicId]);
    assert.equal(
      (await sendFetch(consumer, inSession(response.sessionId, 1, {}), 12)).errorCode,
      ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
    );
    const unknown = await sendFetch(consumer, byId(new Uint8Array(16).fill(3), 0, -1), 13);
    assert.equal(unknown.responses[0]!.partitions[0]!.errorCode, ErrorCode.UNKNOWN_TOPIC_ID);
  }));

test('a session returns UNKNOWN_TOPIC_ID for a topic that was recreated', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['old']));
    const { topicId } = await describeTopic(consumer, 'topic');
    const topics = [
      newFetchTopic({ topicId, partitions: [newFetchPartition({ partition: 0, partitionMaxBytes: 100 })] }),
    ];
    const { sessionId } = await sendFetch(
      consumer,
      newFetchRequest({ minBytes: 1, maxBytes: 1000, sessionEpoch: 0, topics }),
      13,
    );
    await deleteTopic(producer, 'topic');
    await createTopic(producer, 'topic', 3);
    await produce(producer, 'topic', testBatch(['new']));
    const response = await sendFetch(
      consumer,
      newFetchRequest({ minBytes: 1, maxBytes: 1000, sessionId, sessionEpoch: 1, topics: [] }),
      13,
    );
    assert.equal(response.responses[0]!.partitions[0]!.errorCode, ErrorCode.UNKNOWN_TOPIC_ID);
    assert.deepEqual(
      recordsIn((await fetch(await cluster.connect(), 'topic', 0)).records).map(({ value }) => value),
      ['new'],
    );
  }));

test('a non-leader returns NOT_LEADER_OR_FOLLOWER with the current leader', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, {}, 3);
    const leader = await findLeaderIndex(cluster, client, 'topic', 0);
    const wrong = await cluster.connect((leader + 1) % 3);
    assert.equal(
      (await fetch(wrong, 'topic', 0, { maxWaitMs: 10_000 })).errorCode,
      ErrorCode.NOT_LEADER_OR_FOLLOWER,
    );
    const { topicId } = await describeTopic(client, 'topic');
    const request = {
      ...buildFetchRequest('', 0),
      topics: [newFetchTopic({ topicId, partitions: [newFetchPartition({ partition: 0 })] })],
    };
    const response = await sendFetch(wrong, request, 16);
    const { id } = cluster.running.brokers[leader]!;
    assert.equal(response.responses[0]!.partitions[0]!.currentLeader.leaderId, id);
    assert.deepEqual(
      response.nodeEndpoints.map(({ nodeId }) => nodeId),
      [id],
    );
  }));

test('reads closed segments after a restart', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'topic', 1, { 'segment.bytes': '1048576' });
    const written: string[] = [];
    for (let i = 0; i < 40; i++) {
      written.push(`${i}`.padEnd(100_000, '.'));
      await produce(client, 'topic', testBatch([written[i]!]));
    }
    await cluster.stop();
    await cluster.start();
    client = await cluster.connect();
    const read: string[] = [];
    for (let offset = 0; offset < 40; offset = read.length) {
      read.push(
        ...recordsIn((await fetch(client, 'topic', offset, { partitionMaxBytes: 250_000 })).records).map(
          ({ value }) => value,
        ),
      );
    }
    assert.deepEqual(read, written);
  }));

test('stops reading partitions once the response is nearly full', (t) =>
  withTopic(async ({ consumer, producer }) => {
    await createTopic(producer, 'wide', 50);
    const partitions = Array.from({ length: 50 }, (_, partition) =>
      newFetchPartition({ partition, partitionMaxBytes: 10_000 }),
    );
    for (const { partition } of partitions)
      await produce(producer, 'wide', testBatch(['x'.repeat(1000)]), { partition });
    const reads = t.mock.method(Partition.prototype, 'read').mock;
    const topics = [newFetchTopic({ topic: 'wide', partitions })];
    const response = await sendFetch(consumer, newFetchRequest({ maxBytes: 2500, topics }));
    assert.equal(Object.values(values(response)).flat().length, 2);
    assert.equal(reads.callCount(), 2 + MAX_OVERSIZED_READS);
  }));

test('read_committed does not return records that are deleted during the read', (t) =>
  withTopic(async ({ consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['gone']));
    t.mock.method(
      Partition.prototype,
      'read',
      async function (this: Partition, ...args: Parameters<Partition['read']>) {
        const slice = await this.log.read(...args);
        await this.log.deleteBefore(1);
        return slice;
      },
    );
    const response = await sendFetch(consumer, { ...buildFetchRequest('topic', 0), isolationLevel: 1 });
    assert.deepEqual(values(response), { 0: [] });
  }));

test("the broker's fetch.max.bytes limits a response, and also the bytes that it waits for", () =>
  withTopic(
    async ({ cluster, consumer, producer }) => {
      for (let i = 0; i < 3; i++) await produce(producer, 'topic', testBatch(['x'.repeat(800)]));
      const started = cluster.now();
      const { records } = await fetch(consumer, 'topic', 0, { minBytes: 10_000, maxWaitMs: 30_000 });
      assert.equal(recordsIn(records).length, 2);
      assert.ok(cluster.now() - started < 1000);
    },
    { config: ['fetch.max.bytes=2000'] },
  ));

test('reports where the log diverges from the last epoch that the consumer has fetched', () =>
  withTopic(async ({ cluster, consumer, producer }) => {
    await produce(producer, 'topic', testBatch(['a', 'b']));
    await cluster.running.brokers[0]!.context.metadata.propose((image) => {
      const state = { ...image.topics.get('topic')!.partitions[0]!, leaderEpoch: 5 };
      return {
        changes: [{ kind: 'partition-changed', topic: 'topic', partition: 0, state }],
        response: undefined,
      };
    });
    await produce(producer, 'topic', testBatch(['c', 'd']));
    const fetchAfter = async (lastFetchedEpoch: number, offset: number) => {
      const { divergingEpoch, records } = await fetch(consumer, 'topic', offset, { lastFetchedEpoch });
      return [divergingEpoch.epoch, divergingEpoch.endOffset, recordsIn(records).length];
    };
    assert.deepEqual(await fetchAfter(0, 2), [-1, -1, 2]);
    assert.deepEqual(await fetchAfter(0, 3), [0, 2, 0], 'the end of the epoch was lost');
    assert.deepEqual(await fetchAfter(3, 2), [0, 2, 0], 'the whole epoch was lost');
  }));
