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
} from '@moldau/protocol/messages/fetch';
import {
  newEpochEndOffset,
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/messages/offset-for-leader-epoch';
import { batchLeaderEpoch, batchNextOffset } from '@moldau/protocol/records';

import type { OpenCluster } from '../../cluster/open-cluster.ts';
import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import {
  FETCH,
  hasRecordsOrErrors,
  ScriptedCluster,
  type ScriptedPartition,
} from '../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

const EPOCHS = { request: offsetForLeaderEpochRequest, response: offsetForLeaderEpochResponse };

/**
 * Serves OffsetForLeaderEpoch like a leader: returns the end offset of the largest epoch that is not above
 * the requested one.
 */
function serveEpochEndOffsets(cluster: ScriptedCluster): void {
  for (const broker of cluster.brokers) {
    broker.on(EPOCHS, ({ topics }) =>
      newOffsetForLeaderEpochResponse({
        topics: topics.map(({ topic, partitions }) =>
          newOffsetForLeaderTopicResult({
            topic,
            partitions: partitions.map(({ partition, leaderEpoch: requested }) => {
              const { batches, end } = cluster.topics.get(topic)!.partitions[partition]!;
              const epochs = batches
                .map((batch) => batchLeaderEpoch(batch, 0))
                .filter((epoch) => epoch <= requested);
              const epoch = epochs.at(-1) ?? -1;
              const next = batches.findIndex((batch) => batchLeaderEpoch(batch, 0) > requested);
              const endOffset = next < 0 ? end : next === 0 ? 0 : batchNextOffset(batches[next - 1]!, 0);
              return newEpochEndOffset({ partition, leaderEpoch: epoch, endOffset });
            }),
          }),
        ),
      }),
    );
  }
}

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly partition: ScriptedPartition;
  readonly client: OpenCluster;
}

/** Runs a test with two brokers and one partition, led by broker 1 in epoch 3. */
function scenario(name: string, run: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2 });
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      serveEpochEndOffsets(cluster);
      await cluster.listen();
      const client = cluster.client();
      await run({ simulation, cluster, partition: partition!, client });
      await client.close();
    }),
  );
}

class Reader {
  readonly consumer;
  readonly #records;

