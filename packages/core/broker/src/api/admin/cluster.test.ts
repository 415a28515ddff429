// Tests cluster-wide administration: features, broker registration, the metadata quorum and the log level.
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import {
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import { findCoordinator } from '../../../test-support/requests/groups.ts';
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { describeQuorumRequest, describeQuorumResponse } from '@moldau/protocol/messages/describe-quorum';
import {
  unregisterBrokerRequest,
  unregisterBrokerResponse,
} from '@moldau/protocol/messages/unregister-broker';
import { updateFeaturesRequest, updateFeaturesResponse } from '@moldau/protocol/messages/update-features';
import { ConfigResourceType } from '../../config/config-resource.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { createTopic } from '../../../test-support/requests/topics.ts';
import { getConfig, setConfig } from '../../../test-support/requests/configs.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const UPGRADE = 1;
const SAFE_DOWNGRADE = 2;

const versions = (client: SimulatedClient, version?: number) =>
  sendRequest(
    client,
    apiVersionsRequest,
    apiVersionsResponse,
    { clientSoftwareName: 'test', clientSoftwareVersion: '1' },
    version,
  );

async function finalized(client: SimulatedClient) {
  const { finalizedFeatures, finalizedFeaturesEpoch } = await versions(client);
  const levels = finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel] as const);
  return { levels: new Map(levels), epoch: finalizedFeaturesEpoch };
}

test('a feature level change is visible immediately and survives a power failure', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    const start = await finalized(client);
    assert.deepEqual(
      start.levels,
      new Map([
        ['metadata.version', 33],
        ['transaction.version', 2],
        ['group.version', 1],
        ['share.version', 2],
        ['streams.version', 1],
        ['eligible.leader.replicas.version', 1],
      ]),
    );
    const lowered = await sendRequest(client, updateFeaturesRequest, updateFeaturesResponse, {
      timeoutMs: 100,
      featureUpdates: [{ feature: 'transaction.version', maxVersionLevel: 1, upgradeType: SAFE_DOWNGRADE }],
    });
    assert.equal(lowered.errorCode, ErrorCode.NONE);
    const after = await finalized(client);
    assert.equal(after.levels.get('transaction.version'), 1);
    assert.ok(after.epoch > start.epoch);
    cluster.powerCut();
    await cluster.start();
    client = await cluster.connect();
    const restarted = await finalized(client);
    assert.equal(restarted.levels.get('transaction.version'), 1);
    assert.ok(restarted.epoch >= after.epoch);
  }));

test('raising group.version and share.version enables the consumer and share protocols', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const set = async (maxVersionLevel: number, upgradeType: number): Promise<void> => {
      const featureUpdates = ['group.version', 'share.version'].map((feature) => ({
        feature,
        maxVersionLevel,
        upgradeType,
      }));
      const fields = { timeoutMs: 100, featureUpdates };
      const { errorCode } = await sendRequest(client, updateFeaturesRequest, updateFeaturesResponse, fields);
      assert.equal(errorCode, ErrorCode.NONE);
    };
    /** Heartbeats from an unknown member. The error shows whether the protocol is enabled. */
    const sendHeartbeats = async (): Promise<string[]> => {
      const fields = { groupId: 'g', memberId: 'm', memberEpoch: 1 };
      const consumer = sendRequest(
        client,
        consumerGroupHeartbeatRequest,
        consumerGroupHeartbeatResponse,
        fields,
      );
      const share = sendRequest(client, shareGroupHeartbeatRequest, shareGroupHeartbeatResponse, fields);
      return (await Promise.all([consumer, share])).map(({ errorCode }) => errorName(errorCode));
    };
    await findCoordinator(client, 'g');
    await set(0, SAFE_DOWNGRADE);
    assert.deepEqual(await sendHeartbeats(), ['UNSUPPORTED_VERSION', 'UNSUPPORTED_VERSION']);
    await set(1, UPGRADE);
    assert.deepEqual(await sendHeartbeats(), ['GROUP_ID_NOT_FOUND', 'GROUP_ID_NOT_FOUND']);
  }));

