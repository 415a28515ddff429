// Tests the request, connection, security and memory metrics through the wire protocol.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from '@moldau/protocol/messages/alter-client-quotas';
import { newPartitionProduceData, produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { idempotentBatch, testBatch } from '../../../test-support/batches.ts';
import { findCoordinator, joinAsOnlyMember } from '../../../test-support/requests/groups.ts';
import { authenticate, handshake } from '../../../test-support/requests/sasl.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import {
  buildProduceRequest,
  createTopic,
  fetch,
  newProducerId,
  produce,
  PRODUCE_BY_NAME,
} from '../../../test-support/requests/topics.ts';
import { scrape } from '../../../test-support/scrape.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

async function read(cluster: SimulatedCluster, ...keys: string[]): Promise<(number | undefined)[]> {
  const series = await scrape(cluster.running.metrics);
  return keys.map((key) => series.get(key));
}

test('counts requests by API and version, and measures their duration', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    await fetch(client, 't', 0, { maxWaitMs: 2000, minBytes: 1 });
    const [requests, count, seconds] = await read(
      cluster,
      'kafka_network_requestmetrics_requests_total Fetch 12',
      'moldau_request_duration_seconds Fetch',
      'moldau_request_duration_seconds_sum Fetch',
    );
    assert.deepEqual([requests, count, Math.round(seconds!)], [1, 1, 2]);
  }));

// The larger response exceeds the limit for synchronous encoding, so it is encoded a second time.
for (const partitions of [3, 30_000])
  test(`counts each of the ${partitions} errors in a response once`, () =>
    simulate({}, async (cluster) => {
      const client = await cluster.connect();
      const request = buildProduceRequest('missing', 0, null);
      request.topicData[0]!.partitionData = Array.from({ length: partitions }, (_, index) =>
        newPartitionProduceData({ index }),
      );
      await client.request(produceRequest, produceResponse, request, PRODUCE_BY_NAME);
      const errors = [...(await scrape(cluster.running.metrics))].filter(([key]) =>
        key.startsWith('moldau_request_errors_total'),
      );
      assert.deepEqual(errors, [
        ['moldau_request_errors_total Produce UNKNOWN_TOPIC_OR_PARTITION', partitions],
      ]);
    }));

test('counts throttled requests and their throttle time', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    await sendRequest(client, alterClientQuotasRequest, alterClientQuotasResponse, {
      entries: [
        {
          entity: [{ entityType: 'client-id', entityName: null }],
          ops: [{ key: 'producer_byte_rate', value: 1000, remove: false }],
        },
      ],
    });
    const request = buildProduceRequest('t', 0, testBatch(['x'.repeat(20_000)]));
    const { throttleTimeMs } = await client.request(
      produceRequest,
      produceResponse,
      request,
      PRODUCE_BY_NAME,
    );
    assert.deepEqual(
      await read(cluster, 'moldau_throttled_requests_total Produce', 'moldau_throttle_seconds_total Produce'),
      [1, throttleTimeMs / 1000],
    );
  }));

test('counts connections and failed authentications by listener', () =>
  simulate(
    {
      config: [
        'listeners=PLAINTEXT://broker:9092,IN://broker:9093',
        'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
        'sasl.enabled.mechanisms=PLAIN',
        'listener.name.plaintext.max.connections=1',
      ],
    },
    async (cluster) => {
      await cluster.connect();
      await cluster.connect().catch(() => {});
      const client = await cluster.connect(1);
      await handshake(client, 'PLAIN');
      await authenticate(client, '\0al\0wrong');
      await cluster.sleep(10_000);
      const names = [
        'kafka_server_socket_server_metrics_connection_count',
        'kafka_server_socket_server_metrics_connection_close_total',
        'moldau_connections_rejected_total',
        'moldau_authentication_failures_total',
      ];
      assert.deepEqual(await read(cluster, ...names.map((name) => `${name} PLAINTEXT`)), [1, 0, 1, 0]);
      assert.deepEqual(await read(cluster, ...names.map((name) => `${name} IN`)), [0, 1, 0, 1]);
    },
  ));

test('counts every denial, including those that the audit log suppresses', () =>
  simulate(
    { brokers: 2, config: ['authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer'] },
    async (cluster) => {
      for (const broker of [0, 0, 1]) await produce(await cluster.connect(broker), 't', testBatch(['a']));
      assert.deepEqual(await read(cluster, 'moldau_authorization_denials_total topic'), [3]);
    },
  ));

test('reports the memory that each kind of client state uses', () =>
  simulate({ config: ['moldau.memory.max.bytes=67108864'] }, async (cluster) => {
    const budgets = ['producers', 'groups', 'offsets', 'delayed_fetches'];
    const used = () => read(cluster, ...budgets.map((name) => `moldau_memory_budget_used_bytes ${name}`));
    assert.deepEqual(await used(), [0, 0, 0, 0]);
    const client = await cluster.connect();
    await createTopic(client, 't');
    await produce(client, 't', idempotentBatch(['a'], await newProducerId(client), 0));
    await findCoordinator(client, 'g');
    await cluster.sleep(1000);
    await joinAsOnlyMember(client, 'g');
    const waiting = fetch(client, 't', 1, { maxWaitMs: 1000, minBytes: 1 });
    await cluster.sleep(100);
    for (const [i, bytes] of (await used()).entries()) assert.ok(bytes! > 0, budgets[i]!);
    assert.deepEqual(await read(cluster, 'moldau_memory_budget_limit_bytes groups'), [8 * 1024 * 1024]);
    await waiting;
  }));
