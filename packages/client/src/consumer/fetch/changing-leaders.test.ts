// Tests that a consumer reads every record once and in order across leader changes, log truncation and lost
// fetch sessions.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newFetchableTopicResponse,
  newFetchResponse,
  newLeaderIdAndEpoch,
  newNodeEndpoint,
  newPartitionData,
  type FetchRequest,
} from '@moldau/protocol/generated/fetch.ts';
import {
  newEpochEndOffset,
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/generated/offset-for-leader-epoch.ts';
import { batchLeaderEpoch, batchNextOffset } from '@moldau/protocol/records/index.ts';

import type { OpenCluster } from '../../cluster/open-cluster.ts';
import { inEachWorld, type World } from '../../testing/scripted-broker.ts';
import { FETCH, hasNews, ScriptedCluster, type ScriptedPartition } from '../../testing/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

const EPOCHS = { request: offsetForLeaderEpochRequest, response: offsetForLeaderEpochResponse };

/**
 * Serves OffsetForLeaderEpoch like a leader: returns the end offset of the largest epoch that is not above
 * the requested one.
 */
function epochEnds(cluster: ScriptedCluster): void {
  for (const broker of cluster.brokers) {
    broker.on(EPOCHS, ({ topics }) =>
      newOffsetForLeaderEpochResponse({
        topics: topics.map(({ topic, partitions }) =>
          newOffsetForLeaderTopicResult({
            topic,
            partitions: partitions.map(({ partition, leaderEpoch: asked }) => {
              const { batches, end } = cluster.topics.get(topic)!.partitions[partition]!;
              const epochs = batches
                .map((batch) => batchLeaderEpoch(batch, 0))
                .filter((epoch) => epoch <= asked);
              const epoch = epochs.at(-1) ?? -1;
              const next = batches.findIndex((batch) => batchLeaderEpoch(batch, 0) > asked);
              const endOffset = next < 0 ? end : next === 0 ? 0 : batchNextOffset(batches[next - 1]!, 0);
              return newEpochEndOffset({ partition, leaderEpoch: epoch, endOffset });
            }),
          }),
        ),
      }),
    );
  }
}

interface Story {
  readonly world: World;
  readonly cluster: ScriptedCluster;
  readonly partition: ScriptedPartition;
  readonly client: OpenCluster;
}

/** Runs a test with two brokers and one partition, led by broker 1 in epoch 3. */
function story(name: string, tell: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world, { brokers: 2 });
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      epochEnds(cluster);
      await cluster.listen();
      const client = cluster.client();
      await tell({ world, cluster, partition: partition!, client });
      await client.close();
    }),
  );
}

class Reader {
  readonly consumer;
  readonly #records;

  constructor(
    client: OpenCluster,
    options: { readonly from?: 'earliest' | 'error'; readonly rack?: string } = {},
  ) {
    this.consumer = createConsumer(client, {
      assign: [{ topic: 't', partition: 0, ...(options.from === 'error' ? { offset: 0 } : {}) }],
      from: 'earliest',
      ...options,
    });
    this.#records = this.consumer[Symbol.asyncIterator]();
  }

  async next(count: number): Promise<string> {
    const values: string[] = [];
    while (values.length < count) {
      const step = await this.#records.next();
      assert(step.done !== true, 'the loop ended early');
      values.push(Buffer.from(step.value.value as Uint8Array).toString());
    }
    return values.join(' ');
  }
}

function fetches(cluster: ScriptedCluster, id: number): FetchRequest[] {
  return cluster
    .broker(id)
    .seen.filter(({ api }) => api === 'Fetch')
    .map(({ message }) => message as FetchRequest);
}

/** Moves the leader. The client learns of it from the next Metadata response. */
function move(partition: ScriptedPartition, leader: number): void {
  partition.leader = leader;
  partition.epoch++;
}

