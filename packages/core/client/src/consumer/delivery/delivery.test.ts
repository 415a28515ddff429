// Tests what loops deliver and commit, against a scripted broker that stores the group's offsets.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import { newAbortedTransaction } from '@moldau/protocol/messages/fetch';
import {
  newEpochEndOffset,
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/messages/offset-for-leader-epoch';
import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records';

import { PARTITION_0, consume, scenario } from '../../../test-support/consumer/consumer-scenario.ts';
import {
  FETCH,
  hasRecordsOrErrors,
  type ScriptedPartition,
} from '../../../test-support/scripted/scripted-cluster.ts';
import type { Consumer } from '../consumer-api.ts';
import { createConsumer } from '../consumer.ts';

/** Reads values and breaks out of the loop at `until`. */
async function read(consumer: Consumer, until: string, beforeBreak: () => void = () => {}): Promise<string> {
  const values: string[] = [];
  for await (const { value } of consumer) {
    values.push(Buffer.from(value as Uint8Array).toString());
    if (values.at(-1) !== until) continue;
    beforeBreak();
    break;
  }
  return values.join(' ');
}

void describe('a loop', () => {
  scenario(
    'that exits redelivers its current record to the next loop',
    async ({ partition, client, commits }) => {
      partition.write('a', 'b', 'c', 'd');
      const consumer = consume(client);
      assert.equal(await read(consumer, 'b'), 'a b');
      assert.equal(await read(consumer, 'd'), 'b c d');
      await consumer.close();
      assert.deepEqual(commits, [3]);
    },
  );

  scenario(
    'that seeks and exits starts the next loop at the seek target',
    async ({ partition, client, commits }) => {
      partition.write('a', 'b', 'c', 'd');
      const consumer = consume(client);
      assert.equal(await read(consumer, 'c', () => consumer.seek(PARTITION_0, 1)), 'a b c');
      assert.equal(await read(consumer, 'd', () => consumer.seek(PARTITION_0, 'earliest')), 'b c d');
      assert.equal(await read(consumer, 'b', () => consumer.seek(PARTITION_0, 3)), 'a b');
      assert.equal(await read(consumer, 'd'), 'd');
      await consumer.close();
      assert.deepEqual(commits, [3]);
    },
  );

  scenario(
    'that pauses and exits redelivers its current record after resume',
    async ({ simulation, partition, client }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      assert.equal(await read(consumer, 'b', () => consumer.pause([PARTITION_0])), 'a b');
      const more = read(consumer, 'c');
      await simulation.sleep(1_000);
      consumer.resume([PARTITION_0]);
      assert.equal(await more, 'b c');
    },
  );

  scenario(
    'commits a record only after the next one is requested',
    async ({ simulation, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client, { autoCommit: { interval: 100 } });
      const records = consumer[Symbol.asyncIterator]();
      for (const done of [0, 1, 2]) {
        await records.next();
        await simulation.sleep(250);
        assert.equal(commits.at(-1), done);
      }
      const next = records.next();
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 3);
      await consumer.close();
      assert.equal((await next).done, true);
      assert.deepEqual(commits, [0, 1, 2, 3]);
    },
  );

  scenario(
    'retries a failed auto-commit at the next interval',
    async ({ simulation, partition, client, commits, commitErrors }) => {
      partition.write('a', 'b');
      const consumer = consume(client, { autoCommit: { interval: 100 } });
      const records = consumer[Symbol.asyncIterator]();
      await records.next();
      await records.next();
      commitErrors.push(ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.GROUP_AUTHORIZATION_FAILED);
      await simulation.sleep(1_000);
      assert.deepEqual(commitErrors, []);
      assert.equal(commits.at(-1), 1);
      await consumer.close();
    },
  );
});

