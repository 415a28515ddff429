// Tests ACL enforcement through the wire protocol, API by API.
import assert from 'node:assert/strict';
import test from 'node:test';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/messages/create-acls';
import { createTopicsRequest, createTopicsResponse } from '@moldau/protocol/messages/create-topics';
import { deleteTopicsRequest, deleteTopicsResponse } from '@moldau/protocol/messages/delete-topics';
import { describeClusterRequest, describeClusterResponse } from '@moldau/protocol/messages/describe-cluster';
import { describeConfigsRequest, describeConfigsResponse } from '@moldau/protocol/messages/describe-configs';
import { endTxnRequest, endTxnResponse } from '@moldau/protocol/messages/end-txn';
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import { fetchRequest, fetchResponse } from '@moldau/protocol/messages/fetch';
import { findCoordinatorRequest, findCoordinatorResponse } from '@moldau/protocol/messages/find-coordinator';
import { initProducerIdRequest, initProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import { joinGroupRequest, joinGroupResponse } from '@moldau/protocol/messages/join-group';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/messages/list-groups';
import {
  metadataRequest,
  metadataResponse,
  type MetadataRequestTopic,
} from '@moldau/protocol/messages/metadata';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { sendRequest, type Fields } from '../../test-support/requests/send-request.ts';
import { testBatch } from '../../test-support/batches.ts';
import { createTopic, PRODUCE_BY_NAME, buildProduceRequest } from '../../test-support/requests/topics.ts';
import {
  addPartitions,
  endTransaction,
  initProducerWithRetry,
  connectToTxnCoordinator,
  transactionState,
} from '../../test-support/requests/transactions.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

const CONFIG = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
];

/** Creates an ACL. By default it is an ALLOW for the anonymous test clients. */
async function createAcl(
  client: SimulatedClient,
  resourceType: number,
  resourceName: string,
  operation: number,
  permissionType: number = PermissionType.ALLOW,
  principal = 'User:ANONYMOUS',
): Promise<void> {
  const response = await sendRequest(client, createAclsRequest, createAclsResponse, {
    creations: [
      {
        resourceType,
        resourceName,
        resourcePatternType: PatternType.LITERAL,
        principal,
        host: '*',
        operation,
        permissionType,
      },
    ],
  });
  assert.equal(response.results[0]?.errorCode, ErrorCode.NONE);
}

const deny = (client: SimulatedClient, type: number, name: string, operation: number): Promise<void> =>
  createAcl(client, type, name, operation, PermissionType.DENY);

const withAuthorizer = (
  body: (client: SimulatedClient, cluster: SimulatedCluster) => Promise<void>,
  brokers = 1,
): Promise<void> =>
  simulate({ config: CONFIG, brokers }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'open');
    await createTopic(client, 'closed');
    await body(client, cluster);
  });

const { TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID } = ResourceType;

async function produceError(client: SimulatedClient, topic: string): Promise<number | undefined> {
  const request = buildProduceRequest(topic, 0, testBatch(['value']));
  const response = await client.request(produceRequest, produceResponse, request, PRODUCE_BY_NAME);
  return response.responses[0]?.partitionResponses[0]?.errorCode;
}

test('ignores the transactional id of a produce request without transactional batches', () =>
  withAuthorizer(async (client) => {
    await deny(client, TRANSACTIONAL_ID, '*', AclOperation.ALL);
    const request = { ...buildProduceRequest('open', 0, testBatch(['value'])), transactionalId: '' };
    const { responses } = await client.request(produceRequest, produceResponse, request, PRODUCE_BY_NAME);
    assert.equal(responses[0]?.partitionResponses[0]?.errorCode, ErrorCode.NONE);
  }));

test('Produce and Fetch fail for a denied topic and succeed for others', () =>
  withAuthorizer(async (client, cluster) => {
    assert.equal(await produceError(client, 'closed'), ErrorCode.NONE);
    await deny(client, TOPIC, 'closed', AclOperation.WRITE);
    assert.equal(await produceError(client, 'closed'), ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    assert.equal(await produceError(client, 'open'), ErrorCode.NONE);
    await createAcl(client, TOPIC, 'closed', AclOperation.READ);
    const topicId = (name: string) =>
      uuidFromString(cluster.running.brokers[0]?.context.metadata.image.topics.get(name)?.id ?? '');
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 10_000 }];
    const session = {
      maxBytes: 100_000,
      maxWaitMs: 0,
      sessionEpoch: 0,
      topics: ['open', 'closed'].map((name) => ({ topicId: topicId(name), partitions })),
    };
    const first = await sendRequest(client, fetchRequest, fetchResponse, session);
    assert.notEqual(first.sessionId, 0);
    assert.deepEqual(
      first.responses.map((topic) => topic.partitions[0]?.errorCode),
      [ErrorCode.NONE, ErrorCode.NONE],
    );
    await deny(client, TOPIC, 'closed', AclOperation.READ);
    const { sessionId } = first;
    const next = await sendRequest(client, fetchRequest, fetchResponse, {
      ...session,
      topics: [],
      sessionId,
      sessionEpoch: 1,
    });
    assert.ok(
      next.responses.some((topic) => topic.partitions[0]?.errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED),
      'a new ACL applies to an existing fetch session',
    );
  }));

