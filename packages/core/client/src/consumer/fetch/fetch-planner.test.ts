import assert from 'node:assert/strict';
import { it } from 'node:test';

import type { FetchPartition, FetchTopic } from '@moldau/protocol/messages/fetch';

import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import { FETCH, ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

const WAIT_MS = 500;
const at = (partition: number) => ({ topic: 't', partition });

/** Makes a broker keep a fetch session for one topic. Returns the partitions of that session. */
function serveSession(cluster: ScriptedCluster, id: number): ReadonlyMap<number, FetchPartition> {
  const session = new Map<number, FetchPartition>();
  let topic: FetchTopic;
  cluster.broker(id).on(FETCH, (request, _, reply) => {
    if (request.sessionEpoch <= 0) session.clear();
    topic = request.topics[0] ?? topic;
    const known = new Set(session.keys());
    for (const partition of request.forgottenTopicsData[0]?.partitions ?? []) session.delete(partition);
    for (const each of request.topics[0]?.partitions ?? []) session.set(each.partition, each);
    const response = cluster.fetch(id, {
      ...request,
      topics: [{ ...topic, partitions: [...session.values()] }],
    });
    for (const each of response.responses)
      each.partitions = each.partitions.filter(
        (data) => !known.has(data.partitionIndex) || data.errorCode !== 0 || data.records!.length > 0,
      );
    void cluster.simulation.sleep(WAIT_MS).then(() => reply({ ...response, sessionId: 7 }));
  });
  return session;
}

async function startIdleConsumer(simulation: Simulation, count: number) {
  const cluster = new ScriptedCluster(simulation, { brokers: 2 });
  const logs = cluster.topic(
    't',
    Array.from({ length: count }, () => ({ leader: 1, epoch: 3 })),
  );
  const sessions = [serveSession(cluster, 1), serveSession(cluster, 2)];
  await cluster.listen();
  const client = cluster.client();
  const consumer = createConsumer(client, { assign: logs.map((_, index) => at(index)), from: 'earliest' });
  const received: number[] = [];
  void consumer.run({ handler: ({ partition }) => void received.push(partition) });
  const settle = () => simulation.sleep(5 * WAIT_MS);
  await settle();
  return { logs, sessions, client, consumer, received, settle };
}

void it('visits no idle or paused partition, and still confirms the end offsets of idle ones', () =>
  forEachSeed(
    async (simulation) => {
      const { logs, client, consumer, received, settle } = await startIdleConsumer(simulation, 80);
      consumer.pause(consumer.assignment.slice(40));
      await settle();
      const { topics } = client.image;
      const get = topics.get.bind(topics);
      let lookups = 0;
      topics.get = (name) => (lookups++, get(name));
      logs[7]!.write('a');
      await settle();
      assert.deepEqual(received, [7]);
      assert(lookups > 0 && lookups < 20, `${lookups} lookups`);
      for (const { partition, age } of consumer.lag) assert.equal(age < 2 * WAIT_MS, partition < 40);
      await consumer.close();
    },
    [1],
  ));

void it('fetches what a full scan would after each kind of change to an idle partition', () =>
  forEachSeed(
    async (simulation) => {
      const { logs, sessions, client, consumer, received, settle } = await startIdleConsumer(simulation, 4);
      const changes = [
        () => logs[0]!.write('a'),
        () => consumer.seek(at(0), 0),
        () => consumer.pause([at(1)]),
        () => consumer.resume([at(1)]),
        () => consumer.assign([0, 1, 2].map(at)),
        () => consumer.assign([0, 1, 2, 3].map(at)),
        () => {
          Object.assign(logs[2]!, { leader: 2, epoch: 4 });
          void client.refreshMetadata();
        },
      ];
      for (const change of changes) {
        change();
        await settle();
        const expected = consumer.assignment
          .filter(({ partition }) => partition !== consumer.paused[0]?.partition)
          .map(({ partition }) => [logs[partition]!.leader, partition, logs[partition]!.end]);
        const fetched = sessions.flatMap((session, index) =>
          Array.from(session, ([partition, { fetchOffset }]) => [index + 1, partition, fetchOffset]),
        );
        assert.deepEqual(new Set(fetched), new Set(expected), String(change));
      }
      assert.deepEqual(received, [0, 0]);
      await consumer.close();
    },
    [1],
  ));
