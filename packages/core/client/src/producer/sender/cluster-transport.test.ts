// End-to-end producer tests: each record is stored exactly once, whatever the broker version or failure.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode, isZeroUuid } from '@moldau/protocol';
import { newInitProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import {
  newLeaderIdAndEpoch,
  newNodeEndpoint,
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
  type ProduceRequest,
  type ProduceResponse,
} from '@moldau/protocol/messages/produce';
import { batchCodecId, concatRecords } from '@moldau/protocol/records';

import type { OpenCluster } from '../../cluster/open-cluster.ts';
import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import {
  INIT_PRODUCER_ID,
  PRODUCE,
  ScriptedCluster,
  type ScriptedClusterOptions,
  type ScriptedPartition,
} from '../../../test-support/scripted/scripted-cluster.ts';
import { createProducer } from '../producer.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly partition: ScriptedPartition;
  readonly client: OpenCluster;
}

/** Runs a test with two brokers. Broker 1 leads the only partition of `t`. */
function scenario(
  name: string,
  notify: (scenario: Scenario) => Promise<void>,
  options: ScriptedClusterOptions = {},
): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2, ...options });
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      await notify({ simulation, cluster, partition: partition!, client });
      await client.close();
    }),
  );
}

/** Sends `values` concurrently and returns their offsets. */
async function send(client: OpenCluster, values: readonly string[], options = {}): Promise<number[]> {
  const producer = createProducer(client, options);
  const stored = await Promise.all(values.map((value) => producer.send('t', { value })));
  await producer.close();
  return stored.map(({ offset }) => offset);
}

/** Appends the request's batches and builds the response. */
function produce(partition: ScriptedPartition, { topicData }: ProduceRequest): ProduceResponse {
  return newProduceResponse({
    responses: topicData.map(({ name, topicId, partitionData }) =>
      newTopicProduceResponse({
        name,
        topicId,
        partitionResponses: partitionData.map(({ index, records }) =>
          newPartitionProduceResponse({ index, ...partition.produce(concatRecords(records)) }),
        ),
      }),
    ),
  });
}

function errorResponse(
  { topicData }: ProduceRequest,
  errorCode: number,
  overrides: Partial<ReturnType<typeof newPartitionProduceResponse>> = {},
): ProduceResponse {
  return newProduceResponse({
    responses: topicData.map(({ name, topicId, partitionData }) =>
      newTopicProduceResponse({
        name,
        topicId,
        partitionResponses: partitionData.map(({ index }) =>
          newPartitionProduceResponse({ index, errorCode, ...overrides }),
        ),
      }),
    ),
  });
}

void describe('lost responses', () => {
  scenario('a stored batch is not duplicated', async ({ cluster, partition, client }) => {
    let losses = 3;
    cluster.broker(1).on(PRODUCE, (request, _, __, connection) => {
      const response = produce(partition, request);
      if (losses-- <= 0) return response;
      connection.destroy();
      return undefined;
    });
    assert.deepEqual(await send(client, ['a', 'b', 'c']), [0, 1, 2]);
    assert.deepEqual(partition.values, ['a', 'b', 'c']);
  });

  scenario('a batch that never arrived is resent', async ({ cluster, partition, client }) => {
    let losses = 3;
    cluster.broker(1).on(PRODUCE, (request, _, __, connection) => {
      if (losses-- <= 0) return produce(partition, request);
      connection.destroy();
      return undefined;
    });
    assert.deepEqual(await send(client, ['a', 'b', 'c']), [0, 1, 2]);
    assert.deepEqual(partition.values, ['a', 'b', 'c']);
  });

  scenario('a request that exceeds requestTimeout is retried', async ({ cluster, partition, client }) => {
    // The first connection stores batches but never responds.
    let unresponsive: unknown;
    cluster.broker(1).on(PRODUCE, (request, _, __, connection) => {
      unresponsive ??= connection;
      const response = produce(partition, request);
      return connection === unresponsive ? undefined : response;
    });
    assert.deepEqual(await send(client, ['a', 'b'], { requestTimeout: 1_000 }), [0, 1]);
    assert.deepEqual(partition.values, ['a', 'b']);
  });

  scenario('a response that omits the partition causes a retry', async ({ cluster, partition, client }) => {
    let unresponsive = 1;
    cluster
      .broker(1)
      .on(PRODUCE, (request) => (unresponsive-- > 0 ? newProduceResponse() : produce(partition, request)));
    assert.deepEqual(await send(client, ['a']), [0]);
    assert.deepEqual(partition.values, ['a']);
  });

  scenario(
    'a batch that was never sent is not reported as possibly stored',
    async ({ simulation, cluster, partition, client }) => {
      const producer = createProducer(client, { deliveryTimeout: 2_000 });
      await producer.send('t', { value: 'a' });
      await cluster.broker(1).stop();
      while (client.status().brokers.some(({ id, connections }) => id === 1 && connections > 0))
        await simulation.sleep(10);
      await assert.rejects(producer.send('t', { value: 'b' }), (error: Error) => {
        assert.match(
          error.message,
          /^TIMED_OUT: 1 record not acknowledged .* after 0 attempts; the last error was CONNECTION_FAILED/,
        );
        assert.doesNotMatch(error.message, /may have stored/);
        return true;
      });
      await cluster.broker(1).listen();
      const { offset } = await producer.send('t', { value: 'c' });
      assert.equal(offset, 1);
      assert.deepEqual(partition.values, ['a', 'c']);
      await producer.close();
    },
  );

  scenario(
    'the new leader deduplicates a batch whose response was lost in a failover',
    async ({ cluster, partition, client }) => {
      cluster.broker(1).on(PRODUCE, (request) => {
        produce(partition, request);
        partition.leader = 2;
        partition.epoch++;
        void cluster.broker(1).stop();
        return undefined;
      });
      const both = { brokers: ['b1:9092', 'b2:9092'] };
      await client.close();
      const other = cluster.client(both);
      assert.deepEqual(await send(other, ['a', 'b']), [0, 1]);
      assert.deepEqual(partition.values, ['a', 'b']);
      await other.close();
    },
  );
});