  constructor(
    client: OpenCluster,
    options: {
      readonly from?: 'earliest' | 'error';
      readonly rack?: string;
      readonly fetch?: { readonly maxWait: number };
    } = {},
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
    .received.filter(({ api }) => api === 'Fetch')
    .map(({ message }) => message as FetchRequest);
}

/** Moves the leader. The client learns of it from the next Metadata response. */
function moveLeader(partition: ScriptedPartition, leader: number): void {
  partition.leader = leader;
  partition.epoch++;
}

void describe('after a leader change', () => {
  scenario(
    'the consumer continues at its position on the new leader',
    async ({ cluster, partition, client }) => {
      partition.write('a', 'b');
      const reader = new Reader(client);
      assert.equal(await reader.next(2), 'a b');
      moveLeader(partition, 2);
      partition.write('c');
      assert.equal(await reader.next(1), 'c');
      moveLeader(partition, 1);
      partition.write('d');
      assert.equal(await reader.next(1), 'd');
      assert.ok(fetches(cluster, 2).length > 0);
    },
  );

  scenario(
    'a fetch that spans two epochs is validated against the later one',
    async ({ partition, client }) => {
      partition.write('a', 'b');
      partition.epoch = 5;
      partition.write('c', 'd');
      const reader = new Reader(client, { from: 'error' });
      assert.equal(await reader.next(4), 'a b c d');
      moveLeader(partition, 2);
      partition.write('e');
      assert.equal(await reader.next(1), 'e');
    },
  );

  scenario(
    'a leader hint in the response is used without a metadata refresh',
    async ({ simulation, cluster, partition, client }) => {
      partition.write('a');
      const reader = new Reader(client);
      assert.equal(await reader.next(1), 'a');
      const metadata = cluster.requests('Metadata').length;
      moveLeader(partition, 2);
      partition.write('b');
      cluster.broker(1).on(FETCH, (request) => hintAtBroker2(request, partition.epoch));
      const before = simulation.scheduler.clock.monotonic();
      assert.equal(await reader.next(1), 'b');
      assert.equal(cluster.requests('Metadata').length, metadata, 'no Metadata request was sent');
      assert.ok(simulation.scheduler.clock.monotonic() - before < 1_000);
    },
  );

  scenario(
    'a leader hint does not confirm the end offset',
    async ({ simulation, cluster, partition, client }) => {
      const { clock } = simulation.scheduler;
      partition.write('a');
      const reader = new Reader(client);
      assert.equal(await reader.next(1), 'a');
      moveLeader(partition, 2);
      partition.write('b');
      let hintedAt = -Infinity;
      cluster.broker(1).on(FETCH, (request) => {
        hintedAt = clock.monotonic();
        return hintAtBroker2(request, partition.epoch);
      });
      await cluster.broker(2).stop();
      void reader.next(1).catch(() => {});
      await simulation.sleep(2000);
      const confirmedAt = clock.monotonic() - reader.consumer.lag[0]!.age;
      assert.ok(confirmedAt < hintedAt, `confirmed at ${confirmedAt}, and hinted at ${hintedAt}`);
    },
  );

  for (const error of ['FENCED_LEADER_EPOCH', 'UNKNOWN_LEADER_EPOCH'] as const) {
    scenario(`${error} is retried until the epochs agree`, async ({ cluster, partition, client }) => {
      partition.write('a', 'b');
      let rejections = 3;
      cluster
        .broker(1)
        .on(FETCH, (request) =>
          cluster.fetch(1, request, (data) =>
            rejections-- > 0
              ? newPartitionData({ partitionIndex: data.partitionIndex, errorCode: ErrorCode[error] })
              : data,
          ),
        );
      assert.equal(await new Reader(client).next(2), 'a b');
      assert.ok(fetches(cluster, 1).length >= 4);
    });
  }

  scenario(
    'a response from the old leader is discarded during validation',
    async ({ simulation, cluster, partition, client }) => {
      partition.write('a');
      const reader = new Reader(client);
      assert.equal(await reader.next(1), 'a');
      // The old leader withholds a response with a record that the new leader does not have.
      partition.write('only here');
      const held: (() => void)[] = [];
      let hold = true;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        if (!hold) return cluster.fetch(1, request);
        const response = cluster.fetch(1, request);
        held.push(() => reply(response));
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
      await simulation.sleep(600);
      assert.ok(held.length > 0);
      hold = false;
      partition.truncate(1);
      moveLeader(partition, 2);
      partition.write('b');
      await client.refreshMetadata();
      await simulation.sleep(100);
      assert.ok(checks.length > 0, 'the position is being validated');
      for (const reply of held) reply();
      await simulation.sleep(100);
      for (const reply of checks) reply();
      assert.equal(await reader.next(1), 'b');
    },
  );
});

void describe('a truncated log', () => {
  scenario(
    'is read from the divergence point without rereading earlier records',
    async ({ cluster, partition, client }) => {
      partition.write('a');
      partition.write('b');
      const reader = new Reader(client);
      assert.equal(await reader.next(2), 'a b');
      partition.truncate(1);
      moveLeader(partition, 2);
      partition.write('c');
      partition.write('d');
      assert.equal(await reader.next(2), 'c d');
      assert.equal(cluster.requests('OffsetForLeaderEpoch').length > 0, true);
    },
  );

  scenario('fails a consumer with from: error', async ({ partition, client }) => {
    partition.write('a');
    partition.write('b');
    const reader = new Reader(client, { from: 'error' });
    assert.equal(await reader.next(2), 'a b');
    partition.truncate(1);
    moveLeader(partition, 2);
    await assert.rejects(reader.next(1), { code: 'LOG_TRUNCATED' });
  });
});

void describe('a preferred read replica', () => {
  scenario('is chosen again by the leader after five minutes', async ({ cluster, partition, client }) => {
    partition.write('a');
    cluster
      .broker(1)
      .on(FETCH, (request) =>
        cluster.fetch(1, request, (data) => ({ ...data, records: null, preferredReadReplica: 2 })),
      );
    cluster.broker(2).on(FETCH, (request, _, reply) => {
      partition.leader = 2;
      const response = cluster.fetch(2, request);
      partition.leader = 1;
      void cluster.simulation.sleep(request.maxWaitMs).then(() => reply(response));
      return undefined;
    });
    const reader = new Reader(client, { rack: 'here', fetch: { maxWait: 20_000 } });
    assert.equal(await reader.next(1), 'a');
    assert.equal(fetches(cluster, 1).length, 1);
    await cluster.simulation.sleep(310_000);
    assert.equal(fetches(cluster, 1).length, 2);
  });

  scenario('is used until it returns OFFSET_OUT_OF_RANGE', async ({ cluster, partition, client }) => {
    partition.write('a');
    let lagging = false;
    cluster.broker(1).on(FETCH, (request, _, reply) => {
      // A validation asks the leader for one batch, and must not be redirected.
      if (request.maxBytes === 1 && request.rackId === '') return cluster.fetch(1, request);
      assert.equal(request.rackId, 'here');
      const response = cluster.fetch(1, request, (data) =>
        lagging ? data : { ...data, records: null, preferredReadReplica: 2 },
      );
      if (!lagging || hasRecordsOrErrors(response)) return response;
      void cluster.simulation.sleep(request.maxWaitMs).then(() => reply(cluster.fetch(1, request)));
      return undefined;
    });
    cluster.broker(2).on(FETCH, (request, _, reply) => {
      partition.leader = 2;
      const response = cluster.fetch(2, request, (data) =>
        lagging ? newPartitionData({ partitionIndex: 0, errorCode: ErrorCode.OFFSET_OUT_OF_RANGE }) : data,
      );
      partition.leader = 1;
      if (hasRecordsOrErrors(response)) return response;
      void cluster.simulation.sleep(request.maxWaitMs).then(() => reply(response));
      return undefined;
    });
    const reader = new Reader(client, { rack: 'here' });
    assert.equal(await reader.next(1), 'a');
    partition.write('b');
    assert.equal(await reader.next(1), 'b');
    assert.ok(fetches(cluster, 2).length >= 2);
    lagging = true;
    partition.write('c');
    assert.equal(await reader.next(1), 'c', 'a lagging follower must not cause an offset reset');
    assert.equal(cluster.requests('ListOffsets').length, 1, 'only the initial offset lookup was sent');
  });
});

void describe('a fetch session', () => {
  for (const error of ['FETCH_SESSION_ID_NOT_FOUND', 'INVALID_FETCH_SESSION_EPOCH'] as const) {
    scenario(
      `falls back to a full fetch after ${error}, without gaps or duplicates`,
      async ({ simulation, cluster, partition, client }) => {
        partition.write('a');
        let reject = false;
        cluster.broker(1).on(FETCH, (request, _, reply) => {
          if (reject && request.sessionEpoch > 0) {
            reject = false;
            return newFetchResponse({ errorCode: ErrorCode[error] });
          }
          // An incremental fetch lists only the partitions that changed.
          const response = { ...cluster.fetch(1, request), sessionId: 77 };
          if (hasRecordsOrErrors(response)) return response;
          void simulation.sleep(request.maxWaitMs).then(() => reply(response));
          return undefined;
        });
        const reader = new Reader(client);
        assert.equal(await reader.next(1), 'a');
        reject = true;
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

  scenario('loses no records when the connection drops', async ({ cluster, partition, client }) => {
    partition.write('a');
    const reader = new Reader(client);
    assert.equal(await reader.next(1), 'a');
    for (const connection of cluster.broker(1).connections) connection.destroy();
    partition.write('b', 'c');
    assert.equal(await reader.next(2), 'b c');
  });
});

function hintAtBroker2(request: FetchRequest, leaderEpoch: number): ReturnType<typeof newFetchResponse> {
  return newFetchResponse({
    responses: request.topics.map(({ topic, topicId, partitions }) =>
      newFetchableTopicResponse({
        topic,
        topicId,
        partitions: partitions.map(({ partition: partitionIndex }) =>
          newPartitionData({
            partitionIndex,
            errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER,
            currentLeader: newLeaderIdAndEpoch({ leaderId: 2, leaderEpoch }),
          }),
        ),
      }),
    ),
    nodeEndpoints: [newNodeEndpoint({ nodeId: 2, host: 'b2', port: 9092 })],
  });
}
