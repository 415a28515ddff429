// Tests that a paused partition keeps its position but gives up memory that others need.

import assert from 'node:assert/strict';
import { it } from 'node:test';

import {
  newEpochEndOffset,
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/messages/offset-for-leader-epoch';

import { forEachSeed } from '../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

const at = (partition: number): { topic: string; partition: number } => ({ topic: 't', partition });

void it('paused partitions with full buffers neither block others nor lose records', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    const partitions = cluster.topic(
      't',
      Array.from({ length: 4 }, () => ({ leader: 1, epoch: 3 })),
    );
    const large = 'x'.repeat(30_000);
    for (const index of [0, 1, 2]) partitions[index]!.write(`${index}a`, `${index}b${large}`);
    await cluster.listen();
    const client = cluster.client();
    const assign = [0, 1, 2, 3].map(at);
    const consumer = createConsumer(client, { assign, from: 'earliest', bufferBytes: 64 * 1024 });
    consumer.start();
    await simulation.sleep(3_000);
    // Leave one partition in the middle of its batch.
    const records = consumer[Symbol.asyncIterator]();
    const next = async (): Promise<string> =>
      Buffer.from((await records.next()).value!.value as Uint8Array)
        .toString()
        .slice(0, 2);
    const observed = [await next()];
    const startedPartition = Number(observed[0]![0]);
    consumer.pause([0, 1, 2].map(at));
    partitions[3]!.write('3a');
    observed.push(await next());
    assert.deepEqual(observed, [`${startedPartition}a`, '3a']);
    consumer.resume([0, 1, 2].map(at));
    for (let count = 0; count < 5; count++) observed.push(await next());
    assert.deepEqual(observed.toSorted(), ['0a', '0b', '1a', '1b', '2a', '2b', '3a']);
    await consumer.close();
    await client.close();
  }));

void it('recovers from truncation while paused in the middle of a large batch', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation, { brokers: 2 });
    const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
    partition!.write('a', `b${'x'.repeat(40_000)}`);
    partition!.write('gone');
    for (const broker of cluster.brokers)
      broker.on(
        { request: offsetForLeaderEpochRequest, response: offsetForLeaderEpochResponse },
        ({ topics }) =>
          newOffsetForLeaderEpochResponse({
            topics: topics.map(({ topic }) =>
              newOffsetForLeaderTopicResult({
                topic,
                partitions: [newEpochEndOffset({ partition: 0, leaderEpoch: 3, endOffset: 2 })],
              }),
            ),
          }),
      );
    await cluster.listen();
    const client = cluster.client();
    const consumer = createConsumer(client, {
      assign: [at(0)],
      from: 'earliest',
      bufferBytes: 64 * 1024,
    });
    const records = consumer[Symbol.asyncIterator]();
    const next = async (): Promise<string> =>
      Buffer.from((await records.next()).value!.value as Uint8Array)
        .toString()
        .slice(0, 1);
    const observed = [await next()];
    consumer.pause([at(0)]);
    const waiting = next();
    await simulation.sleep(1_000);
    partition!.truncate(2);
    partition!.leader = 2;
    partition!.epoch = 4;
    partition!.write('d');
    await client.refreshMetadata();
    await simulation.sleep(2_000);
    assert.ok(cluster.requests('OffsetForLeaderEpoch').length > 0);
    consumer.resume([at(0)]);
    observed.push(await waiting, await next());
    assert.deepEqual(observed, ['a', 'b', 'd']);
    await consumer.close();
    await client.close();
  }));
