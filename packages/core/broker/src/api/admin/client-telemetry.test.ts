// Tests client telemetry (KIP-714) through the wire protocol.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName, uuidToString } from '@moldau/protocol';
import { codecId, type CodecName, compress } from '@moldau/protocol/compression';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import {
  getTelemetrySubscriptionsRequest,
  getTelemetrySubscriptionsResponse,
} from '@moldau/protocol/messages/get-telemetry-subscriptions';
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
} from '@moldau/protocol/messages/list-config-resources';
import { pushTelemetryRequest, pushTelemetryResponse } from '@moldau/protocol/messages/push-telemetry';
import { ConfigResourceType } from '../../config/config-resource.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { getConfig, setConfig } from '../../../test-support/requests/configs.ts';
import { metricsData, type MetricToPush } from '../../../test-support/client-metrics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const subscription = (resourceName: string) => ({
  resourceType: ConfigResourceType.CLIENT_METRICS,
  resourceName,
});
const INTERVAL_MS = 1000;
const NEW_CLIENT: Uint8Array = new Uint8Array(16);

const getSubscriptions = (client: SimulatedClient, clientInstanceId = NEW_CLIENT) =>
  sendRequest(client, getTelemetrySubscriptionsRequest, getTelemetrySubscriptionsResponse, {
    clientInstanceId,
  });

interface PushOptions {
  readonly compression?: CodecName;
  readonly terminating?: boolean;
  readonly bytes?: Uint8Array;
}

async function push(
  client: SimulatedClient,
  { clientInstanceId, subscriptionId }: { clientInstanceId: Uint8Array; subscriptionId: number },
  metrics: readonly MetricToPush[],
  { compression = 'none', terminating = false, bytes = metricsData(...metrics) }: PushOptions = {},
): Promise<string> {
  const response = await sendRequest(client, pushTelemetryRequest, pushTelemetryResponse, {
    clientInstanceId,
    subscriptionId,
    terminating,
    compressionType: codecId(compression),
    metrics: compress(compression, bytes),
  });
  return errorName(response.errorCode);
}

async function subscribe(client: SimulatedClient, name: string, configs: Readonly<Record<string, string>>) {
  for (const [key, value] of Object.entries(configs))
    assert.equal(await setConfig(client, subscription(name), key, value), ErrorCode.NONE);
}

test('no metrics are requested from a client that matches no subscription', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const unmatched = await getSubscriptions(client);
    assert.equal(unmatched.errorCode, ErrorCode.NONE);
    assert.deepEqual([unmatched.requestedMetrics, unmatched.pushIntervalMs], [[], 300_000]);
    assert.deepEqual(unmatched.acceptedCompressionTypes, [4, 3, 1, 2]);
    await subscribe(client, 's', { metrics: '*', match: 'client_software_name=librdkafka' });
    assert.deepEqual((await getSubscriptions(client, unmatched.clientInstanceId)).requestedMetrics, []);
  }));

test('the telemetry APIs are advertised only while a subscription exists', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const advertised = async () => {
      const software = { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2.8' };
      const { apiKeys } = await sendRequest(client, apiVersionsRequest, apiVersionsResponse, software);
      return apiKeys.map(({ apiKey }) => apiKey).filter((key) => key === 71 || key === 72);
    };
    assert.deepEqual(await advertised(), []);
    await subscribe(client, 's', { metrics: '*' });
    assert.deepEqual(await advertised(), [71, 72]);
  }));

test('a matching client gets the subscription immediately, and its pushed metrics can be read', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await sendRequest(client, apiVersionsRequest, apiVersionsResponse, {
      clientSoftwareName: 'librdkafka',
      clientSoftwareVersion: '2.8',
    });
    const before = await getSubscriptions(client);
    await subscribe(client, 's', {
      metrics: 'org.a.,org.b.',
      match: 'client_software_name=librd.*,client_source_address=client',
      'interval.ms': String(INTERVAL_MS),
    });
    const subscribed = await getSubscriptions(client, before.clientInstanceId);
    assert.deepEqual(subscribed.requestedMetrics, ['org.a.', 'org.b.']);
    assert.equal(subscribed.pushIntervalMs, INTERVAL_MS);
    assert.notEqual(subscribed.subscriptionId, before.subscriptionId);
    for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
      const metrics = [{ name: 'org.a.sent', kind: 'delta', value: 2, attributes: { node: '1' } }] as const;
      assert.equal(await push(client, subscribed, metrics, { compression }), 'NONE', compression);
      await cluster.sleep(INTERVAL_MS);
    }
    const [pushed, ...others] = cluster.running.clientMetrics.read(cluster.now());
    assert.equal(others.length, 0);
    assert.equal(pushed!.client.client_instance_id, uuidToString(subscribed.clientInstanceId));
    assert.equal(pushed!.client.client_software_version, '2.8');
    assert.deepEqual(pushed!.values, [
      { name: 'org.a.sent', attributes: [['node', '1']], kind: 'total', value: 10 },
    ]);
    await cluster.sleep(10 * INTERVAL_MS);
    assert.deepEqual(cluster.running.clientMetrics.read(cluster.now()), []);
  }));

