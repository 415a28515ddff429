// Tests that the consumer's options and methods have their effect, against a scripted broker.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import type { FetchRequest } from '@moldau/protocol/messages/fetch';
import type { OffsetCommitRequest } from '@moldau/protocol/messages/offset-commit';
import { buildBatch } from '@moldau/protocol/records';

import { consume, PARTITION_0, scenario } from '../../test-support/consumer/consumer-scenario.ts';
import { FETCH } from '../../test-support/scripted/scripted-cluster.ts';
import { json } from '../serde/json.ts';
import { topic } from '../topic.ts';
import { createConsumer } from './consumer.ts';
import { createOffsetStore } from './group/offset-store.ts';

/** Returns the offsets of `count` records. The last record stays unprocessed. */
async function read(records: AsyncIterable<{ readonly offset: number }>, count: number): Promise<number[]> {
  const offsets: number[] = [];
  for await (const { offset } of records) if (offsets.push(offset) === count) break;
  return offsets;
}

void describe('the start position', () => {
  for (const [name, committed, options, expected] of [
    ['is the end of the log by default', [], {}, 3],
    ['is the committed offset, even if that is 0', [0], {}, 0],
    ['is the assigned offset, even if that is 0', [2], { offset: 0 }, 0],
  ] as const)
    scenario(name, async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      commits.push(...committed);
      const consumer = createConsumer(client, { group: 'g', assign: [{ ...PARTITION_0, ...options }] });
      consumer.start();
      await simulation.sleep(500);
      assert.equal(consumer.position(PARTITION_0), expected);
    });

  scenario("must be a committed offset with `from: 'error'`", async ({ client }) => {
    await assert.rejects(read(consume(client, { from: 'error' }), 1), { code: 'NO_COMMITTED_OFFSET' });
  });
});

void describe('a commit', () => {
  scenario(
    'is only explicit with `autoCommit: false`',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, { autoCommit: false });
      await read(consumer, 2);
      await simulation.sleep(6_000);
      assert.deepEqual(commits, []);
      await consumer.commit();
      await read(consumer, 2);
      await consumer.close();
      assert.deepEqual(commits, [1]);
    },
  );

  scenario(
    'includes the record of processed(), and its leader epoch',
    async ({ cluster, partition, client }) => {
      partition.write('a', 'b');
      partition.epoch = 4;
      partition.write('c');
      const consumer = consume(client);
      for await (const record of consumer) {
        consumer.processed(record);
        await consumer.commit();
        if (record.offset === 2) break;
      }
      const sent = cluster
        .requests('OffsetCommit')
        .map(({ message }) => (message as OffsetCommitRequest).topics[0]!.partitions[0]!)
        .map(({ committedOffset, committedLeaderEpoch }) => `${committedOffset} in ${committedLeaderEpoch}`);
      assert.deepEqual(sent, ['1 in 3', '2 in 3', '3 in 4']);
    },
  );

  scenario('that is retried does not overwrite a later one', async ({ client, commits, commitErrors }) => {
    const store = createOffsetStore(client, 'g');
    commitErrors.push(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS);
    await Promise.all([1, 2].map((offset) => store.commit([{ ...PARTITION_0, offset, leaderEpoch: -1 }])));
    assert.deepEqual(commits, [1, 2]);
  });

  scenario('that is denied is not retried', async ({ client, commitErrors }) => {
    commitErrors.push(ErrorCode.GROUP_AUTHORIZATION_FAILED);
    await assert.rejects(consume(client).commit([{ ...PARTITION_0, offset: 1 }]), {
      code: 'GROUP_AUTHORIZATION_FAILED',
    });
  });

  scenario('that times out makes close() throw', async ({ cluster, partition, client }) => {
    partition.write('a', 'b');
    const consumer = consume(client);
    await read(consumer, 2);
    await cluster.broker(1).stop();
    await assert.rejects(consumer.close(), { code: 'TIMED_OUT' });
  });
});

