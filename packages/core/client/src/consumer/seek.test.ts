// Tests seeks while records are being processed. Progress on the old position is ignored, and a record never
// runs concurrently with its own replay.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import {
  newListOffsetsPartitionResponse,
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
} from '@moldau/protocol/messages/list-offsets';

import type { KafkaError } from '../errors/kafka-error.ts';

import { PARTITION_0, consume, scenario } from '../../test-support/consumer/consumer-scenario.ts';
import { BlockingHandlers, text } from '../../test-support/consumer/blocking-handlers.ts';
import { LIST_OFFSETS } from '../../test-support/scripted/scripted-cluster.ts';

const FREQUENT_COMMITS = { autoCommit: { interval: 100 } };

void describe('a seek while handlers are running', () => {
  scenario(
    'backwards commits no earlier progress and waits for the handler before replaying',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c', 'd');
      const consumer = consume(client, FREQUENT_COMMITS);
      const handlers = new BlockingHandlers(simulation, consumer, { concurrency: 2 });
      await simulation.sleep(500);
      await handlers.end('a', 'b');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 2);
      const { signal } = handlers.context('c');
      consumer.seek(PARTITION_0, 0);
      assert.equal((signal.reason as KafkaError).code, 'POSITION_MOVED');
      await simulation.sleep(500);
      assert.deepEqual(handlers.called, ['a', 'b', 'c'], 'a is not replayed while c is running');
      assert.equal(commits.at(-1), 0);
      await handlers.end('c');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 0, 'c was processed before the seek');
      await handlers.end('a', 'b', 'c');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 3);
      assert.deepEqual(handlers.called, ['a', 'b', 'c', 'a', 'b', 'c', 'd']);
      const closed = consumer.close();
      await handlers.end('d');
      await closed;
      await handlers.result;
      assert.equal(commits.at(-1), 4);
    },
  );

  scenario(
    'forwards skips records and commits the new position',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c', 'd', 'e');
      const consumer = consume(client, FREQUENT_COMMITS);
      const handlers = new BlockingHandlers(simulation, consumer);
      await simulation.sleep(500);
      consumer.seek(PARTITION_0, 3);
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 3);
      await handlers.end('a');
      await handlers.end('d');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 4);
      assert.deepEqual(handlers.called, ['a', 'd', 'e']);
      const closed = consumer.close();
      await handlers.end('e');
      await closed;
    },
  );

  scenario(
    'ignores the failure of an earlier handler and does not retry it',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b');
      const consumer = consume(client, FREQUENT_COMMITS);
      const handlers = new BlockingHandlers(simulation, consumer);
      await simulation.sleep(500);
      consumer.seek(PARTITION_0, 'latest');
      await handlers.fail('a', new Error('cancelled'));
      partition.write('c');
      await simulation.sleep(1_000);
      await handlers.end('c');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 3);
      assert.deepEqual(handlers.called, ['a', 'c']);
      await consumer.close();
      await handlers.result;
    },
  );

  scenario(
    'to `earliest` commits nothing until the offset is known',
    async ({ simulation, cluster, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, FREQUENT_COMMITS);
      const handlers = new BlockingHandlers(simulation, consumer);
      await simulation.sleep(500);
      await handlers.end('a');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 1);
      const delayedReplies: (() => void)[] = [];
      cluster.broker(1).on(LIST_OFFSETS, ({ topics: [topic] }, _, reply) => {
        const partitions = [newListOffsetsPartitionResponse({ partitionIndex: 0, offset: 0 })];
        const topics = [newListOffsetsTopicResponse({ name: topic!.name, partitions })];
        delayedReplies.push(() => reply(newListOffsetsResponse({ topics })));
        return undefined;
      });
      consumer.seek(PARTITION_0, 'earliest');
      await handlers.end('b');
      await simulation.sleep(500);
      assert.equal(commits.at(-1), 1);
      delayedReplies[0]!();
      await simulation.sleep(5_000);
      assert.equal(commits.at(-1), 0);
      await handlers.end('a', 'b');
      const closed = consumer.close();
      await handlers.end('c');
      await closed;
      assert.equal(commits.at(-1), 3);
    },
  );

  scenario(
    'clears the backpressure that run() applied to the partition',
    async ({ simulation, partition, client }) => {
      partition.write('a', 'b', 'c', 'd');
      const consumer = consume(client);
      const handlers = new BlockingHandlers(simulation, consumer, { maxRecordsPerPartition: 2 });
      await simulation.sleep(500);
      consumer.seek(PARTITION_0, 2);
      await handlers.end('a', 'c');
      assert.deepEqual(handlers.called, ['a', 'c', 'd']);
      const closed = consumer.close();
      await handlers.end('d');
      await closed;
    },
  );

  scenario('ignores RecordSource calls for the old position', async ({ partition, client, commits }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const { source } = consumer;
    const before = (await source.poll(10))!.partition;
    consumer.seek(PARTITION_0, 0);
    const after = (await source.poll(2))!.partition;
    source.done(before, 3);
    source.committed(before, 3);
    source.hold(before);
    source.rewind(before, 2);
    source.redeliver(before);
    await source.commit();
    assert.equal(commits.at(-1), 0);
    const { records } = (await source.poll(10))!;
    assert.equal(text(records[0]!.value), 'c');
    source.done(after, 2);
    await source.commit();
    assert.equal(commits.at(-1), 2);
    await consumer.close();
  });

  scenario(
    'from a handler to its own record replays that record',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, FREQUENT_COMMITS);
      const observed: string[] = [];
      const running = consumer.run({
        handler: ({ value, offset }) => {
          observed.push(text(value));
          if (observed.length === 2) consumer.seek(PARTITION_0, offset);
        },
      });
      await simulation.sleep(1_000);
      assert.deepEqual(observed, ['a', 'b', 'b', 'c']);
      await consumer.close();
      await running;
      assert.equal(commits.at(-1), 3);
    },
  );
});