test('features with minimum level 0 are hidden from ApiVersions v3 and older', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const supported = async (version: number) =>
      (await versions(client, version)).supportedFeatures.map(({ name }) => name);
    assert.deepEqual(await supported(4), [
      'metadata.version',
      'transaction.version',
      'group.version',
      'share.version',
      'streams.version',
      'eligible.leader.replicas.version',
      'kraft.version',
    ]);
    assert.deepEqual(await supported(3), ['metadata.version']);
  }));

test('UpdateFeatures v0 requires allowDowngrade for a downgrade and returns per-feature results', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const update = (allowDowngrade: boolean) =>
      sendRequest(
        client,
        updateFeaturesRequest,
        updateFeaturesResponse,
        {
          timeoutMs: 100,
          featureUpdates: [{ feature: 'transaction.version', maxVersionLevel: 1, allowDowngrade }],
        },
        0,
      );
    assert.equal(errorName((await update(false)).errorCode), 'INVALID_UPDATE_VERSION');
    const { errorCode, results } = await update(true);
    assert.equal(errorCode, ErrorCode.NONE);
    assert.deepEqual(
      results.map(({ feature, errorCode: code }) => [feature, code]),
      [['transaction.version', ErrorCode.NONE]],
    );
  }));

test('DescribeQuorum reports the first broker as leader, the others as observers, and a new epoch per restart', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const describe = async () => {
      const response = await sendRequest(
        await cluster.connect(2),
        describeQuorumRequest,
        describeQuorumResponse,
        {
          topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
        },
      );
      return { partition: response.topics[0]!.partitions[0]!, nodes: response.nodes };
    };
    const { partition, nodes } = await describe();
    const [first, ...others] = cluster.running.brokers.map(({ id }) => id);
    assert.equal(partition.leaderId, first);
    assert.equal(partition.leaderEpoch, 1);
    assert.deepEqual(
      [partition.currentVoters, partition.observers].map((list) => list.map(({ replicaId }) => replicaId)),
      [[first], others],
    );
    for (const replica of [...partition.currentVoters, ...partition.observers])
      assert.equal(replica.logEndOffset, partition.highWatermark);
    assert.deepEqual(
      nodes.map(({ nodeId, listeners }) => [nodeId, listeners[0]!.port]),
      [[first, cluster.address(0).port]],
    );
    await createTopic(await cluster.connect(), 'topic');
    assert.ok((await describe()).partition.highWatermark > partition.highWatermark);
    cluster.powerCut();
    await cluster.start();
    assert.equal((await describe()).partition.leaderEpoch, 2);
  }));

test('DescribeQuorum fails for all partitions if any other than the metadata partition is requested', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    for (const topics of [
      [{ topicName: 'topic', partitions: [{ partitionIndex: 0 }] }],
      [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }, { partitionIndex: 1 }] }],
    ]) {
      const response = await sendRequest(client, describeQuorumRequest, describeQuorumResponse, { topics });
      for (const { errorCode } of response.topics[0]!.partitions)
        assert.equal(errorName(errorCode), 'UNKNOWN_TOPIC_OR_PARTITION');
    }
  }));

test('UnregisterBroker rejects running and unknown brokers', () =>
  simulate({ brokers: 2 }, async (cluster) => {
    const client = await cluster.connect();
    const unregister = async (brokerId: number) =>
      errorName(
        (await sendRequest(client, unregisterBrokerRequest, unregisterBrokerResponse, { brokerId }))
          .errorCode,
      );
    for (const { id } of cluster.running.brokers) assert.equal(await unregister(id), 'INVALID_REQUEST');
    assert.equal(await unregister(99), 'BROKER_ID_NOT_REGISTERED');
  }));

test('the log level can be read and changed at runtime', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const logger = {
      resourceType: ConfigResourceType.BROKER_LOGGER,
      resourceName: String(cluster.running.brokers[0]!.id),
    };
    assert.deepEqual(await getConfig(client, logger, 'root'), ['WARN', 6]);
    assert.equal(await setConfig(client, logger, 'root', 'ERROR'), ErrorCode.NONE);
    assert.deepEqual(await getConfig(client, logger, 'root'), ['ERROR', 6]);
    assert.equal(errorName(await setConfig(client, logger, 'root', null)), 'INVALID_REQUEST');
  }));