test('Metadata denies named topics, omits them from the full list, and reports only allowed operations', () =>
  withAuthorizer(async (client, cluster) => {
    await createAcl(client, TOPIC, 'closed', AclOperation.ALL, PermissionType.ALLOW, 'User:other');
    await createAcl(client, TOPIC, 'open', AclOperation.READ);
    const describe = (topics: Fields<MetadataRequestTopic>[]) =>
      sendRequest(client, metadataRequest, metadataResponse, {
        topics,
        includeTopicAuthorizedOperations: true,
      });
    const named = await describe([{ name: 'open' }, { name: 'closed' }]);
    assert.deepEqual(
      named.topics.map(({ name, errorCode }) => [name, errorCode]),
      [
        ['open', ErrorCode.NONE],
        ['closed', ErrorCode.TOPIC_AUTHORIZATION_FAILED],
      ],
    );
    assert.equal(named.topics[0]?.topicAuthorizedOperations, (1 << 3) | (1 << 8), 'READ, and so DESCRIBE');
    const all = await sendRequest(client, metadataRequest, metadataResponse, {
      topics: null,
    });
    assert.deepEqual(
      all.topics.map(({ name }) => name),
      ['open'],
    );
    const id = cluster.running.brokers[0]?.context.metadata.image.topics.get('closed')?.id ?? '';
    const openId = cluster.running.brokers[0]?.context.metadata.image.topics.get('open')?.id ?? '';
    for (const name of [null, '', 'open']) {
      const byId = await describe([
        { name, topicId: uuidFromString(id) },
        { name, topicId: uuidFromString(openId) },
      ]);
      assert.deepEqual(
        byId.topics.map((topic) => [topic.name, topic.errorCode]),
        [
          ['open', ErrorCode.NONE],
          [null, ErrorCode.TOPIC_AUTHORIZATION_FAILED],
        ],
        'the ACL check uses the id, and a denial does not reveal the name',
      );
    }
    const old = await sendRequest(
      client,
      metadataRequest,
      metadataResponse,
      { topics: [{ name: 'closed' }] },
      0,
    );
    assert.deepEqual(
      old.topics.map(({ name, errorCode }) => [name, errorCode]),
      [['closed', ErrorCode.TOPIC_AUTHORIZATION_FAILED]],
    );
  }));