void describe('a partition stream', () => {
  scenario(
    'ends when another loop starts, and its current record is redelivered',
    async ({ partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      const consumer = consume(client);
      const streams = consumer.partitionStreams();
      const { value: stream } = await streams.next();
      const records = stream![Symbol.asyncIterator]();
      assert.equal((await records.next()).done, false);
      await streams.return?.();
      assert.equal(await read(consumer, 'b'), 'a b');
      assert.equal((await records.next()).done, true);
      await consumer.close();
      assert.deepEqual(commits, [1]);
    },
  );
});

void describe('a finished run()', () => {
  scenario('releases held partitions for the next reader', async ({ simulation, partition, client }) => {
    partition.write('a', 'b', 'c');
    const consumer = consume(client);
    const stop = new AbortController();
    const run = consumer.run({
      signal: stop.signal,
      // One record in progress is enough to put the partition on hold.
      maxRecordsPerPartition: 1,
      handler: () => stop.abort(),
    });
    await run;
    assert.equal(await Promise.race([read(consumer, 'c'), simulation.sleep(5_000)]), 'b c');
  });

  scenario('commits nothing if the consumer has no group', async ({ partition, client }) => {
    partition.write('a');
    const consumer = createConsumer(client, { assign: [PARTITION_0], from: 'earliest' });
    const stop = new AbortController();
    await consumer.run({ signal: stop.signal, handler: () => stop.abort() });
    await consumer.close();
  });
});

void describe('log truncation during a loop', () => {
  scenario(
    'does not commit the current record',
    async ({ simulation, cluster, partition, client, commits }) => {
      partition.write('a', 'b', 'c');
      partition.write('gone');
      const consumer = consume(client, { autoCommit: { interval: 100 } });
      for (const broker of cluster.brokers)
        broker.on(
          { request: offsetForLeaderEpochRequest, response: offsetForLeaderEpochResponse },
          ({ topics }) =>
            newOffsetForLeaderEpochResponse({
              topics: topics.map(({ topic }) =>
                newOffsetForLeaderTopicResult({
                  topic,
                  partitions: [newEpochEndOffset({ partition: 0, leaderEpoch: 3, endOffset: 3 })],
                }),
              ),
            }),
        );
      const records = consumer[Symbol.asyncIterator]();
      await records.next();
      partition.truncate(3);
      partition.leader = 2;
      partition.epoch = 4;
      partition.write('d');
      await simulation.sleep(5_000);
      assert.ok(cluster.requests('OffsetForLeaderEpoch').length > 0);
      assert.equal(commits.at(-1), 0, 'a is still being processed');
      const values: string[] = [];
      for (;;) {
        const step = await records.next();
        values.push(Buffer.from(step.value!.value as Uint8Array).toString());
        if (values.at(-1) === 'd') break;
      }
      assert.equal(values.filter((value) => value === 'd').length, 1);
      assert.deepEqual(values.slice(0, 2), ['b', 'c']);
      await simulation.sleep(250);
      assert.equal(commits.at(-1), 3);
    },
  );
});

void describe('transactions', () => {
  /**
   * Producer 7 aborts a and b, then commits e. Producer 8 commits c, which precedes that abort marker. d is
   * not transactional.
   */
  function write(partition: ScriptedPartition): void {
    const batch = (producerId: number, ...values: string[]): Uint8Array =>
      buildBatch({
        producerId,
        producerEpoch: 0,
        baseSequence: 0,
        transactional: true,
        records: values.map((value) => ({ timestamp: 1, value: Buffer.from(value) })),
      });
    const marker = (producerId: number, type: 'abort' | 'commit'): Uint8Array =>
      buildEndTransactionBatch({ type, coordinatorEpoch: 0, timestamp: 1, producerId, producerEpoch: 0 });
    partition.store(batch(7, 'a'));
    partition.store(batch(8, 'c'));
    partition.store(batch(7, 'b'));
    partition.store(marker(7, 'abort'));
    partition.store(batch(7, 'e'));
    partition.store(marker(8, 'commit'));
    partition.write('d');
    partition.store(marker(7, 'commit'));
  }

  for (const { isolation, observed } of [
    { isolation: 'read_committed', observed: 'c e d' },
    { isolation: 'read_uncommitted', observed: 'a c b e d' },
  ] as const) {
    // Fetch everything in one response, and also one batch per response, so that the aborted transaction is
    // listed repeatedly.
    for (const batches of [Infinity, 1]) {
      scenario(
        `${isolation} with ${batches} batches per fetch delivers ${observed}`,
        async ({ simulation, cluster, partition, client, commits }) => {
          write(partition);
          cluster.broker(1).on(FETCH, (request, _, reply) => {
            const offset = request.topics[0]?.partitions[0]?.fetchOffset ?? 0;
            const response = cluster.fetch(1, request, (data, { batches: all }) => {
              const rest = all.filter((__, index) => index >= offset).slice(0, batches);
              const aborted = offset <= 3 ? [newAbortedTransaction({ producerId: 7, firstOffset: 0 })] : [];
              return {
                ...data,
                records: Buffer.concat(rest),
                abortedTransactions: request.isolationLevel === 1 ? aborted : null,
              };
            });
            if (hasRecordsOrErrors(response)) return response;
            void simulation.sleep(request.maxWaitMs).then(() => reply(response));
            return undefined;
          });
          const consumer = consume(client, { isolation, autoCommit: { interval: 100 } });
          const values: string[] = [];
          void (async (): Promise<void> => {
            for await (const { value } of consumer) values.push(Buffer.from(value as Uint8Array).toString());
          })();
          await simulation.sleep(2_000);
          assert.equal(values.join(' '), observed);
          // The commit includes the final marker, so the group shows no lag.
          assert.equal(commits.at(-1), 8);
          await consumer.close();
        },
      );
    }
  }
});