void describe('after a leader change', () => {
  story('the consumer continues at its position on the new leader', async ({ cluster, partition, client }) => {
    partition.write('a', 'b');
    const reader = new Reader(client);
    assert.equal(await reader.next(2), 'a b');
    move(partition, 2);
    partition.write('c');
    assert.equal(await reader.next(1), 'c');
    move(partition, 1);
    partition.write('d');
    assert.equal(await reader.next(1), 'd');
    assert.ok(fetches(cluster, 2).length > 0);
  });

  story('a fetch that spans two epochs is validated against the later one', async ({ partition, client }) => {
    partition.write('a', 'b');
    partition.epoch = 5;
    partition.write('c', 'd');
    const reader = new Reader(client, { from: 'error' });
    assert.equal(await reader.next(4), 'a b c d');
    move(partition, 2);
    partition.write('e');
    assert.equal(await reader.next(1), 'e');
  });

  story(
    'a leader hint in the response is used without a metadata refresh',
    async ({ world, cluster, partition, client }) => {
      partition.write('a');
      const reader = new Reader(client);
      assert.equal(await reader.next(1), 'a');
      const metadata = cluster.asked('Metadata').length;
      move(partition, 2);
      partition.write('b');
      const named = (request: FetchRequest): ReturnType<typeof newFetchResponse> =>
        newFetchResponse({
          responses: request.topics.map(({ topic, topicId, partitions }) =>
            newFetchableTopicResponse({
              topic,
              topicId,
              partitions: partitions.map(({ partition: partitionIndex }) =>
                newPartitionData({
                  partitionIndex,
                  errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER,
                  currentLeader: newLeaderIdAndEpoch({ leaderId: 2, leaderEpoch: partition.epoch }),
                }),
              ),
            }),
          ),
          nodeEndpoints: [newNodeEndpoint({ nodeId: 2, host: 'b2', port: 9092 })],
        });
      cluster.broker(1).on(FETCH, named);
      const before = world.scheduler.clock.monotonic();
      assert.equal(await reader.next(1), 'b');
      assert.equal(cluster.asked('Metadata').length, metadata, 'no Metadata request was sent');
      assert.ok(world.scheduler.clock.monotonic() - before < 1_000);
    },
  );

  for (const error of ['FENCED_LEADER_EPOCH', 'UNKNOWN_LEADER_EPOCH'] as const) {
    story(
      `${error} is retried until the epochs agree`,
      async ({ cluster, partition, client }) => {
        partition.write('a', 'b');
        let refusals = 3;
        cluster
          .broker(1)
          .on(FETCH, (request) =>
            cluster.fetch(1, request, (data) =>
              refusals-- > 0
                ? newPartitionData({ partitionIndex: data.partitionIndex, errorCode: ErrorCode[error] })
                : data,
            ),
          );
        assert.equal(await new Reader(client).next(2), 'a b');
        assert.ok(fetches(cluster, 1).length >= 4);
      },
    );
  }

  story(
    'a response from the old leader is discarded during validation',
    async ({ world, cluster, partition, client }) => {
      partition.write('a');
      const reader = new Reader(client);
      assert.equal(await reader.next(1), 'a');
      // The old leader withholds a response with a record that the new leader does not have.
      partition.write('only here');
      const held: (() => void)[] = [];
      let hold = true;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        if (!hold) return cluster.fetch(1, request);
        const answer = cluster.fetch(1, request);
        held.push(() => reply(answer));
        return undefined;
      });
      const checks: (() => void)[] = [];
      const { broker } = { broker: cluster.broker(2) };
      broker.on(EPOCHS, ({ topics }, _, reply) => {
        checks.push(() =>
          reply(
            newOffsetForLeaderEpochResponse({
              topics: topics.map(({ topic }) =>
                newOffsetForLeaderTopicResult({
                  topic,
                  partitions: [newEpochEndOffset({ partition: 0, leaderEpoch: 3, endOffset: 1 })],
                }),
              ),
            }),
          ),
        );
        return undefined;
      });
      await world.sleep(600);
      assert.ok(held.length > 0);
      hold = false;
      partition.cut(1);
      move(partition, 2);
      partition.write('b');
      await client.refreshMetadata('test');
      await world.sleep(100);
      assert.ok(checks.length > 0, 'the position is being validated');
      for (const reply of held) reply();
      await world.sleep(100);
      for (const reply of checks) reply();
      assert.equal(await reader.next(1), 'b');
    },
  );
});

