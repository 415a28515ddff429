// Tests throttle times in responses, the muting that follows, and that clients without a quota are
// unaffected.
import assert from 'node:assert/strict';
import test from 'node:test';
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from '@moldau/protocol/messages/alter-client-quotas';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from '@moldau/protocol/messages/create-partitions';
import { createTopicsRequest, createTopicsResponse } from '@moldau/protocol/messages/create-topics';
import { deleteTopicsRequest, deleteTopicsResponse } from '@moldau/protocol/messages/delete-topics';
import { ErrorCode } from '@moldau/protocol';
import { newFetchRequest } from '@moldau/protocol/messages/fetch';
import { metadataRequest, metadataResponse } from '@moldau/protocol/messages/metadata';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  fetch,
  buildFetchRequest,
  PRODUCE_BY_NAME,
  produce,
  buildProduceRequest,
  readAll,
  sendFetch,
} from '../../../test-support/requests/topics.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';

/** The client ID of every simulated client. */
const CLIENT_ID = 'simulated';
const LARGE = 'x'.repeat(20_000);

async function setQuota(
  cluster: SimulatedCluster,
  key: string,
  value: number | null,
  entity: Readonly<Record<string, string | null>> = { 'client-id': CLIENT_ID },
): Promise<void> {
  const client = await cluster.connect(0, 'administrator');
  const entries = [
    {
      entity: Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName })),
      ops: [{ key, value: value ?? 0, remove: value === null }],
    },
  ];
  const response = await sendRequest(client, alterClientQuotasRequest, alterClientQuotasResponse, {
    entries,
  });
  assert.equal(response.entries[0]?.errorMessage, null);
}

const versions = (client: SimulatedClient) =>
  sendRequest(client, apiVersionsRequest, apiVersionsResponse, {
    clientSoftwareName: 't',
    clientSoftwareVersion: '1',
  });

/** Returns how long the connection takes to respond, in ms. */
async function measureResponseMs(cluster: SimulatedCluster, client: SimulatedClient): Promise<number> {
  const sinceMs = cluster.now();
  await versions(client);
  return cluster.now() - sinceMs;
}

const produceValue = (client: SimulatedClient, value: string) =>
  client.request(
    produceRequest,
    produceResponse,
    buildProduceRequest('topic', 0, testBatch([value])),
    PRODUCE_BY_NAME,
  );

test('a producer over its quota gets an immediate response with a throttle time, and is muted for that time', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await setQuota(cluster, 'producer_byte_rate', 1000);
    const sentMs = cluster.now();
    const response = await produceValue(client, LARGE);
    assert.ok(cluster.now() - sentMs < 1000);
    assert.equal(response.responses[0]?.partitionResponses[0]?.errorCode, ErrorCode.NONE);
    // 20 KB in ten seconds is twice the quota.
    assert.ok(
      response.throttleTimeMs > 9900 && response.throttleTimeMs < 10_300,
      `${response.throttleTimeMs}`,
    );
    const other = await cluster.connect();
    assert.ok((await measureResponseMs(cluster, other)) < 1000, 'another connection is not throttled');
    const mutedMs = await measureResponseMs(cluster, client);
    assert.ok(Math.abs(mutedMs - response.throttleTimeMs) < 300, `muted for ${mutedMs} ms`);
    await cluster.sleep(1000);
    assert.equal((await produceValue(client, 'small')).throttleTimeMs, 0, 'all windows have passed');
  }));

test('pipelined Produce requests are all accepted at the quota rate', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await setQuota(cluster, 'producer_byte_rate', 10_000);
    const startMs = cluster.now();
    await Promise.all(Array.from({ length: 30 }, () => produceValue(client, LARGE)));
    await versions(client);
    const tookMs = cluster.now() - startMs;
    // 600 KB at 10 KB/s, less the allowance of the first ten seconds.
    assert.ok(tookMs > 49_000 && tookMs < 62_000, `${tookMs} ms`);
    assert.equal((await readAll(client, 'topic')).length, 30);
  }));

