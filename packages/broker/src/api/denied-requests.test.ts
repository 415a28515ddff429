// Tests that a denied request has no side effects.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { metadataRequest, metadataResponse } from '@moldau/protocol/messages/metadata';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/messages/create-acls';
import { AclOperation } from '@moldau/protocol/acls';
import { testAcl } from '@moldau/protocol/test-support';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { createTopic, deleteTopic } from '../../test-support/requests/topics.ts';
import { authenticate, handshake } from '../../test-support/requests/sasl.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

const config = [
  'listeners=PLAINTEXT://broker:9092,IN://broker:9093',
  'listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN',
  'listener.name.in.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
];

async function connectAsAlice(cluster: SimulatedCluster): Promise<SimulatedClient> {
  const client = await cluster.connect(1);
  await handshake(client, 'PLAIN');
  await authenticate(client, '\0alice\0secret');
  return client;
}

const topicNames = (cluster: SimulatedCluster): string[] => [
  ...cluster.running.brokers[0]!.context.metadata.image.topics.keys(),
];

test('a denied Metadata request does not auto-create the topic in any version', () =>
  simulate({ config }, async (cluster) => {
    const alice = await connectAsAlice(cluster);
    for (let version = 0; version <= metadataRequest.highestVersion; version++) {
      const { topics } = await sendRequest(
        alice,
        metadataRequest,
        metadataResponse,
        { topics: [{ name: 'mine' }] },
        version,
      );
      assert.equal(topics[0]?.errorCode, ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    }
    await cluster.sleep(500);
    assert.deepEqual(topicNames(cluster), []);
  }));

test('a client with only DESCRIBE cannot delete a topic that is being created concurrently', () =>
  simulate({ config }, async (cluster) => {
    const [admin, alice] = [await cluster.connect(), await connectAsAlice(cluster)];
    const { patternType: resourcePatternType, ...acl } = testAcl({ operation: AclOperation.DESCRIBE });
    await sendRequest(admin, createAclsRequest, createAclsResponse, {
      creations: [{ ...acl, resourcePatternType }],
    });
    for (let round = 0; round < 20; round++) {
      await Promise.all([createTopic(admin, 'orders'), deleteTopic(alice, 'orders')]);
      assert.deepEqual(topicNames(cluster), ['orders']);
      await deleteTopic(admin, 'orders');
    }
  }));