void describe('a seek in a loop', () => {
  scenario(
    'over batches does not commit the current batch',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, FREQUENT_COMMITS);
      const batches = consumer.batches({ max: 2 });
      const first = (await batches.next()).value!;
      consumer.seek(PARTITION_0, 0);
      assert.equal((first.signal.reason as KafkaError).code, 'POSITION_MOVED');
      const replayed = (await batches.next()).value!;
      assert.deepEqual(
        replayed.records.map(({ offset }) => offset),
        [0, 1],
      );
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 0);
      await batches.next();
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 2);
      await batches.return!();
      await consumer.close();
    },
  );

  scenario(
    'over records does not commit the current record',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, FREQUENT_COMMITS);
      const records = consumer.records();
      for (const value of ['a', 'b', 'c']) assert.equal(text((await records.next()).value!.value), value);
      consumer.seek(PARTITION_0, 0);
      assert.equal(text((await records.next()).value!.value), 'a');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 0);
      await records.return!();
      await consumer.close();
      assert.equal(commits.at(-1), 0);
    },
  );

  scenario(
    'over a partition stream keeps the stream open',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b');
      const consumer = consume(client, FREQUENT_COMMITS);
      const stream = (await consumer.partitionStreams().next()).value!;
      const records = stream[Symbol.asyncIterator]();
      await records.next();
      await records.next();
      consumer.seek(PARTITION_0, 0);
      assert.equal(stream.signal.aborted, false);
      assert.equal(text((await records.next()).value!.value), 'a');
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 0);
      await consumer.close();
    },
  );

  scenario(
    'ignores processed() for a record that was not redelivered yet',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b');
      const consumer = consume(client, FREQUENT_COMMITS);
      const records = consumer.records();
      await records.next();
      const b = (await records.next()).value!;
      consumer.seek(PARTITION_0, 0);
      consumer.processed(b);
      await simulation.sleep(500);
      assert.equal(commits.at(-1), 0);
      await consumer.close();
    },
  );
});
