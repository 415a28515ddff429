import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { testBatch } from '../batches.ts';
import { createTopic, produce, readAll } from '../requests/topics.ts';
import { DisconnectedError } from './simulated-client.ts';
import { simulate, SimulatedCluster } from './simulated-cluster.ts';

test('acknowledged records survive a power failure, a process crash and a graceful shutdown', () =>
  simulate({ seed: 3 }, async (cluster) => {
    let client = await cluster.connect();
    assert.equal((await createTopic(client, 'topic')).errorCode, ErrorCode.NONE);
    const written: string[] = [];
    for (const shutdown of ['powerCut', 'processCrash', 'stop'] as const) {
      written.push(shutdown);
      assert.equal((await produce(client, 'topic', testBatch([shutdown]))).errorCode, ErrorCode.NONE);
      await cluster[shutdown]();
      await client.whenClosed;
      await cluster.start();
      client = await cluster.connect();
      assert.deepEqual(
        (await readAll(client, 'topic')).map(({ value }) => value),
        written,
      );
    }
  }));

test('a request in flight when the process dies gets no response', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    const response = produce(client, 'topic', testBatch(['lost']));
    cluster.powerCut();
    await assert.rejects(response, DisconnectedError);
    await assert.rejects(cluster.connect(), DisconnectedError);
  }));

test('a second process cannot open the data directory', () =>
  simulate({}, async (cluster) => {
    assert.match((await cluster.startSecond()).message, /is in use .*another process/);
    const client = await cluster.connect();
    assert.equal((await createTopic(client, 'still-served')).errorCode, ErrorCode.NONE);
  }));

test('the same seed gives the same run', async () => {
  const run = async (seed: number): Promise<string> => {
    const cluster = new SimulatedCluster({ seed });
    return cluster.scheduler.run(
      (async () => {
        await cluster.start();
        const client = await cluster.connect();
        const topic = await createTopic(client, 'topic');
        for (let i = 0; i < 5; i++) await produce(client, 'topic', testBatch([`${i}`]));
        await cluster.stop();
        return `${Buffer.from(topic.topicId).toString('hex')} ${cluster.scheduler.clock.monotonic()} ${cluster.disk.operations}`;
      })(),
    );
  };
  assert.equal(await run(7), await run(7));
  assert.notEqual(await run(7), await run(8));
});
