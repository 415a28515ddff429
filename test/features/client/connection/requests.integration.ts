// Tests request routing to every kind of target on a real cluster, including after disconnects.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { openCluster } from '@moldau/client/cluster';
import { requestChannel, type RequestContext } from '@moldau/client/diagnostics';
import { KafkaError } from '@moldau/client';
import { createTopicsRequest, createTopicsResponse } from '@moldau/protocol/messages/create-topics';
import {
  describeGroupsRequest,
  describeGroupsResponse,
  newDescribeGroupsRequest,
} from '@moldau/protocol/messages/describe-groups';
import {
  listGroupsRequest,
  listGroupsResponse,
  newListGroupsRequest,
} from '@moldau/protocol/messages/list-groups';
import { clusterForFile } from '../cluster-under-test.ts';
import { createTopic } from '../group/create-topic.ts';
import { highestVersions } from '../skip-unless-supported.ts';
import { DisconnectingNetwork } from '../disconnecting-network.ts';

const LIST = { request: listGroupsRequest, response: listGroupsResponse };
const DESCRIBE = { request: describeGroupsRequest, response: describeGroupsResponse };
/** The first Metadata version that returns topic IDs. */
const WITH_TOPIC_IDS = 10;
const CREATE = { request: createTopicsRequest, response: createTopicsResponse };

const testCluster = await clusterForFile();

describe('requests', () => {
  it('are routed to any broker, a broker ID, the controller and coordinators', async () => {
    await using cluster = openCluster({ brokers: testCluster.brokers, clientId: 'requests-test' });
    const highest = await highestVersions(testCluster.brokers);
    assert.equal(
      (await cluster.request('any', LIST, newListGroupsRequest())).version,
      Math.min(highest.get('ListGroups')!, LIST.request.highestVersion),
    );
    await cluster.refreshMetadata();
    for (const id of cluster.image.brokers.keys()) {
      assert.equal(
        (await cluster.request(id, LIST, newListGroupsRequest(), { connectionKey: 'fetch 0' })).broker,
        id,
      );
    }
    const groups = Array.from({ length: 20 }, () => testCluster.uniqueName('group'));
    const responses = await Promise.all(
      groups.map((key) =>
        cluster.request({ coordinator: 'group', key }, DESCRIBE, newDescribeGroupsRequest({ groups: [key] })),
      ),
    );
    // Error 16 is NOT_COORDINATOR.
    for (const { message } of responses) assert.notEqual(message.groups[0]?.errorCode, 16);
    assert.equal(
      await cluster.version('controller', CREATE),
      Math.min(highest.get('CreateTopics')!, CREATE.request.highestVersion),
    );
    const { state, brokers, pending } = cluster.status();
    assert.deepEqual([state, brokers.length, pending], ['connected', cluster.image.brokers.size, 0]);
  });

  it('that wait for a topic see it, with its ID, once it is created', async () => {
    await using cluster = openCluster({ brokers: testCluster.brokers });
    const name = testCluster.uniqueName('topic');
    const waiting = cluster.topics([name]);
    await createTopic(cluster, name, 3);
    const topic = (await waiting).get(name)!;
    assert.equal(topic.partitions.length, 3);
    if ((await highestVersions(testCluster.brokers)).get('Metadata')! >= WITH_TOPIC_IDS)
      assert.equal(cluster.topicName(topic.id), name);
    assert.ok((await cluster.allTopics()).some((each) => each.name === name));
  });

  it('all settle during repeated disconnects and succeed afterwards', async () => {
    const network = new DisconnectingNetwork();
    await using cluster = openCluster({
      brokers: testCluster.brokers,
      requestTimeout: 10_000,
      runtime: { network },
    });
    await cluster.refreshMetadata();
    const ids = [...cluster.image.brokers.keys()];
    let done = 0;
    let failed = 0;
    const worker = async (id: number): Promise<void> => {
      for (let count = 0; count < 150; count++) {
        try {
          await cluster.request(id, LIST, newListGroupsRequest());
          done++;
        } catch (error) {
          assert.ok(
            error instanceof KafkaError && error.code === 'CONNECTION_FAILED' && error.retriable,
            String(error),
          );
          failed++;
        }
        if (count % 10 === 5) network.disconnectAll();
      }
    };
    await Promise.all(ids.map(worker));
    assert.equal(done + failed, 150 * ids.length);
    assert.ok(failed > 0 && done > failed, `${done} succeeded, ${failed} failed`);
    for (const id of ids) assert.equal((await cluster.request(id, LIST, newListGroupsRequest())).broker, id);
  });

  it('are published on the diagnostics channel', async () => {
    const seen: RequestContext[] = [];
    const listen = (context: unknown): void => {
      seen.push(context as RequestContext);
    };
    requestChannel.asyncEnd.subscribe(listen);
    try {
      await using cluster = openCluster({
        brokers: testCluster.brokers,
        clientId: testCluster.uniqueName('told'),
      });
      await cluster.request('any', LIST, newListGroupsRequest());
      const ownRequests = seen.filter(({ clientId }) => clientId === cluster.clientId);
      // ApiVersions is repeated if the broker does not support the first version that the client tries.
      const apis = [...new Set(ownRequests.map(({ api }) => api))];
      assert.deepEqual(apis.slice(0, 2), ['ApiVersions', 'ListGroups']);
      assert.ok(
        ownRequests.every(({ requestBytes, responseBytes }) => requestBytes > 10 && responseBytes! > 4),
      );
    } finally {
      requestChannel.asyncEnd.unsubscribe(listen);
    }
  });
});
