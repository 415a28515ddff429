// Creates a topic and waits until it appears in the metadata.
import assert from 'node:assert/strict';
import type { Cluster } from '@moldau/client/test-support/internals';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';

export async function createTopic(cluster: Cluster, name: string, partitions: number): Promise<void> {
  const { message } = await cluster.request(
    'controller',
    { request: createTopicsRequest, response: createTopicsResponse },
    newCreateTopicsRequest({
      topics: [newCreatableTopic({ name, numPartitions: partitions, replicationFactor: 1 })],
      timeoutMs: 10_000,
    }),
  );
  assert.equal(message.topics[0]?.errorCode, 0, `creating topic ${name} must succeed`);
  await cluster.topics([name]);
}
