// Tests seeks while records are being processed. Progress on the old position is ignored, and a record never
// runs concurrently with its own replay.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import {
  newListOffsetsPartitionResponse,
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
} from '@moldau/protocol/generated/list-offsets.ts';

import type { KafkaError } from '../errors/kafka-error.ts';

import { AT, consume, story } from '../testing/consumer-story.ts';
import { Handlers, text } from '../testing/held-handlers.ts';
import { LIST_OFFSETS } from '../testing/scripted-cluster.ts';

const OFTEN = { autoCommit: { interval: 100 } };

void describe('a seek while handlers are running', () => {
  story(
    'backwards commits no earlier progress and waits for the handler before replaying',
    async ({ world, partition, client, commits }) => {
      partition.write('a', 'b', 'c', 'd');
      const consumer = consume(client, OFTEN);
      const handlers = new Handlers(world, consumer, { concurrency: 2 });
      await world.sleep(500);
      await handlers.end('a', 'b');
      await world.sleep(250);
      assert.equal(commits.at(-1), 2);
      const { signal } = handlers.context('c');
      consumer.seek(AT, 0);
      assert.equal((signal.reason as KafkaError).code, 'POSITION_MOVED');
      await world.sleep(500);
      assert.deepEqual(handlers.called, ['a', 'b', 'c'], 'a is not replayed while c is running');
      assert.equal(commits.at(-1), 0);
      await handlers.end('c');
      await world.sleep(250);
      assert.equal(commits.at(-1), 0, 'c was processed before the seek');
      await handlers.end('a', 'b', 'c');
      await world.sleep(250);
      assert.equal(commits.at(-1), 3);
      assert.deepEqual(handlers.called, ['a', 'b', 'c', 'a', 'b', 'c', 'd']);
      const closed = consumer.close();
      await handlers.end('d');
      await closed;
      await handlers.result;
      assert.equal(commits.at(-1), 4);
    },
  );

  story(
    'forwards skips records and commits the new position',
    async ({ world, partition, client, commits }) => {
      partition.write('a', 'b', 'c', 'd', 'e');
      const consumer = consume(client, OFTEN);
      const handlers = new Handlers(world, consumer);
      await world.sleep(500);
      consumer.seek(AT, 3);
      await world.sleep(250);
      assert.equal(commits.at(-1), 3);
      await handlers.end('a');
      await handlers.end('d');
      await world.sleep(250);
      assert.equal(commits.at(-1), 4);
      assert.deepEqual(handlers.called, ['a', 'd', 'e']);
      const closed = consumer.close();
      await handlers.end('e');
      await closed;
    },
  );

  story(
    'ignores the failure of an earlier handler and does not retry it',
    async ({ world, partition, client, commits }) => {
      partition.write('a', 'b');
      const consumer = consume(client, OFTEN);
      const handlers = new Handlers(world, consumer);
      await world.sleep(500);
      consumer.seek(AT, 'latest');
      await handlers.fail('a', new Error('cancelled'));
      partition.write('c');
      await world.sleep(1_000);
      await handlers.end('c');
      await world.sleep(250);
      assert.equal(commits.at(-1), 3);
      assert.deepEqual(handlers.called, ['a', 'c']);
      await consumer.close();
      await handlers.result;
    },
  );

  story(
    'to `earliest` commits nothing until the offset is known',
    async ({ world, cluster, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, OFTEN);
      const handlers = new Handlers(world, consumer);
      await world.sleep(500);
      await handlers.end('a');
      await world.sleep(250);
      assert.equal(commits.at(-1), 1);
      const late: (() => void)[] = [];
      cluster.broker(1).on(LIST_OFFSETS, ({ topics: [topic] }, _, reply) => {
        const partitions = [newListOffsetsPartitionResponse({ partitionIndex: 0, offset: 0 })];
        const topics = [newListOffsetsTopicResponse({ name: topic!.name, partitions })];
        late.push(() => reply(newListOffsetsResponse({ topics })));
        return undefined;
      });
      consumer.seek(AT, 'earliest');
      await handlers.end('b');
      await world.sleep(500);
      assert.equal(commits.at(-1), 1);
      late[0]!();
      await world.sleep(5_000);
      assert.equal(commits.at(-1), 0);
      await handlers.end('a', 'b');
      const closed = consumer.close();
      await handlers.end('c');
      await closed;
      assert.equal(commits.at(-1), 3);
    },
  );

  story('clears the backpressure that run() applied to the partition', async ({ world, partition, client }) => {
    partition.write('a', 'b', 'c', 'd');
    const consumer = consume(client);
    const handlers = new Handlers(world, consumer, { maxRecordsOfPartition: 2 });
    await world.sleep(500);
    consumer.seek(AT, 2);
    await handlers.end('a', 'c');
    assert.deepEqual(handlers.called, ['a', 'c', 'd']);
    const closed = consumer.close();
    await handlers.end('d');
    await closed;
  });

  story('ignores RecordSource calls for the old position', async ({ partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const { source } = consumer;
    const before = (await source.take(10))!.partition;
    consumer.seek(AT, 0);
    const after = (await source.take(2))!.partition;
    source.done(before, 3);
    source.committed(before, 3);
    source.hold(before);
    source.rewind(before, 2);
    source.giveBack(before);
    await source.commit();
    assert.equal(commits.at(-1), 0);
    const { records } = (await source.take(10))!;
    assert.equal(text(records[0]!.value), 'c');
    source.done(after, 2);
    await source.commit();
    assert.equal(commits.at(-1), 2);
    await consumer.close();
  });

  story('from a handler to its own record replays that record', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client, OFTEN);
    const seen: string[] = [];
    const running = consumer.run({
      handler: ({ value, offset }) => {
        seen.push(text(value));
        if (seen.length === 2) consumer.seek(AT, offset);
      },
    });
    await world.sleep(1_000);
    assert.deepEqual(seen, ['a', 'b', 'b', 'c']);
    await consumer.close();
    await running;
    assert.equal(commits.at(-1), 3);
  });
});

