// Tests logs that are truncated, recreated or trimmed while records are being processed. The remaining
// records must be read, and no offset of a removed record may be committed.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { ErrorCode, uuidEquals } from '@moldau/protocol';

import type { KafkaError } from '../errors/kafka-error.ts';
import { consume, scenario } from '../../test-support/consumer/consumer-scenario.ts';
import { BlockingHandlers, text } from '../../test-support/consumer/blocking-handlers.ts';
import { FETCH, type ScriptedPartition } from '../../test-support/scripted/scripted-cluster.ts';

const FREQUENT_COMMITS = { autoCommit: { interval: 100 } };

void describe('a topic that is recreated while a handler runs', () => {
  scenario(
    "does not inherit the handler's progress",
    async ({ simulation, cluster, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, { ...FREQUENT_COMMITS, topicRefresh: 200 });
      const handlers = new BlockingHandlers(simulation, consumer);
      await simulation.sleep(500);
      await handlers.end('a', 'b');
      const [recreated] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
      (recreated as ScriptedPartition).write('d', 'e', 'f', 'g');
      await simulation.sleep(2_000);
      assert.equal((handlers.context('c').signal.reason as KafkaError).code, 'POSITION_MOVED');
      await handlers.end('c');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 0);
      await handlers.end('d');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 1);
      const closed = consumer.close();
      await handlers.end('e');
      await closed;
    },
  );
});

void describe('a recreated topic is read promptly', () => {
  for (const code of ['UNKNOWN_TOPIC_ID', 'INCONSISTENT_TOPIC_ID', 'UNKNOWN_TOPIC_OR_PARTITION'] as const)
    scenario(`when a fetch fails with ${code}`, async ({ simulation, cluster, partition, client }) => {
      partition.write('a', 'b');
      const consumer = consume(client);
      const observed: string[] = [];
      const running = consumer.run({ handler: ({ value }) => void observed.push(text(value)) });
      await simulation.sleep(500);
      const [recreated] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
      const { id } = cluster.topics.get('t')!;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        const isOld = request.topics.some(({ topicId }) => !uuidEquals(topicId, id));
        const response = cluster.fetch(1, request, (data) =>
          isOld ? { ...data, errorCode: ErrorCode[code], records: null } : data,
        );
        void simulation.sleep(isOld ? 1 : 100).then(() => reply(response));
        return undefined;
      });
      recreated!.write('c', 'd', 'e');
      await simulation.sleep(3_000);
      assert.deepEqual(observed, ['a', 'b', 'c', 'd', 'e']);
      await consumer.close();
      await running;
    });

  scenario('after it was missing for a while', async ({ simulation, cluster, partition, client }) => {
    partition.write('a', 'b');
    const consumer = consume(client);
    const observed: string[] = [];
    const running = consumer.run({ handler: ({ value }) => void observed.push(text(value)) });
    await simulation.sleep(500);
    cluster.topics.delete('t');
    await simulation.sleep(20_000);
    cluster.topic('another', [{ leader: 1, epoch: 0 }]);
    const [recreated] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    recreated!.write('c');
    await simulation.sleep(3_000);
    assert.deepEqual(observed, ['a', 'b', 'c']);
    await consumer.close();
    await running;
  });
});

void describe('a log that ends before the position', () => {
  scenario('is read from the start with `earliest`', async ({ simulation, partition, client }) => {
    partition.write('a', 'b');
    const consumer = consume(client);
    const observed: string[] = [];
    const running = consumer.run({ handler: ({ value }) => void observed.push(text(value)) });
    await simulation.sleep(500);
    partition.batches = [];
    partition.write('c');
    await simulation.sleep(3_000);
    assert.deepEqual(observed, ['a', 'b', 'c']);
    await consumer.close();
    await running;
  });
});

void describe('a log whose start offset advances', () => {
  scenario('delivers already fetched records first', async ({ simulation, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client, FREQUENT_COMMITS);
    const handlers = new BlockingHandlers(simulation, consumer);
    await simulation.sleep(500);
    partition.write('d', 'e');
    partition.logStart = 4;
    await simulation.sleep(3_000);
    await handlers.end('a', 'b', 'c');
    await simulation.sleep(3_000);
    await handlers.end('e');
    await simulation.sleep(250);
    assert.equal(commits.at(-1), 5);
    assert.deepEqual(handlers.called, ['a', 'b', 'c', 'e']);
    await consumer.close();
  });
});
