import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { metadataRequest, metadataResponse, type MetadataRequest } from '@moldau/protocol/messages/metadata';
import { sendRequest, type Fields } from '../../test-support/requests/send-request.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import { findCoordinator } from '../../test-support/requests/groups.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';

const compareText = (a: string, b: string): number => (a < b ? -1 : Number(a > b));

async function topics(
  client: SimulatedClient,
  requested: Fields<MetadataRequest['topics']>,
  version = metadataRequest.highestVersion,
  create = true,
) {
  const response = await sendRequest(
    client,
    metadataRequest,
    metadataResponse,
    { topics: requested, allowAutoTopicCreation: create },
    version,
  );
  return response.topics;
}

const named = (name: string) => [{ name }];

test('returns all brokers, a controller, and a cluster ID that survives a restart', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const fetchMetadata = async (broker: number) =>
      sendRequest(await cluster.connect(broker), metadataRequest, metadataResponse, { topics: [] });
    const responses = [await fetchMetadata(0), await fetchMetadata(1), await fetchMetadata(2)];
    for (const response of responses) {
      assert.deepEqual(response, responses[0]);
      assert.deepEqual(
        response.brokers.map(({ host, port }) => [host, port]),
        [0, 1, 2].map((broker) => Object.values(cluster.address(broker))),
      );
      assert.ok(response.brokers.some(({ nodeId }) => nodeId === response.controllerId));
      assert.equal(response.clusterId?.length, 22);
      assert.deepEqual(response.topics, []);
    }
    await cluster.stop();
    await cluster.start();
    assert.equal((await fetchMetadata(0)).clusterId, responses[0]!.clusterId);
  }));

test('returns no brokers and controller -1 after the last broker has left', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await cluster.running.brokers[0]!.context.metadata.propose(() => ({
      changes: [{ kind: 'brokers-set', brokers: [] }],
      response: undefined,
    }));
    const response = await sendRequest(client, metadataRequest, metadataResponse, { topics: [] });
    assert.deepEqual([response.brokers, response.controllerId], [[], -1]);
  }));

test('null requests all topics, as does an empty list in v0', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'a');
    await createTopic(client, 'b', 2);
    const names = (found: { name: string | null }[]) => found.map(({ name }) => name ?? '').sort(compareText);
    assert.deepEqual(names(await topics(client, null)), ['a', 'b']);
    assert.deepEqual(names(await topics(client, [], 0)), ['a', 'b']);
    assert.deepEqual(names(await topics(client, [], 1)), []);
  }));

test('auto-creates a topic only if both the request and the broker allow it', async () => {
  await simulate({ config: ['num.partitions=3'] }, async (cluster) => {
    const client = await cluster.connect();
    assert.equal(
      (await topics(client, named('no'), 12, false))[0]!.errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
    const created = (await topics(client, named('yes'), 3))[0]!;
    assert.deepEqual([created.errorCode, created.partitions.length], [ErrorCode.NONE, 3]);
    assert.equal(
      (await topics(client, named('not/a/name')))[0]!.errorCode,
      ErrorCode.INVALID_TOPIC_EXCEPTION,
    );
    assert.equal((await topics(client, named('__consumer_offsets')))[0]!.isInternal, true);
    assert.deepEqual((await topics(client, null)).map(({ name }) => name ?? '').sort(compareText), [
      '__consumer_offsets',
      'yes',
    ]);
  });
  await simulate({ config: ['auto.create.topics.enable=false'] }, async (cluster) => {
    assert.equal(
      (await topics(await cluster.connect(), named('no')))[0]!.errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
  });
});

test('concurrent requests for a missing topic create it once', () =>
  simulate({}, async (cluster) => {
    const clients = await Promise.all(Array.from({ length: 10 }, () => cluster.connect()));
    const responses = await Promise.all(clients.map((client) => topics(client, named('topic'))));
    const ids = new Set(
      responses.map(([topic]) => `${topic!.errorCode} ${Buffer.from(topic!.topicId).toString('hex')}`),
    );
    assert.equal(ids.size, 1);
    assert.match([...ids][0]!, /^0 /);
  }));

for (const name of [null, '', 'other']) {
  test(`a topic id takes precedence over the name ${JSON.stringify(name)}`, () =>
    simulate({}, async (cluster) => {
      const client = await cluster.connect();
      const { topicId } = await createTopic(client, 'topic');
      const [found] = await topics(client, [{ topicId, name }]);
      assert.deepEqual([found!.errorCode, found!.name], [ErrorCode.NONE, 'topic']);
      const [unknown] = await topics(client, [{ topicId: new Uint8Array(16).fill(5), name }]);
      assert.deepEqual([unknown!.errorCode, unknown!.name], [ErrorCode.UNKNOWN_TOPIC_ID, null]);
    }));
}

test('spreads partitions over the brokers with the requested replication factor', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 6, {}, 3);
    await findCoordinator(client, 'g');
    const found = await topics(client, null);
    for (const topic of found)
      assert.equal(new Set(topic.partitions.map(({ leaderId }) => leaderId)).size, 3, topic.name ?? '');
    const { partitions } = found.find(({ name }) => name === 'topic')!;
    for (const partition of partitions) {
      assert.deepEqual(
        [partition.replicaNodes.length, partition.isrNodes.length, partition.leaderEpoch],
        [3, 3, 0],
      );
      assert.equal(partition.replicaNodes[0], partition.leaderId);
    }
  }));

test('a null topic name in v10 or v11 returns INVALID_REQUEST and keeps the connection open', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    for (const version of [10, 11]) {
      const [response] = await topics(client, [{ name: null }], version);
      assert.equal(response?.errorCode, ErrorCode.INVALID_REQUEST);
    }
  }));