void describe('a loop', () => {
  scenario('over batches redelivers the batch at which it exits', async ({ partition, client, commits }) => {
    partition.write('a', 'b', 'c', 'd', 'e');
    const consumer = consume(client);
    for await (const { records } of consumer.batches({ max: 2 })) {
      assert.equal(records.length, 2);
      if (records[0]!.offset === 2) break;
    }
    await consumer.commit();
    assert.deepEqual(commits, [2]);
    assert.deepEqual(await read(consumer, 1), [2]);
  });

  scenario('gets no buffered record after its signal is aborted', async ({ partition, client }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const controller = new AbortController();
    const records = consumer.records({ signal: controller.signal });
    await records.next();
    controller.abort();
    await assert.rejects(records.next(), { code: 'ABORTED' });
    assert.deepEqual(await read(consumer, 1), [1]);
  });

  scenario('excludes a second loop, and has the position and the lag', async ({ partition, client }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    await consumer.records().next();
    assert.throws(() => consumer.batches(), { code: 'INVALID_STATE' });
    assert.deepEqual([consumer.position(PARTITION_0), consumer.lag[0]?.lag], [1, 2]);
  });
});

void describe('a record that cannot be deserialized', () => {
  const assign = [{ topic: topic('t', { value: json() }), partition: 0 }];

  scenario('ends each loop, and is not committed', async ({ partition, client, commits }) => {
    partition.write('1', '{', '3');
    const consumer = createConsumer(client, { group: 'g', assign, from: 'earliest' });
    for (let loop = 0; loop < 2; loop++)
      await assert.rejects(read(consumer, 2), { code: 'DESERIALIZATION_FAILED', offset: 1 });
    await consumer.close();
    assert.deepEqual(commits, [1]);
  });

  scenario(
    'is skipped on request, and committed only after the record before it',
    async ({ simulation, partition, client, commits }) => {
      partition.write('1', '{');
      const consumer = createConsumer(client, {
        group: 'g',
        assign,
        from: 'earliest',
        autoCommit: { interval: 100 },
        onDeserializationError: () => 'skip',
      });
      const run = consumer.run({ handler: () => simulation.sleep(1_000) });
      await simulation.sleep(900);
      assert.deepEqual(commits, [0]);
      await simulation.sleep(900);
      assert.deepEqual(commits, [0, 2]);
      await run.close();
    },
  );
});

void describe('a fetch', () => {
  scenario('has the limits of the `fetch` option', async ({ cluster, partition, client }) => {
    partition.write('a');
    const fetch = { minBytes: 7, maxWait: 70, maxBytes: 7_000, maxBytesPerPartition: 700 };
    await read(consume(client, { fetch }), 1);
    const { minBytes, maxWaitMs, maxBytes, topics } = cluster.requests('Fetch')[0]!.message as FetchRequest;
    const maxBytesPerPartition = topics[0]!.partitions[0]!.partitionMaxBytes;
    assert.deepEqual({ minBytes, maxWait: maxWaitMs, maxBytes, maxBytesPerPartition }, fetch);
  });

  scenario('verifies checksums, unless `checkCrcs` is false', async ({ partition, client }) => {
    const [batch] = partition.write('a').batches;
    batch![batch!.length - 2]! ^= 1;
    await assert.rejects(read(consume(client), 1), { code: 'CORRUPT_MESSAGE' });
    assert.deepEqual(await read(consume(client, { checkCrcs: false }), 1), [0]);
  });

  scenario('decompresses no more than maxDecompressedSize', async ({ partition, client }) => {
    partition.store(buildBatch({ codec: 'gzip', records: [{ timestamp: 1, value: Buffer.alloc(2_000) }] }));
    await assert.rejects(read(consume(client, { maxDecompressedSize: 1_000 }), 1), { offset: 0 });
  });

  scenario('reports CORRUPT_MESSAGE to the loop', async ({ simulation, cluster, client }) => {
    const errorCode = ErrorCode.CORRUPT_MESSAGE;
    cluster.broker(1).on(FETCH, (request) => cluster.fetch(1, request, (data) => ({ ...data, errorCode })));
    await assert.rejects(Promise.race([read(consume(client), 1), simulation.sleep(1_000)]), { errorCode });
  });
});

scenario(
  'assign() keeps the position of a partition that stays, and drops the others',
  async ({ cluster, partition, client }) => {
    partition.write('a', 'b');
    cluster.topic('other', [{ leader: 1, epoch: 0 }]);
    const other = { topic: 'other', partition: 0 };
    const consumer = createConsumer(client, { assign: [PARTITION_0, other], from: 'earliest' });
    await read(consumer, 2);
    consumer.assign([PARTITION_0]);
    assert.deepEqual(consumer.assignment, [PARTITION_0]);
    assert.deepEqual(await read(consumer, 1), [1]);
  },
);
