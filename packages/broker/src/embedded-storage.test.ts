import assert from 'node:assert/strict';
import test from 'node:test';
import { testBatch } from './testing/batches.ts';
import { createTopic, fetch, produce } from './testing/calls.ts';
import { simulate } from './testing/simulated-cluster.ts';

test('a broker restarts repeatedly and serves reads on a full disk', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1);
    await produce(client, 'topic', testBatch(['kept']));
    await cluster.stop();
    for (let start = 0; start < 50; start++) {
      cluster.disk.setCapacity(0);
      await cluster.start();
      const { errorCode, highWatermark } = await fetch(await cluster.connect(), 'topic', 0);
      assert.deepEqual([errorCode, highWatermark], [0, 1]);
      cluster.processCrash();
    }
  }));
