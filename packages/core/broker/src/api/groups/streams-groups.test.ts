// Tests streams groups through the wire protocol, especially the creation of internal topics.
import assert from 'node:assert/strict';
import test from 'node:test';
import { errorName } from '@moldau/protocol';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/messages/create-acls';
import {
  newStreamsGroupHeartbeatRequest,
  newSubtopology,
  newTopicInfo,
  newTopology,
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { createTopic } from '../../../test-support/requests/topics.ts';
import { findCoordinator } from '../../../test-support/requests/groups.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const GROUP = 'program';
const CHANGELOG = 'program-counts-changelog';
const CONFIG = ['group.streams.initial.rebalance.delay.ms=0', 'group.streams.assignment.interval.ms=0'];

/** Returns `epoch N: TASKS; STATUS`, or the error name. */
async function sendHeartbeat(
  client: SimulatedClient,
  memberEpoch: number,
  config = { key: 'cleanup.policy', value: 'compact' },
): Promise<string> {
  const joining: Partial<StreamsGroupHeartbeatRequest> = {
    rebalanceTimeoutMs: 1000,
    processId: 'p',
    topology: newTopology({
      subtopologies: [
        newSubtopology({
          subtopologyId: '0',
          sourceTopics: ['lines'],
          stateChangelogTopics: [newTopicInfo({ name: CHANGELOG, topicConfigs: [config] })],
        }),
      ],
    }),
    activeTasks: [],
    standbyTasks: [],
    warmupTasks: [],
  };
  const request = newStreamsGroupHeartbeatRequest({
    groupId: GROUP,
    memberId: 'a',
    memberEpoch,
    ...(memberEpoch === 0 ? joining : {}),
  });
  const response = await client.request(streamsGroupHeartbeatRequest, streamsGroupHeartbeatResponse, request);
  if (response.errorCode !== 0) return errorName(response.errorCode);
  const tasks = response.activeTasks?.flatMap(({ partitions }) => partitions).join(' ');
  const details = response.status?.map(({ statusDetail }) => statusDetail) ?? [];
  return [`epoch ${response.memberEpoch}${tasks === undefined ? '' : `: ${tasks}`}`, ...details].join('; ');
}

const currentImage = (cluster: SimulatedCluster) => cluster.running.brokers[0]!.context.metadata.image;

test('creates the internal topics, then assigns tasks, and keeps them after a crash', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'lines', 2);
    await findCoordinator(client, GROUP);
    assert.equal(await sendHeartbeat(client, 0), `epoch 2: ; Internal topics are missing: ${CHANGELOG}`);
    const { topics, topicConfigs } = currentImage(cluster);
    assert.equal(topics.get(CHANGELOG)?.partitions.length, 2);
    assert.equal(topicConfigs.get(CHANGELOG)?.get('cleanup.policy'), 'compact');
    assert.equal(await sendHeartbeat(client, 2), 'epoch 3: 0 1');
    cluster.processCrash();
    await cluster.start();
    client = await cluster.connect();
    assert.equal(await sendHeartbeat(client, 3), 'epoch 3');
  }));

test('a version 1 heartbeat returns the group configs and reports missing client tags', () =>
  simulate(
    {
      config: [
        ...CONFIG,
        'group.streams.rack.aware.assignment.tags=zone,rack',
        'group.streams.acceptable.recovery.lag=7',
        'group.streams.task.offset.interval.ms=20000',
      ],
    },
    async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 'lines');
      await findCoordinator(client, GROUP);
      await sendHeartbeat(client, 0);
      const send = (version: number, memberEpoch: number) => {
        const fields = {
          groupId: GROUP,
          memberId: 'a',
          memberEpoch,
          clientTags: [{ key: 'zone', value: 'a' }],
        };
        return sendRequest(
          client,
          streamsGroupHeartbeatRequest,
          streamsGroupHeartbeatResponse,
          fields,
          version,
        );
      };
      assert.deepEqual((await send(0, 2)).status, []);
      const { status, acceptableRecoveryLag, taskOffsetIntervalMs, memberEpoch } = await send(1, 3);
      assert.deepEqual([memberEpoch, acceptableRecoveryLag, taskOffsetIntervalMs], [3, 7, 20_000]);
      assert.equal(status?.[0]?.statusCode, 6);
      assert.match(status[0].statusDetail, /assignment: \[rack\]/);
    },
  ));

test('reports an internal topic that cannot be created in the status', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'lines');
    await findCoordinator(client, GROUP);
    assert.match(
      await sendHeartbeat(client, 0, { key: 'cleanup.policy', value: 'nonsense' }),
      /missing: program-counts-changelog; Creation failed: program-counts-changelog \(.*nonsense.*\)\.$/,
    );
    assert.equal(currentImage(cluster).topics.get(CHANGELOG), undefined);
  }));

test('requires CREATE on internal topics and DESCRIBE on all topics', () =>
  simulate(
    {
      config: [
        ...CONFIG,
        'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'allow.everyone.if.no.acl.found=true',
      ],
    },
    async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 'lines');
      await findCoordinator(client, GROUP);
      const createAcl = async (
        operation: number,
        resourceType: number,
        resourceName: string,
        permissionType: number = PermissionType.DENY,
      ): Promise<void> => {
        const creation = {
          resourceType,
          resourceName,
          resourcePatternType: PatternType.LITERAL,
          principal: 'User:ANONYMOUS',
          host: '*',
          operation,
          permissionType,
        };
        await sendRequest(client, createAclsRequest, createAclsResponse, { creations: [creation] });
      };
      await createAcl(AclOperation.ALTER, ResourceType.CLUSTER, 'kafka-cluster', PermissionType.ALLOW);
      await createAcl(AclOperation.CREATE, ResourceType.CLUSTER, 'kafka-cluster');
      await createAcl(AclOperation.CREATE, ResourceType.TOPIC, CHANGELOG);
      await createAcl(AclOperation.DESCRIBE, ResourceType.TOPIC, CHANGELOG, PermissionType.ALLOW);
      assert.match(
        await sendHeartbeat(client, 0),
        /; Unauthorized to CREATE on topics program-counts-changelog\.$/,
      );
      assert.equal(currentImage(cluster).topics.get(CHANGELOG), undefined);
      await createAcl(AclOperation.DESCRIBE, ResourceType.TOPIC, 'lines');
      assert.equal(await sendHeartbeat(client, 0), 'TOPIC_AUTHORIZATION_FAILED');
    },
  ));
