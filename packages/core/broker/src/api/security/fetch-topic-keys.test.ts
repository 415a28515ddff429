import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { fetchTopicKeysRequest, fetchTopicKeysResponse } from '@moldau/protocol/messages/fetch-topic-keys';
import { AUTHORIZER_CONFIG, connectAsAlice } from '../../../test-support/authorized-cluster.ts';
import { createTopic } from '../../../test-support/requests/topics.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const fetchKeys = (client: SimulatedClient, topic: string | null) =>
  sendRequest(client, fetchTopicKeysRequest, fetchTopicKeysResponse, { topic, createIfMissing: true });

test('a client gets only the keys of the topics that it may read, and a reader creates none', () =>
  simulate({ config: AUTHORIZER_CONFIG }, async (cluster) => {
    const admin = await cluster.connect();
    for (const topic of ['own', 'other']) await createTopic(admin, topic);
    const acl = {
      resourceType: ResourceType.TOPIC,
      resourceName: 'own',
      patternType: PatternType.LITERAL,
      principal: 'User:alice',
      host: '*',
      operation: AclOperation.READ,
      permissionType: PermissionType.ALLOW,
    };
    await cluster.running.brokers[0]!.context.metadata.propose(() => ({
      changes: [{ kind: 'acls-changed', added: [acl], removed: [] }],
      response: undefined,
    }));
    const alice = await connectAsAlice(cluster);
    assert.deepEqual((await fetchKeys(alice, 'own')).keys, []);
    const [own, concurrent] = await Promise.all(
      [admin, await cluster.connect()].map((each) => fetchKeys(each, 'own')),
    );
    assert.deepEqual(concurrent, own);
    assert.notDeepEqual((await fetchKeys(admin, 'other')).keys[0]!.secret, own!.keys[0]!.secret);
    assert.deepEqual(await fetchKeys(alice, null), own);
    assert.equal((await fetchKeys(alice, 'other')).errorCode, ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  }));