void describe('a seek in a loop', () => {
  story('over batches does not commit the current batch', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client, OFTEN);
    const batches = consumer.batches({ max: 2 });
    const first = (await batches.next()).value!;
    consumer.seek(AT, 0);
    assert.equal((first.signal.reason as KafkaError).code, 'POSITION_MOVED');
    const again = (await batches.next()).value!;
    assert.deepEqual(
      again.records.map(({ offset }) => offset),
      [0, 1],
    );
    await world.sleep(250);
    assert.equal(commits.at(-1), 0);
    await batches.next();
    await world.sleep(250);
    assert.equal(commits.at(-1), 2);
    await batches.return!();
    await consumer.close();
  });

  story('over records does not commit the current record', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client, OFTEN);
    const records = consumer.records();
    for (const value of ['a', 'b', 'c']) assert.equal(text((await records.next()).value!.value), value);
    consumer.seek(AT, 0);
    assert.equal(text((await records.next()).value!.value), 'a');
    await world.sleep(250);
    assert.equal(commits.at(-1), 0);
    await records.return!();
    await consumer.close();
    assert.equal(commits.at(-1), 0);
  });

  story('over a partition stream keeps the stream open', async ({ world, partition, client, commits }) => {
    partition.write('a', 'b');
    const consumer = consume(client, OFTEN);
    const stream = (await consumer.partitionStreams().next()).value!;
    const records = stream[Symbol.asyncIterator]();
    await records.next();
    await records.next();
    consumer.seek(AT, 0);
    assert.equal(stream.signal.aborted, false);
    assert.equal(text((await records.next()).value!.value), 'a');
    await world.sleep(250);
    assert.equal(commits.at(-1), 0);
    await consumer.close();
  });

  story(
    'ignores processed() for a record that was not redelivered yet',
    async ({ world, partition, client, commits }) => {
      partition.write('a', 'b');
      const consumer = consume(client, OFTEN);
      const records = consumer.records();
      await records.next();
      const b = (await records.next()).value!;
      consumer.seek(AT, 0);
      consumer.processed(b);
      await world.sleep(500);
      assert.equal(commits.at(-1), 0);
      await consumer.close();
    },
  );
});
