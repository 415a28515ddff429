// Tests that changes and denials are audited exactly once, and that reads are not.
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/messages/create-acls';
import { createTopicsRequest, createTopicsResponse } from '@moldau/protocol/messages/create-topics';
import { deleteTopicsRequest, deleteTopicsResponse } from '@moldau/protocol/messages/delete-topics';
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '@moldau/protocol/messages/incremental-alter-configs';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/messages/list-groups';
import { metadataRequest, metadataResponse } from '@moldau/protocol/messages/metadata';
import { updateFeaturesRequest, updateFeaturesResponse } from '@moldau/protocol/messages/update-features';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { ConfigResourceType } from '../config/config-resource.ts';
import type { Broker } from '../process/broker.ts';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import { commitOffset, findCoordinator, joinAsOnlyMember } from '../../test-support/requests/groups.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';
import { incrementalAlterConfigs } from './admin/configs.ts';
import { allApis } from './all-apis.ts';
import type { RequestContext } from './context.ts';

const CONFIG = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
];

/** Captures the broker's audit calls from now on. */
function captureAudit({ context: { audit } }: Broker): string[] {
  const entries: string[] = [];
  for (const method of ['record', 'recordRateLimited'] as const)
    mock.method(audit, method, (_: unknown, action: string, what: readonly string[]) => {
      entries.push(...what.map((name) => `${action} ${name}`));
    });
  mock.method(audit, 'denied', (_: unknown, operation: string, what: string) => {
    entries.push(`denied ${operation} ${what}`);
  });
  return entries;
}

test('audits successful changes and denials', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    const entries = captureAudit(cluster.running.brokers[0]!);
    const topics = ['a', 'b'].map((name) => ({ name, numPartitions: 1, replicationFactor: 1 }));
    await sendRequest(client, createTopicsRequest, createTopicsResponse, { topics, validateOnly: true });
    await sendRequest(client, createTopicsRequest, createTopicsResponse, { topics });
    await sendRequest(client, createTopicsRequest, createTopicsResponse, { topics });
    await sendRequest(client, incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, {
      resources: [
        { resourceType: 2, resourceName: 'a', configs: [{ name: 'retention.ms', value: '12345' }] },
      ],
    });
    await sendRequest(client, alterUserScramCredentialsRequest, alterUserScramCredentialsResponse, {
      upsertions: [
        {
          name: 'al',
          mechanism: 1,
          iterations: 4096,
          salt: Buffer.from('salt'),
          saltedPassword: Buffer.alloc(32),
        },
      ],
    });
    const acl = { resourceType: ResourceType.TOPIC, resourcePatternType: PatternType.LITERAL, host: '*' };
    const denied = { ...acl, principal: 'User:*', permissionType: PermissionType.DENY };
    const clusterAcl = {
      ...denied,
      resourceType: ResourceType.CLUSTER,
      resourceName: 'kafka-cluster',
      permissionType: PermissionType.ALLOW,
      operation: AclOperation.ALTER,
    };
    await sendRequest(client, createAclsRequest, createAclsResponse, {
      creations: [{ ...denied, resourceName: 'a', operation: AclOperation.ALL }, clusterAcl],
    });
    assert.deepEqual(entries.splice(0), [
      'topic.create a',
      'topic.create b',
      'config.alter topic a: retention.ms',
      'user.set al',
      'acl.add User:* deny all topic a from *',
      'acl.add User:* allow alter cluster kafka-cluster from *',
    ]);
    await sendRequest(client, deleteTopicsRequest, deleteTopicsResponse, {
      topics: [{ name: 'a' }, { name: 'b' }],
    });
    assert.deepEqual(entries.splice(0), ['denied delete topic a', 'topic.delete b']);
    await sendRequest(client, metadataRequest, metadataResponse, {
      topics: null,
      includeTopicAuthorizedOperations: true,
    });
    await sendRequest(client, listGroupsRequest, listGroupsResponse, {});
    assert.deepEqual(entries, [], 'resources that are filtered from a list are not audited as denials');
  }));