test('quotas survive a power failure', () =>
  simulate({}, async (cluster) => {
    await createTopic(await cluster.connect(), 'topic');
    await setQuota(cluster, 'producer_byte_rate', 1000);
    cluster.powerCut();
    await cluster.start();
    assert.ok((await produceValue(await cluster.connect(), LARGE)).throttleTimeMs > 9000);
  }));

test('an acks=0 producer is throttled too', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await setQuota(cluster, 'producer_byte_rate', 1000);
    client.send(produceRequest, buildProduceRequest('topic', 0, testBatch([LARGE]), 0), PRODUCE_BY_NAME);
    const mutedMs = await measureResponseMs(cluster, client);
    assert.ok(mutedMs > 9000, `muted for ${mutedMs} ms`);
  }));

test('a consumer over its quota gets an empty response, and the records on a later fetch', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    for (let i = 0; i < 3; i += 1) await produce(client, 'topic', testBatch([LARGE]));
    await setQuota(cluster, 'consumer_byte_rate', 3000);
    const first = await sendFetch(client, buildFetchRequest('topic', 0));
    assert.equal(first.throttleTimeMs, 0);
    assert.ok(
      first.responses[0]!.partitions[0]!.records !== null,
      'the first response is capped by the quota',
    );
    const second = await sendFetch(client, buildFetchRequest('topic', 1));
    assert.deepEqual(second.responses, []);
    assert.equal(second.errorCode, ErrorCode.NONE);
    assert.ok(second.throttleTimeMs > 3000, `${second.throttleTimeMs}`);
    const mutedMs = await measureResponseMs(cluster, client);
    assert.ok(Math.abs(mutedMs - second.throttleTimeMs) < 300, `muted for ${mutedMs} ms`);
    await cluster.sleep(15_000);
    assert.equal((await fetch(client, 'topic', 1)).errorCode, ErrorCode.NONE);
  }));

test('throttling loses no data in a fetch session and does not create a new session', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await produce(client, 'topic', testBatch([LARGE]));
    const session = { ...buildFetchRequest('topic', 0), sessionId: 0, sessionEpoch: 0 };
    const initial = await sendFetch(client, session);
    assert.ok(initial.sessionId > 0);
    await setQuota(cluster, 'consumer_byte_rate', 500);
    await setQuota(cluster, 'request_percentage', 100);
    const incrementalFetch = (sessionEpoch: number) =>
      newFetchRequest({
        ...buildFetchRequest('topic', 0),
        topics: [],
        sessionId: initial.sessionId,
        sessionEpoch,
      });
    const large = await sendFetch(client, incrementalFetch(1));
    assert.equal(large.responses[0]?.partitions.length, 1, 'an idle client may exceed the quota once');
    const throttled = await sendFetch(client, incrementalFetch(2));
    assert.equal(throttled.sessionId, initial.sessionId);
    assert.ok(throttled.throttleTimeMs > 0);
    assert.deepEqual(throttled.responses, []);
    const other = await cluster.connect();
    const full = await sendFetch(other, session);
    assert.ok(full.throttleTimeMs > 0);
    assert.equal(full.sessionId, 0);
    await setQuota(cluster, 'consumer_byte_rate', null);
    const after = await sendFetch(client, incrementalFetch(3));
    assert.equal(after.sessionId, initial.sessionId);
    assert.equal(after.responses[0]?.partitions.length, 1);
  }));

test('a muted connection can be closed and does not block shutdown', () =>
  simulate({}, async (cluster) => {
    const [first, second] = [await cluster.connect(), await cluster.connect()];
    await createTopic(first, 'topic');
    await setQuota(cluster, 'producer_byte_rate', 1);
    await produceValue(first, LARGE);
    await produceValue(second, LARGE);
    const failure = versions(second).catch((error: Error) => error.name);
    first.disconnect();
    await cluster.sleep(100);
    await cluster.stop();
    assert.equal(await failure, 'DisconnectedError');
    assert.deepEqual(cluster.logged, []);
  }));

