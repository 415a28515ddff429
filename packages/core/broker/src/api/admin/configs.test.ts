import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { alterConfigsRequest, alterConfigsResponse } from '@moldau/protocol/messages/alter-configs';
import { describeConfigsRequest, describeConfigsResponse } from '@moldau/protocol/messages/describe-configs';
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '@moldau/protocol/messages/incremental-alter-configs';
import { ConfigResourceType } from '../../config/config-resource.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, produce } from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const TOPIC = { resourceType: ConfigResourceType.TOPIC, resourceName: 'topic' };
const SET = 0;
const DELETE = 1;
const TOPIC_SOURCE = 1;
const DEFAULT_SOURCE = 5;

async function describe(
  client: SimulatedClient,
  resource: { resourceType: number; resourceName: string },
  name?: string,
) {
  const resources = [{ ...resource, configurationKeys: name === undefined ? null : [name] }];
  return (
    await sendRequest(client, describeConfigsRequest, describeConfigsResponse, {
      resources,
      includeSynonyms: true,
      includeDocumentation: true,
    })
  ).results[0]!;
}

async function getValueAndSource(client: SimulatedClient, name: string): Promise<[string | null, number]> {
  const { configs } = await describe(client, TOPIC, name);
  return [configs[0]!.value, configs[0]!.configSource];
}

async function alter(
  client: SimulatedClient,
  name: string,
  configOperation: number,
  value: string | null,
  validateOnly = false,
  resource = TOPIC,
) {
  const resources = [{ ...resource, configs: [{ name, configOperation, value }] }];
  return (
    await sendRequest(client, incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, {
      resources,
      validateOnly,
    })
  ).responses[0]!;
}

test('a config change takes effect immediately, survives a power failure and can be deleted', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'topic');
    const produceLarge = () => produce(client, 'topic', testBatch(['x'.repeat(500)]));
    assert.equal((await produceLarge()).errorCode, ErrorCode.NONE);
    assert.equal((await alter(client, 'max.message.bytes', SET, '200')).errorCode, ErrorCode.NONE);
    for (let restarts = 0; restarts < 2; restarts++) {
      assert.deepEqual(await getValueAndSource(client, 'max.message.bytes'), ['200', TOPIC_SOURCE]);
      assert.equal((await produceLarge()).errorCode, ErrorCode.MESSAGE_TOO_LARGE);
      cluster.powerCut();
      await cluster.start();
      client = await cluster.connect();
    }
    assert.equal((await alter(client, 'max.message.bytes', DELETE, null)).errorCode, ErrorCode.NONE);
    assert.deepEqual(await getValueAndSource(client, 'max.message.bytes'), ['1048588', DEFAULT_SOURCE]);
    assert.equal((await produceLarge()).errorCode, ErrorCode.NONE);
  }));

test('message.timestamp.type can change while a producer is running', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    assert.equal((await produce(client, 'topic', testBatch(['a']))).logAppendTimeMs, -1);
    await alter(client, 'message.timestamp.type', SET, 'LogAppendTime');
    assert.ok((await produce(client, 'topic', testBatch(['a']))).logAppendTimeMs > 0);
  }));

test('AlterConfigs replaces all configs of the topic', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, { 'retention.ms': '1000' });
    const resources = [{ ...TOPIC, configs: [{ name: 'segment.bytes', value: '2000000' }] }];
    const response = await sendRequest(client, alterConfigsRequest, alterConfigsResponse, { resources });
    assert.equal(response.responses[0]!.errorCode, ErrorCode.NONE);
    assert.deepEqual(await getValueAndSource(client, 'segment.bytes'), ['2000000', TOPIC_SOURCE]);
    assert.equal((await getValueAndSource(client, 'retention.ms'))[1], DEFAULT_SOURCE);
  }));

test('an invalid change is rejected with a message, and validateOnly changes nothing', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    for (const [name, value] of [
      ['no.such', '1'],
      ['retention.ms', 'x'],
      ['cleanup.policy', 'burn'],
    ] as const) {
      const rejected = await alter(client, name, SET, value);
      assert.equal(rejected.errorCode, ErrorCode.INVALID_CONFIG);
      assert.ok(rejected.errorMessage!.includes(name), rejected.errorMessage!);
    }
    const unknown = { ...TOPIC, resourceName: 'none' };
    assert.equal(
      (await alter(client, 'retention.ms', SET, '1', false, unknown)).errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
    assert.equal((await alter(client, 'retention.ms', SET, '1', true)).errorCode, ErrorCode.NONE);
    assert.equal((await getValueAndSource(client, 'retention.ms'))[1], DEFAULT_SOURCE);
    assert.equal((await describe(client, unknown)).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }));

test('DescribeConfigs for a broker includes its advertised listeners', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const resourceName = String(cluster.running.brokers[0]!.id);
    const described = await describe(client, { resourceType: ConfigResourceType.BROKER, resourceName });
    const values = new Map(described.configs.map(({ name, value }) => [name, value]));
    assert.equal(described.errorCode, ErrorCode.NONE);
    assert.equal(values.get('node.id'), resourceName);
    assert.match(values.get('advertised.listeners') ?? '', new RegExp(`:${cluster.address().port}$`));
  }));
