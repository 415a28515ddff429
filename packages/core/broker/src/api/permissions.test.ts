// Tests the ACL checks that the comparison with Kafka (test/compatibility/oracle/acls) does not reach: those
// of Moldau's own APIs, and those that apply only to a group with members or to an open share session.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import {
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/describe-share-group-offsets';
import { AUTHORIZER_CONFIG, connectAsAlice } from '../../test-support/authorized-cluster.ts';
import { testBatch } from '../../test-support/batches.ts';
import { findCoordinator } from '../../test-support/requests/groups.ts';
import { sendForErrorCodes, sendRequest } from '../../test-support/requests/send-request.ts';
import { parseAcks, ShareMember } from '../../test-support/requests/share.ts';
import { createTopic, deleteTopic, describeDeleted, produce } from '../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

type Permission = `${keyof typeof AclOperation} ${keyof typeof ResourceType}`;

interface Fixture {
  readonly cluster: SimulatedCluster;
  readonly admin: SimulatedClient;
  readonly alice: SimulatedClient;
  /** Gives alice exactly these permissions, on resources of any name. None implies another. */
  readonly allowOnly: (permissions: readonly Permission[]) => void;
  /** Gives alice all permissions but these. */
  readonly allowAllBut: (...permissions: readonly Permission[]) => void;
}

/** Runs `body` on a broker that has the topic `jobs`. At first, alice may do everything. */
const withAlice = (body: (fixture: Fixture) => Promise<void>): Promise<void> =>
  simulate({ config: AUTHORIZER_CONFIG }, async (cluster) => {
    const [admin, alice] = [await cluster.connect(), await connectAsAlice(cluster)];
    await createTopic(admin, 'jobs');
    await findCoordinator(admin, 'group');
    const setPermissions = (permissions: readonly Permission[], areAllowed: boolean): void => {
      const listed = permissions.map((permission) => {
        const [operation, type] = permission.split(' ') as [
          keyof typeof AclOperation,
          keyof typeof ResourceType,
        ];
        return `${AclOperation[operation]} ${ResourceType[type]}`;
      });
      cluster.running.brokers[0]!.context.access.isAllowed = ({ principal }, operation, type) =>
        principal !== 'alice' || listed.includes(`${operation} ${type}`) === areAllowed;
    };
    setPermissions([], false);
    await body({
      cluster,
      admin,
      alice,
      allowOnly: (permissions) => setPermissions(permissions, true),
      allowAllBut: (...permissions) => setPermissions(permissions, false),
    });
  });

const sendForErrors = async (...args: Parameters<typeof sendForErrorCodes>): Promise<string> =>
  (await sendForErrorCodes(...args))
    .filter((code) => code !== ErrorCode.NONE)
    .map(errorName)
    .join();

const BACKLOG = { groupId: 'group', partitions: [{ topic: 'jobs', partition: 0 }] };

/** An API, a request, and the permissions that it needs. */
const EXTENSIONS: readonly (readonly [string, Record<string, unknown>, ...Permission[]])[] = [
  ['AcquireSharePermits', { groupId: 'group' }, 'CLUSTER_ACTION CLUSTER'],
  ['AlterMirror', { name: 'old', operation: 'promote' }, 'ALTER CLUSTER'],
  ['AlterMirror', { name: 'old', operation: 'fence' }, 'CLUSTER_ACTION CLUSTER'],
  ['AlterMirror', { name: 'old', operation: 'read-files' }, 'CLUSTER_ACTION CLUSTER'],
  ['DescribeActivity', { includeAudit: true }, 'ALTER CLUSTER'],
  ['DescribeActivity', { includeClients: true }, 'DESCRIBE CLUSTER'],
  ['DescribeActivity', { includeProcess: true }, 'DESCRIBE CLUSTER'],
  ['DescribeMirrors', { includeUsers: true }, 'CLUSTER_ACTION CLUSTER'],
  ['DescribeShareBacklog', BACKLOG, 'DESCRIBE GROUP', 'DESCRIBE TOPIC'],
  ['ListTopicReaders', { shards: [0] }, 'CLUSTER_ACTION CLUSTER'],
  ['PurgeShareBacklog', BACKLOG, 'READ GROUP', 'READ TOPIC'],
  ['Takeover', { dryRun: true }, 'ALTER CLUSTER'],
  ['UpdateJobs', { topic: 'jobs', isLookup: true }, 'READ TOPIC'],
  ['UpdateJobs', { topic: 'jobs', isLookup: false }, 'WRITE TOPIC'],
];

test('each listed API of Moldau needs exactly its permissions', () =>
  withAlice(async ({ alice, allowOnly, allowAllBut }) => {
    for (const [api, fields, ...permissions] of EXTENSIONS) {
      const request = `${api} ${JSON.stringify(fields)}`;
      allowOnly(permissions);
      assert.doesNotMatch(await sendForErrors(alice, api, fields), /AUTHORIZATION/, request);
      for (const missing of permissions) {
        allowAllBut(missing);
        const denial = `${missing.split(' ')[1]}_AUTHORIZATION_FAILED`;
        assert.equal(await sendForErrors(alice, api, fields), denial, `${request} without ${missing}`);
      }
    }
  }));