void describe('a leader change', () => {
  scenario('follows the leader hint without a metadata refresh', async ({ cluster, partition, client }) => {
    await client.topics(['t']);
    const metadata = cluster.requests('Metadata').length;
    partition.leader = 2;
    partition.epoch++;
    cluster.broker(1).on(PRODUCE, (request) => ({
      ...errorResponse(request, ErrorCode.NOT_LEADER_OR_FOLLOWER, {
        currentLeader: newLeaderIdAndEpoch({ leaderId: 2, leaderEpoch: partition.epoch }),
      }),
      nodeEndpoints: [newNodeEndpoint({ nodeId: 2, host: 'b2', port: 9092 })],
    }));
    assert.deepEqual(await send(client, ['a', 'b']), [0, 1]);
    assert.deepEqual(partition.values, ['a', 'b']);
    assert.equal(cluster.requests('Metadata').length, metadata, 'no Metadata request was sent');
  });

  scenario('ignores a leader hint with an older epoch', async ({ cluster, partition, client }) => {
    partition.leader = 2;
    partition.epoch = 9;
    await client.topics(['t']);
    let rejections = 1;
    cluster.broker(2).on(PRODUCE, (request) =>
      rejections-- > 0
        ? {
            ...errorResponse(request, ErrorCode.NOT_LEADER_OR_FOLLOWER, {
              currentLeader: newLeaderIdAndEpoch({ leaderId: 1, leaderEpoch: 8 }),
            }),
            nodeEndpoints: [newNodeEndpoint({ nodeId: 1, host: 'b1', port: 9092 })],
          }
        : produce(partition, request),
    );
    assert.deepEqual(await send(client, ['a']), [0]);
    assert.equal(cluster.broker(1).requestedApis.filter((api) => api === 'Produce').length, 0);
  });
});

void describe('Produce version', () => {
  for (const highest of [3, 5, 7, 8, 9, 11, 12, 13]) {
    scenario(
      `${highest}: ${highest < 13 ? 'topics by name' : 'topics by id'}`,
      async ({ cluster, partition, client }) => {
        assert.deepEqual(await send(client, ['a', 'b'], { compression: 'lz4' }), [0, 1]);
        assert.deepEqual(partition.values, ['a', 'b']);
        const [requested] = cluster.requests('Produce');
        const [topic] = (requested!.message as ProduceRequest).topicData;
        assert.equal(requested!.version, highest);
        assert.equal(topic!.name, highest < 13 ? 't' : '');
        assert.equal(isZeroUuid(topic!.topicId), highest < 13);
      },
      { release: { 0: highest, 1: 17, 2: 10, 3: 13, 10: 6, 18: 4, 22: 5 } },
    );
  }

  scenario(
    'falls back to topic names if a topic has no id',
    async ({ cluster, partition, client }) => {
      assert.deepEqual(await send(client, ['a']), [0]);
      assert.equal(cluster.requests('Produce')[0]!.version, 12);
      assert.deepEqual(partition.values, ['a']);
    },
    { release: { 0: 13, 1: 12, 2: 6, 3: 9, 10: 3, 18: 3, 22: 4 } },
  );

  scenario(
    'rejects zstd with UNSUPPORTED_BY_BROKER on an old broker',
    async ({ partition, client }) => {
      await assert.rejects(send(client, ['a'], { compression: 'zstd' }), { code: 'UNSUPPORTED_BY_BROKER' });
      assert.deepEqual(partition.values, []);
    },
    { release: { 0: 6, 1: 8, 2: 3, 3: 6, 10: 2, 18: 2, 22: 1 } },
  );
});