test('partition mutations above the quota return THROTTLING_QUOTA_EXCEEDED per topic', () =>
  simulate({ config: ['controller.quota.window.num=2'] }, async (cluster) => {
    const client = await cluster.connect();
    await setQuota(cluster, 'controller_mutation_rate', 2);
    const topics = ['a', 'b', 'c'].map((name) => ({ name, numPartitions: 5, replicationFactor: 1 }));
    const response = await sendRequest(client, createTopicsRequest, createTopicsResponse, {
      topics,
      timeoutMs: 5000,
    });
    assert.deepEqual(
      response.topics.map(({ errorCode }) => errorCode),
      [ErrorCode.NONE, ErrorCode.THROTTLING_QUOTA_EXCEEDED, ErrorCode.THROTTLING_QUOTA_EXCEEDED],
    );
    // The bucket held four tokens, and five were taken.
    assert.ok(response.throttleTimeMs > 300 && response.throttleTimeMs <= 500, `${response.throttleTimeMs}`);
    const mutedMs = await measureResponseMs(cluster, client);
    assert.ok(mutedMs >= response.throttleTimeMs - 50, `muted for ${mutedMs} ms`);
    await createTopic(client, 'b', 10);
    const more = await sendRequest(client, createPartitionsRequest, createPartitionsResponse, {
      topics: [{ name: 'a', count: 7, assignments: null }],
      timeoutMs: 5000,
    });
    assert.equal(more.results[0]?.errorCode, ErrorCode.THROTTLING_QUOTA_EXCEEDED);
    const deleted = await sendRequest(client, deleteTopicsRequest, deleteTopicsResponse, {
      topics: [{ name: 'a', topicId: new Uint8Array(16) }],
      timeoutMs: 5000,
    });
    assert.equal(
      deleted.responses[0]?.errorCode,
      ErrorCode.NONE,
      'the bucket refilled while the client was muted',
    );
  }));

test('automatic topic creation counts towards the mutation quota', () =>
  simulate({ config: ['controller.quota.window.num=1'] }, async (cluster) => {
    const client = await cluster.connect();
    await setQuota(cluster, 'controller_mutation_rate', 1);
    await createTopic(client, 'a', 3);
    const describe = () =>
      sendRequest(client, metadataRequest, metadataResponse, {
        topics: [{ name: 'made', topicId: new Uint8Array(16) }],
        allowAutoTopicCreation: true,
      });
    assert.equal((await describe()).topics[0]?.errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    await cluster.sleep(2000);
    assert.equal((await describe()).topics[0]?.errorCode, ErrorCode.NONE);
  }));

test('mutations from older clients are applied and then throttled', () =>
  simulate({ config: ['controller.quota.window.num=1'] }, async (cluster) => {
    const client = await cluster.connect();
    await setQuota(cluster, 'controller_mutation_rate', 1);
    const topics = ['a', 'b'].map((name) => ({ name, numPartitions: 5, replicationFactor: 1 }));
    const response = await sendRequest(
      client,
      createTopicsRequest,
      createTopicsResponse,
      { topics, timeoutMs: 5000 },
      5,
    );
    assert.ok(response.topics.every(({ errorCode }) => errorCode === ErrorCode.NONE));
    assert.ok(
      response.throttleTimeMs > 8000 && response.throttleTimeMs <= 9000,
      `${response.throttleTimeMs}`,
    );
  }));

test('a connection above connection_creation_rate is not served', () =>
  simulate({ config: ['quota.window.num=2'] }, async (cluster) => {
    await setQuota(cluster, 'connection_creation_rate', 2, { ip: null });
    const served = [await cluster.connect(), await cluster.connect()];
    const overLimit = await cluster.connect();
    const failure = versions(overLimit).catch((error: Error) => error.name);
    const other = await cluster.connect(0, 'elsewhere');
    for (const client of [...served, other]) await versions(client);
    assert.equal(await failure, 'DisconnectedError');
    await cluster.sleep(2500);
    await versions(await cluster.connect());
    assert.deepEqual(cluster.logged, []);
  }));

test('a throttle time above 2^31 ms is capped, and the produce request gets its response', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, { 'max.message.bytes': '4000000' });
    await setQuota(cluster, 'producer_byte_rate', 1);
    assert.equal((await produceValue(client, 'x'.repeat(3_000_000))).throttleTimeMs, 2 ** 31 - 1);
  }));
