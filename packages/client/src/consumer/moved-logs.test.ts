// Tests logs that are truncated, recreated or trimmed while records are being processed. The remaining
// records must be read, and no offset of a removed record may be committed.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { ErrorCode, uuidEquals } from '@moldau/protocol';

import type { KafkaError } from '../errors/kafka-error.ts';
import { consume, story } from '../testing/consumer-story.ts';
import { Handlers, text } from '../testing/held-handlers.ts';
import { FETCH, type ScriptedPartition } from '../testing/scripted-cluster.ts';

const OFTEN = { autoCommit: { interval: 100 } };

void describe('a topic that is recreated while a handler runs', () => {
  story(
    'does not inherit the handler\'s progress',
    async ({ world, cluster, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, { ...OFTEN, topicRefresh: 200 });
      const handlers = new Handlers(world, consumer);
      await world.sleep(500);
      await handlers.end('a', 'b');
      const [anew] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
      (anew as ScriptedPartition).write('d', 'e', 'f', 'g');
      await world.sleep(2_000);
      assert.equal((handlers.context('c').signal.reason as KafkaError).code, 'POSITION_MOVED');
      await handlers.end('c');
      await world.sleep(250);
      assert.equal(commits.at(-1), 0);
      await handlers.end('d');
      await world.sleep(250);
      assert.equal(commits.at(-1), 1);
      const closed = consumer.close();
      await handlers.end('e');
      await closed;
    },
  );
});

void describe('a recreated topic is read promptly', () => {
  for (const code of ['UNKNOWN_TOPIC_ID', 'INCONSISTENT_TOPIC_ID', 'UNKNOWN_TOPIC_OR_PARTITION'] as const)
    story(`when a fetch fails with ${code}`, async ({ world, cluster, partition, client }) => {
      partition.write('a', 'b');
      const consumer = consume(client);
      const seen: string[] = [];
      const running = consumer.run({ handler: ({ value }) => void seen.push(text(value)) });
      await world.sleep(500);
      const [anew] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
      const { id } = cluster.topics.get('t')!;
      cluster.broker(1).on(FETCH, (request, _, reply) => {
        const isOld = request.topics.some(({ topicId }) => !uuidEquals(topicId, id));
        const answer = cluster.fetch(1, request, (data) =>
          isOld ? { ...data, errorCode: ErrorCode[code], records: null } : data,
        );
        void world.sleep(isOld ? 1 : 100).then(() => reply(answer));
        return undefined;
      });
      anew!.write('c', 'd', 'e');
      await world.sleep(3_000);
      assert.deepEqual(seen, ['a', 'b', 'c', 'd', 'e']);
      await consumer.close();
      await running;
    });

  story('after it was missing for a while', async ({ world, cluster, partition, client }) => {
    partition.write('a', 'b');
    const consumer = consume(client);
    const seen: string[] = [];
    const running = consumer.run({ handler: ({ value }) => void seen.push(text(value)) });
    await world.sleep(500);
    cluster.topics.delete('t');
    await world.sleep(20_000);
    cluster.topic('another', [{ leader: 1, epoch: 0 }]);
    const [anew] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    anew!.write('c');
    await world.sleep(3_000);
    assert.deepEqual(seen, ['a', 'b', 'c']);
    await consumer.close();
    await running;
  });
});

void describe('a log that ends before the position', () => {
  story(
    'is read from the start with `earliest`',
    async ({ world, partition, client }) => {
      partition.write('a', 'b');
      const consumer = consume(client);
      const seen: string[] = [];
      const running = consumer.run({ handler: ({ value }) => void seen.push(text(value)) });
      await world.sleep(500);
      partition.batches = [];
      partition.write('c');
      await world.sleep(3_000);
      assert.deepEqual(seen, ['a', 'b', 'c']);
      await consumer.close();
      await running;
    },
  );
});

void describe('a log whose start offset advances', () => {
  story('delivers already fetched records first', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client, OFTEN);
    const handlers = new Handlers(world, consumer);
    await world.sleep(500);
    partition.write('d', 'e');
    partition.logStart = 4;
    await world.sleep(3_000);
    await handlers.end('a', 'b', 'c');
    await world.sleep(3_000);
    await handlers.end('e');
    await world.sleep(250);
    assert.equal(commits.at(-1), 5);
    assert.deepEqual(handlers.called, ['a', 'b', 'c', 'e']);
    await consumer.close();
  });
});