void describe('the identity of an idempotent producer', () => {
  scenario('is requested until a broker provides it', async ({ cluster, partition, client }) => {
    let rejections = 3;
    for (const broker of cluster.brokers)
      broker.on(INIT_PRODUCER_ID, () =>
        rejections-- > 0
          ? newInitProducerIdResponse({ errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS })
          : newInitProducerIdResponse({ producerId: 7, producerEpoch: 0 }),
      );
    assert.deepEqual(await send(client, ['a']), [0]);
    assert.equal(cluster.requests('InitProducerId').length, 4);
    assert.deepEqual(partition.values, ['a']);
  });

  scenario('fails send() with a hint if it is not authorized', async ({ cluster, partition, client }) => {
    for (const broker of cluster.brokers)
      broker.on(INIT_PRODUCER_ID, () =>
        newInitProducerIdResponse({ errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED }),
      );
    await assert.rejects(send(client, ['a']), {
      code: 'CLUSTER_AUTHORIZATION_FAILED',
      fatal: true,
      hint: /IdempotentWrite/,
    });
    assert.deepEqual(await send(client, ['b'], { idempotent: false }), [0]);
    assert.deepEqual(partition.values, ['b']);
  });

  scenario(
    'bumps the epoch and resends after UNKNOWN_PRODUCER_ID',
    async ({ cluster, partition, client }) => {
      const producer = createProducer(client, {});
      await producer.send('t', { value: 'a' });
      let forgotten = 1;
      const epochs: string[] = [];
      cluster.broker(1).on(PRODUCE, (request) => {
        const batch = concatRecords(request.topicData[0]!.partitionData[0]!.records);
        epochs.push(`${Buffer.from(batch).readInt16BE(51)}/${Buffer.from(batch).readInt32BE(53)}`);
        return forgotten-- > 0
          ? errorResponse(request, ErrorCode.UNKNOWN_PRODUCER_ID)
          : produce(partition, request);
      });
      assert.deepEqual((await producer.send('t', { value: 'b' })).offset, 1);
      assert.deepEqual(epochs, ['0/1', '1/0']);
      assert.equal(cluster.requests('InitProducerId').length, 1, 'the epoch is bumped locally');
      await producer.close();
    },
  );
});

void describe('a batch that is too large', () => {
  scenario('is split into parts with the same compression', async ({ cluster, partition, client }) => {
    const limit = 150;
    const codecs: number[] = [];
    cluster.broker(1).on(PRODUCE, (request) => {
      const batch = concatRecords(request.topicData[0]!.partitionData[0]!.records);
      if (batch.length > limit) return errorResponse(request, ErrorCode.MESSAGE_TOO_LARGE);
      codecs.push(batchCodecId(batch, 0));
      return produce(partition, request);
    });
    // Each record exceeds the limit uncompressed, but is far smaller when compressed.
    const values = Array.from({ length: 12 }, (_, index) =>
      `${index}`.padEnd(1_200, String.fromCodePoint(65 + (index % 26))),
    );
    const offsets = await send(client, values, { compression: 'gzip', linger: 50 });
    assert.deepEqual(partition.values, values);
    assert.deepEqual(
      offsets,
      values.map((_, index) => index),
    );
    assert.ok(codecs.every((codec) => codec !== 0));
  });

  scenario('fails only the oversized record', async ({ cluster, partition, client }) => {
    cluster.broker(1).on(PRODUCE, (request) => {
      const batch = concatRecords(request.topicData[0]!.partitionData[0]!.records);
      return batch.length > 500
        ? errorResponse(request, ErrorCode.MESSAGE_TOO_LARGE)
        : produce(partition, request);
    });
    const producer = createProducer(client, { linger: 50 });
    const outcomes = await Promise.allSettled(
      ['a', 'b', 'x'.repeat(1_000), 'c', 'd'].map((value) => producer.send('t', { value })),
    );
    assert.deepEqual(
      outcomes.map((item) =>
        item.status === 'fulfilled' ? 'stored' : (item.reason as { code: string }).code,
      ),
      ['stored', 'stored', 'MESSAGE_TOO_LARGE', 'stored', 'stored'],
    );
    assert.deepEqual(partition.values.toSorted(), ['a', 'b', 'c', 'd']);
    await producer.close();
  });
});