void describe('a truncated log', () => {
  story(
    'is read from the divergence point without rereading earlier records',
    async ({ cluster, partition, client }) => {
      partition.write('a');
      partition.write('b');
      const reader = new Reader(client);
      assert.equal(await reader.next(2), 'a b');
      partition.cut(1);
      move(partition, 2);
      partition.write('c');
      partition.write('d');
      assert.equal(await reader.next(2), 'c d');
      assert.equal(cluster.asked('OffsetForLeaderEpoch').length > 0, true);
    },
  );

  story('fails a consumer with from: error', async ({ partition, client }) => {
    partition.write('a');
    partition.write('b');
    const reader = new Reader(client, { from: 'error' });
    assert.equal(await reader.next(2), 'a b');
    partition.cut(1);
    move(partition, 2);
    await assert.rejects(reader.next(1), { code: 'LOG_TRUNCATED' });
  });
});

void describe('a preferred read replica', () => {
  story(
    'is used until it returns OFFSET_OUT_OF_RANGE',
    async ({ cluster, partition, client }) => {
      partition.write('a');
      let behind = false;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        assert.equal(request.rackId, 'here');
        const answer = cluster.fetch(1, request, (data) =>
          behind ? data : { ...data, records: null, preferredReadReplica: 2 },
        );
        if (!behind || hasNews(answer)) return answer;
        void cluster.world.sleep(request.maxWaitMs).then(() => reply(cluster.fetch(1, request)));
        return undefined;
      });
      cluster.broker(2).on(FETCH, (request, _, reply) => {
        partition.leader = 2;
        const answer = cluster.fetch(2, request, (data) =>
          behind ? newPartitionData({ partitionIndex: 0, errorCode: ErrorCode.OFFSET_OUT_OF_RANGE }) : data,
        );
        partition.leader = 1;
        if (hasNews(answer)) return answer;
        void cluster.world.sleep(request.maxWaitMs).then(() => reply(answer));
        return undefined;
      });
      const reader = new Reader(client, { rack: 'here' });
      assert.equal(await reader.next(1), 'a');
      partition.write('b');
      assert.equal(await reader.next(1), 'b');
      assert.ok(fetches(cluster, 2).length >= 2);
      behind = true;
      partition.write('c');
      assert.equal(
        await reader.next(1),
        'c',
        'a lagging follower must not cause an offset reset',
      );
      assert.equal(cluster.asked('ListOffsets').length, 1, 'only the initial offset lookup was sent');
    },
  );
});

void describe('a fetch session', () => {
  for (const error of ['FETCH_SESSION_ID_NOT_FOUND', 'INVALID_FETCH_SESSION_EPOCH'] as const) {
    story(
      `falls back to a full fetch after ${error}, without gaps or duplicates`,
      async ({ world, cluster, partition, client }) => {
        partition.write('a');
        let refuse = false;
        cluster.broker(1).on(FETCH, (request, _, reply) => {
          if (refuse && request.sessionEpoch > 0) {
            refuse = false;
            return newFetchResponse({ errorCode: ErrorCode[error] });
          }
          // An incremental fetch lists only the partitions that changed.
          const answer = { ...cluster.fetch(1, request), sessionId: 77 };
          if (hasNews(answer)) return answer;
          void world.sleep(request.maxWaitMs).then(() => reply(answer));
          return undefined;
        });
        const reader = new Reader(client);
        assert.equal(await reader.next(1), 'a');
        refuse = true;
        partition.write('b');
        assert.equal(await reader.next(1), 'b');
        const epochs = fetches(cluster, 1).map(
          ({ sessionId, sessionEpoch }) => `${sessionId}/${sessionEpoch}`,
        );
        const full = error === 'FETCH_SESSION_ID_NOT_FOUND' ? '0/0' : '77/0';
        assert.ok(epochs.slice(2).includes(full), epochs.join(' '));
      },
    );
  }

  story('loses no records when the connection drops', async ({ cluster, partition, client }) => {
    partition.write('a');
    const reader = new Reader(client);
    assert.equal(await reader.next(1), 'a');
    for (const connection of cluster.broker(1).connections) connection.destroy();
    partition.write('b', 'c');
    assert.equal(await reader.next(2), 'b c');
  });
});