test('audits offset commits only from outside the group', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'a');
    await findCoordinator(client, 'g');
    const entries = captureAudit(cluster.running.brokers[0]!);
    const outside = { groupId: 'g', memberId: '', generationId: -1 };
    await commitOffset(client, outside, 'a', 0, 5);
    assert.deepEqual(entries.splice(0), ['group.set-offsets g: a']);
    await commitOffset(client, await joinAsOnlyMember(client, 'g'), 'a', 0, 6);
    assert.deepEqual(entries, []);
  }));

test('audits a feature update unless it fails or is only validated', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    const entries = captureAudit(cluster.running.brokers[0]!);
    const update = (feature: string, validateOnly: boolean) =>
      sendRequest(client, updateFeaturesRequest, updateFeaturesResponse, {
        featureUpdates: [{ feature, maxVersionLevel: 1, upgradeType: 1 }],
        validateOnly,
      });
    await update('unknown', false);
    await update('group.version', true);
    await update('group.version', false);
    assert.deepEqual(entries, ['feature.update group.version=1']);
  }));

/** APIs that only read, recognized by their names. */
const READ_ONLY =
  /^(ApiVersions|Metadata|FindCoordinator|OffsetForLeaderEpoch|Read.*|.*(Describe|List|Fetch).*)$/;
const UNAUDITED = [
  // The normal traffic of producers, consumers and brokers.
  /^(Produce|InitProducerId|.*Txn.*|JoinGroup|SyncGroup|LeaveGroup|.*Heartbeat|ShareAcknowledge)$/,
  /^(StreamsGroupTopologyDescriptionUpdate|.*ShareGroupState|.*Telemetry.*)$/,
  // The normal traffic of job queues.
  /^(AcquireSharePermits|UpdateJobs)$/,
  // The connection audits failed authentication.
  /^Sasl/,
  // Every request fails, because Moldau has no controller registrations.
  /^UnregisterController$/,
];

test('every API that changes state is audited or explicitly exempt', () => {
  for (const { request, isAudited = false } of allApis().values()) {
    const name = request.name.replace(/Request$/, '');
    assert.equal(isAudited, ![READ_ONLY, ...UNAUDITED].some((pattern) => pattern.test(name)), name);
  }
});

test('can yield after each resource of a large request, whether it has succeeded or failed', (t) =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    const yieldIfNeeded = t.mock.method(cluster.running.brokers[0]!.context.scheduler, 'yieldIfNeeded');
    const creations = Array.from({ length: 1000 }, (_, index) => ({
      resourceType: ResourceType.TOPIC,
      resourceName: index < 500 ? 'a' : '',
      resourcePatternType: PatternType.LITERAL,
      principal: 'User:al',
      host: '*',
      operation: AclOperation.READ,
      permissionType: PermissionType.ALLOW,
    }));
    await sendRequest(client, createAclsRequest, createAclsResponse, { creations });
    assert(yieldIfNeeded.mock.callCount() >= creations.length);
  }));

test('finds the configs of many resources in linear time, also between failed resources', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const [broker] = cluster.running.brokers;
    const entries = captureAudit(broker!);
    const names = ['consumer.session.timeout.ms', 'unknown', 'share.session.timeout.ms'];
    const ids = Array.from({ length: 600 }, (_, index) => index);
    let reads = 0;
    const resources = [...ids, 0].map((id) => ({
      resourceType: ConfigResourceType.GROUP,
      get resourceName() {
        reads++;
        return `g${id}`;
      },
      configs: [{ name: names[id % 3]!, configOperation: 0, value: '50000' }],
    }));
    const context = { principal: 'al', clientHost: '/127.0.0.1', connection: {} } as RequestContext;
    await incrementalAlterConfigs.handle(broker!.context, context, { resources, validateOnly: false });
    const altered = ids.filter((id) => id > 0 && id % 3 !== 1);
    assert.deepEqual(
      entries,
      altered.map((id) => `config.alter group g${id}: ${names[id % 3]}`),
    );
    assert(reads < 100 * ids.length, `${reads} reads`);
  }));