test('creating and deleting topics requires the matching ACLs', () =>
  withAuthorizer(async (client) => {
    await createAcl(client, CLUSTER, 'kafka-cluster', AclOperation.ALTER);
    await createAcl(client, TOPIC, 'mine', AclOperation.CREATE);
    await createAcl(client, TOPIC, '*', AclOperation.DESCRIBE);
    const topics = ['mine', 'theirs'].map((name) => ({ name, numPartitions: 1, replicationFactor: 1 }));
    const created = await sendRequest(client, createTopicsRequest, createTopicsResponse, { topics });
    assert.deepEqual(
      created.topics.map(({ name, errorCode, topicConfigErrorCode }) => [
        name,
        errorCode,
        topicConfigErrorCode,
      ]),
      [
        ['mine', ErrorCode.NONE, ErrorCode.TOPIC_AUTHORIZATION_FAILED],
        ['theirs', ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.NONE],
      ],
    );
    const deleted = await sendRequest(client, deleteTopicsRequest, deleteTopicsResponse, {
      topics: [{ name: 'mine' }],
    });
    assert.equal(deleted.responses[0]?.errorCode, ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  }));

test('group membership, offsets and listing require group and topic ACLs', () =>
  withAuthorizer(async (client) => {
    const commit = (groupId: string) =>
      sendRequest(
        client,
        offsetCommitRequest,
        offsetCommitResponse,
        {
          groupId,
          generationIdOrMemberEpoch: -1,
          topics: [
            { name: 'open', partitions: [{ partitionIndex: 0, committedOffset: 1 }] },
            { name: 'closed', partitions: [{ partitionIndex: 0, committedOffset: 1 }] },
          ],
        },
        9,
      );
    const errors = async (groupId: string) =>
      (await commit(groupId)).topics.map(({ name, partitions }) => [name, partitions[0]?.errorCode]);
    await sendRequest(client, findCoordinatorRequest, findCoordinatorResponse, {
      coordinatorKeys: ['g', 'h'],
    });
    await deny(client, TOPIC, 'closed', AclOperation.READ);
    assert.deepEqual(await errors('g'), [
      ['open', ErrorCode.NONE],
      ['closed', ErrorCode.TOPIC_AUTHORIZATION_FAILED],
    ]);
    await commit('h');
    await deny(client, GROUP, 'g', AclOperation.ALL);
    assert.deepEqual(await errors('g'), [
      ['open', ErrorCode.GROUP_AUTHORIZATION_FAILED],
      ['closed', ErrorCode.GROUP_AUTHORIZATION_FAILED],
    ]);
    const joined = await sendRequest(client, joinGroupRequest, joinGroupResponse, {
      groupId: 'g',
      sessionTimeoutMs: 10_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range' }],
    });
    assert.equal(joined.errorCode, ErrorCode.GROUP_AUTHORIZATION_FAILED);
    const fetched = await sendRequest(
      client,
      offsetFetchRequest,
      offsetFetchResponse,
      {
        groups: [
          { groupId: 'g', topics: [] },
          { groupId: 'h', topics: [{ name: 'open', partitionIndexes: [0] }] },
        ],
      },
      9,
    );
    assert.deepEqual(
      fetched.groups.map(({ groupId, errorCode }) => [groupId, errorCode]),
      [
        ['h', ErrorCode.NONE],
        ['g', ErrorCode.GROUP_AUTHORIZATION_FAILED],
      ],
    );
    const found = await sendRequest(client, findCoordinatorRequest, findCoordinatorResponse, {
      coordinatorKeys: ['g'],
    });
    assert.equal(found.coordinators[0]?.errorCode, ErrorCode.GROUP_AUTHORIZATION_FAILED);
    await createAcl(client, CLUSTER, 'kafka-cluster', AclOperation.CREATE);
    const listed = await sendRequest(client, listGroupsRequest, listGroupsResponse, {});
    assert.deepEqual(
      listed.groups.map(({ groupId }) => groupId),
      ['h'],
    );
  }));

test('transactional and idempotent producers require their ACLs', () =>
  withAuthorizer(async (client) => {
    const init = (transactionalId: string | null) =>
      sendRequest(client, initProducerIdRequest, initProducerIdResponse, {
        transactionalId,
        transactionTimeoutMs: 10_000,
      });
    await sendRequest(client, findCoordinatorRequest, findCoordinatorResponse, {
      keyType: 1,
      coordinatorKeys: ['t'],
    });
    assert.equal((await init('t')).errorCode, ErrorCode.NONE);
    await deny(client, TRANSACTIONAL_ID, 't', AclOperation.WRITE);
    assert.equal((await init('t')).errorCode, ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    const ended = await sendRequest(client, endTxnRequest, endTxnResponse, { transactionalId: 't' });
    assert.equal(ended.errorCode, ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert.equal((await init(null)).errorCode, ErrorCode.NONE);
    await deny(client, TOPIC, '*', AclOperation.WRITE);
    await deny(client, CLUSTER, 'kafka-cluster', AclOperation.IDEMPOTENT_WRITE);
    assert.equal((await init(null)).errorCode, ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
  }));

test('DescribeConfigs checks each resource, and DescribeCluster reports only allowed operations', () =>
  withAuthorizer(async (client) => {
    await createAcl(client, CLUSTER, 'kafka-cluster', AclOperation.ALTER);
    await deny(client, TOPIC, 'closed', AclOperation.DESCRIBE_CONFIGS);
    await deny(client, CLUSTER, 'kafka-cluster', AclOperation.DESCRIBE_CONFIGS);
    const described = await sendRequest(client, describeConfigsRequest, describeConfigsResponse, {
      resources: [
        { resourceType: 2, resourceName: 'open' },
        { resourceType: 2, resourceName: 'closed' },
        { resourceType: 4, resourceName: '0' },
      ],
    });
    assert.deepEqual(
      described.results.map(({ errorCode }) => errorCode),
      [ErrorCode.NONE, ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED],
    );
    const cluster = await sendRequest(client, describeClusterRequest, describeClusterResponse, {
      endpointType: 1,
      includeClusterAuthorizedOperations: true,
    });
    assert.equal(
      cluster.clusterAuthorizedOperations,
      (1 << AclOperation.ALTER) | (1 << AclOperation.DESCRIBE),
    );
  }));

test('inter-broker transaction markers are not subject to client ACLs', () =>
  withAuthorizer(async (client, cluster) => {
    await deny(client, CLUSTER, 'kafka-cluster', AclOperation.ALL);
    await createTopic(client, 'spread', 6);
    const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
    const producer = await initProducerWithRetry(cluster, coordinator, 'x');
    assert.equal(await addPartitions(coordinator, producer, 'spread', [0, 1, 2, 3, 4, 5]), 'NONE');
    assert.equal((await endTransaction(coordinator, producer, true)).error, 'NONE');
    await cluster.sleep(1_000);
    assert.equal(await transactionState(coordinator, 'x'), 'CompleteCommit', 'on all three brokers');
  }, 3));