test('invalid pushes are rejected and not stored', () =>
  simulate({ config: ['telemetry.max.bytes=100'] }, async (cluster) => {
    const client = await cluster.connect();
    await subscribe(client, 's', { metrics: '*', 'interval.ms': String(INTERVAL_MS) });
    const reserved = { clientInstanceId: NEW_CLIENT, subscriptionId: 0 };
    assert.equal(await push(client, reserved, []), 'INVALID_REQUEST');
    const subscribed = await getSubscriptions(client);
    const gauge = [{ name: 'g', kind: 'gauge', value: 1 }] as const;
    const other = { ...subscribed, subscriptionId: subscribed.subscriptionId + 1 };
    assert.equal(await push(client, other, gauge), 'UNKNOWN_SUBSCRIPTION_ID');
    assert.equal((await getSubscriptions(client, subscribed.clientInstanceId)).errorCode, ErrorCode.NONE);
    assert.equal(
      await push(client, subscribed, gauge, { bytes: new Uint8Array(101) }),
      'TELEMETRY_TOO_LARGE',
    );
    assert.equal(await push(client, subscribed, gauge), 'THROTTLING_QUOTA_EXCEEDED');
    await cluster.sleep(INTERVAL_MS);
    assert.equal(await push(client, subscribed, gauge, { bytes: Buffer.from('nonsense') }), 'INVALID_RECORD');
    assert.deepEqual(cluster.running.clientMetrics.read(cluster.now()), []);
    assert.equal(await push(client, subscribed, gauge, { terminating: true }), 'NONE');
    assert.equal(cluster.running.clientMetrics.read(cluster.now()).length, 1);
    await cluster.sleep(INTERVAL_MS);
    assert.equal(await push(client, subscribed, gauge, { terminating: true }), 'INVALID_REQUEST');
  }));

test('a repeated GetTelemetrySubscriptions is throttled, except on a new connection', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await subscribe(client, 's', { metrics: '*' });
    const { clientInstanceId } = await getSubscriptions(client);
    const again = await getSubscriptions(client, clientInstanceId);
    assert.equal(errorName(again.errorCode), 'THROTTLING_QUOTA_EXCEEDED');
    client.disconnect();
    await cluster.sleep(100);
    assert.equal(
      (await getSubscriptions(await cluster.connect(), clientInstanceId)).errorCode,
      ErrorCode.NONE,
    );
  }));

test('subscriptions can be listed and described, survive a power failure, and vanish with their last config', () =>
  simulate({}, async (cluster) => {
    await subscribe(await cluster.connect(), 'a', { 'interval.ms': '200' });
    await subscribe(await cluster.connect(), 'b', { metrics: '*' });
    cluster.powerCut();
    await cluster.start();
    const client = await cluster.connect();
    const listed = async (version: number) =>
      (
        await sendRequest(client, listConfigResourcesRequest, listConfigResourcesResponse, {}, version)
      ).configResources.filter(
        ({ resourceType }) => version === 0 || resourceType === ConfigResourceType.CLIENT_METRICS,
      );
    for (const version of [0, 1])
      assert.deepEqual(
        (await listed(version)).map(({ resourceName }) => resourceName),
        ['a', 'b'],
      );
    assert.deepEqual(await getConfig(client, subscription('a'), 'interval.ms'), ['200', 7]);
    assert.deepEqual(await getConfig(client, subscription('b'), 'interval.ms'), ['300000', 5]);
    assert.equal(await setConfig(client, subscription('a'), 'interval.ms', null), ErrorCode.NONE);
    assert.deepEqual(
      (await listed(1)).map(({ resourceName }) => resourceName),
      ['b'],
    );
  }));
