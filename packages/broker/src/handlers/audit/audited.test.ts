// Tests that changes and denials are audited exactly once, and that reads are not.
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from '@moldau/protocol/generated/alter-user-scram-credentials.ts';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/generated/create-acls.ts';
import { createTopicsRequest, createTopicsResponse } from '@moldau/protocol/generated/create-topics.ts';
import { deleteTopicsRequest, deleteTopicsResponse } from '@moldau/protocol/generated/delete-topics.ts';
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '@moldau/protocol/generated/incremental-alter-configs.ts';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/generated/list-groups.ts';
import { metadataRequest, metadataResponse } from '@moldau/protocol/generated/metadata.ts';
import type { Broker } from '../../broker.ts';
import { AclOperation, PatternType, PermissionType, ResourceType } from '../../image/acl-binding.ts';
import { ask } from '../../testing/ask.ts';
import { createTopic } from '../../testing/calls.ts';
import { commitOffset, findCoordinator, joinAlone } from '../../testing/group-calls.ts';
import { simulate } from '../../testing/simulated-cluster.ts';

const SETTINGS = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
];

/** Captures the broker's audit calls from now on. */
function listened({ services: { audit } }: Broker): string[] {
  const heard: string[] = [];
  for (const method of ['done', 'doneOften'] as const)
    mock.method(audit, method, (_: unknown, action: string, what: readonly string[]) => {
      heard.push(...what.map((name) => `${action} ${name}`));
    });
  mock.method(audit, 'refused', (_: unknown, operation: string, what: string) => {
    heard.push(`denied ${operation} ${what}`);
  });
  return heard;
}

test('audits successful changes and denials', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    const client = await cluster.connect();
    const heard = listened(cluster.running.brokers[0]!);
    const topics = ['a', 'b'].map((name) => ({ name, numPartitions: 1, replicationFactor: 1 }));
    await ask(client, createTopicsRequest, createTopicsResponse, { topics, validateOnly: true });
    await ask(client, createTopicsRequest, createTopicsResponse, { topics });
    await ask(client, createTopicsRequest, createTopicsResponse, { topics });
    await ask(client, incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, {
      resources: [
        { resourceType: 2, resourceName: 'a', configs: [{ name: 'retention.ms', value: '12345' }] },
      ],
    });
    await ask(client, alterUserScramCredentialsRequest, alterUserScramCredentialsResponse, {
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
    const rule = { resourceType: ResourceType.TOPIC, resourcePatternType: PatternType.LITERAL, host: '*' };
    const denied = { ...rule, principal: 'User:*', permissionType: PermissionType.DENY };
    const ofCluster = {
      ...denied,
      resourceType: ResourceType.CLUSTER,
      resourceName: 'kafka-cluster',
      permissionType: PermissionType.ALLOW,
      operation: AclOperation.ALTER,
    };
    await ask(client, createAclsRequest, createAclsResponse, {
      creations: [{ ...denied, resourceName: 'a', operation: AclOperation.ALL }, ofCluster],
    });
    assert.deepEqual(heard.splice(0), [
      'topic.create a',
      'topic.create b',
      'config.alter topic a: retention.ms',
      'user.set al',
      'acl.add User:* deny all topic a from *',
      'acl.add User:* allow alter cluster kafka-cluster from *',
    ]);
    await ask(client, deleteTopicsRequest, deleteTopicsResponse, { topics: [{ name: 'a' }, { name: 'b' }] });
    assert.deepEqual(heard.splice(0), ['denied delete topic a', 'topic.delete b']);
    await ask(client, metadataRequest, metadataResponse, {
      topics: null,
      includeTopicAuthorizedOperations: true,
    });
    await ask(client, listGroupsRequest, listGroupsResponse, {});
    assert.deepEqual(heard, [], 'resources that are filtered from a list are not audited as denials');
  }));

test('audits offset commits only from outside the group', () =>
  simulate({ settings: SETTINGS }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'a');
    await findCoordinator(client, 'g');
    const heard = listened(cluster.running.brokers[0]!);
    const outside = { groupId: 'g', memberId: '', generationId: -1 };
    await commitOffset(client, outside, 'a', 0, 5);
    assert.deepEqual(heard.splice(0), ['group.set-offsets g: a']);
    await commitOffset(client, await joinAlone(client, 'g'), 'a', 0, 6);
    assert.deepEqual(heard, []);
  }));