test('a deleted topic is listed only with DESCRIBE, and undeleted only with DELETE, CREATE and READ', () =>
  withAlice(async ({ admin, alice, allowAllBut }) => {
    await deleteTopic(admin, 'jobs');
    const { topicId } = (await describeDeleted(alice)).deleted[0]!;
    const alter = (purge: boolean) =>
      sendForErrors(alice, 'AlterDeletedTopic', { name: 'jobs', topicId, purge });
    allowAllBut('DESCRIBE TOPIC');
    assert.deepEqual((await describeDeleted(alice)).deleted, []);
    allowAllBut('DELETE TOPIC', 'DELETE CLUSTER');
    assert.equal(await alter(true), 'TOPIC_AUTHORIZATION_FAILED');
    assert.equal(await alter(false), 'TOPIC_AUTHORIZATION_FAILED');
    allowAllBut('CREATE TOPIC', 'CREATE CLUSTER');
    assert.equal(await alter(false), 'TOPIC_AUTHORIZATION_FAILED');
    allowAllBut('READ TOPIC');
    assert.equal(await alter(false), 'TOPIC_AUTHORIZATION_FAILED');
    assert.equal(await alter(true), '');
  }));

test('a share session neither acquires nor acknowledges records without READ on the topic', () =>
  withAlice(async ({ admin, alice, allowAllBut }) => {
    const member = await ShareMember.create(alice, 'jobs');
    await member.initializeState();
    await produce(admin, 'jobs', testBatch(['a']));
    assert.equal(await member.fetchSummary(), 'a x1');
    await produce(admin, 'jobs', testBatch(['b']));
    allowAllBut('READ TOPIC');
    assert.equal(await member.fetchSummary(), `error ${ErrorCode.TOPIC_AUTHORIZATION_FAILED}`);
    const { responses } = await member.acknowledge(parseAcks('0 0 1'));
    assert.equal(responses[0]?.partitions[0]?.errorCode, ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  }));

test('a denied purge discards no record', () =>
  withAlice(async ({ admin, alice, allowAllBut }) => {
    const member = await ShareMember.create(admin, 'jobs');
    await member.initializeState();
    await produce(admin, 'jobs', testBatch(['a']));
    allowAllBut('READ TOPIC');
    await sendForErrors(alice, 'PurgeShareBacklog', BACKLOG);
    assert.equal(await member.fetchSummary(), 'a x1');
  }));

const JOIN = { groupId: 'group', memberId: 'AAAAAAAAAAAAAAAAAAAAAQ', subscribedTopicNames: ['jobs'] };
const CONSUMER_JOIN = { ...JOIN, rebalanceTimeoutMs: 10_000, topicPartitions: [] };

for (const [type, join] of [
  ['Consumer', CONSUMER_JOIN],
  ['Share', JOIN],
] as const)
  test(`${type}GroupDescribe needs DESCRIBE on the topics of the members`, () =>
    withAlice(async ({ admin, alice, allowAllBut }) => {
      assert.equal(await sendForErrors(admin, `${type}GroupHeartbeat`, join), '');
      const describe = () => sendForErrors(alice, `${type}GroupDescribe`, { groupIds: ['group'] });
      assert.equal(await describe(), '');
      allowAllBut('DESCRIBE TOPIC');
      assert.equal(await describe(), 'TOPIC_AUTHORIZATION_FAILED');
    }));

test('a pattern subscribes only to topics that the member may describe', () =>
  withAlice(async ({ cluster, admin, alice, allowAllBut }) => {
    const countAssignedTopics = async (client: SimulatedClient, groupId: string) => {
      const send = (fields: object) =>
        sendRequest(client, consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse, {
          ...CONSUMER_JOIN,
          groupId,
          subscribedTopicNames: [],
          subscribedTopicRegex: 'jo.*',
          ...fields,
        });
      const joined = await send({});
      await cluster.sleep(2000);
      const { errorCode, assignment } = await send({ memberEpoch: joined.memberEpoch });
      assert.equal(errorCode, ErrorCode.NONE);
      return assignment?.topicPartitions.length;
    };
    allowAllBut('DESCRIBE TOPIC');
    assert.deepEqual([await countAssignedTopics(admin, 'a'), await countAssignedTopics(alice, 'b')], [1, 0]);
  }));

test("a share group's offsets omit a topic without DESCRIBE, and cannot be deleted without READ", () =>
  withAlice(async ({ admin, alice, allowAllBut }) => {
    const topics = [{ topicName: 'jobs', partitions: [{ partitionIndex: 0, startOffset: 0 }] }];
    assert.equal(await sendForErrors(admin, 'AlterShareGroupOffsets', { groupId: 'group', topics }), '');
    const listTopics = async () => {
      const api = [describeShareGroupOffsetsRequest, describeShareGroupOffsetsResponse] as const;
      const { groups } = await sendRequest(alice, ...api, { groups: [{ groupId: 'group', topics: null }] });
      return groups[0]?.topics.map(({ topicName }) => topicName);
    };
    allowAllBut('READ TOPIC');
    const denial = 'TOPIC_AUTHORIZATION_FAILED';
    assert.equal(await sendForErrors(alice, 'AlterShareGroupOffsets', { groupId: 'group', topics }), denial);
    const deletion = { groupId: 'group', topics: [{ topicName: 'jobs' }] };
    assert.equal(await sendForErrors(alice, 'DeleteShareGroupOffsets', deletion), denial);
    assert.deepEqual(await listTopics(), ['jobs']);
    allowAllBut('DESCRIBE TOPIC');
    assert.deepEqual(await listTopics(), []);
  }));
