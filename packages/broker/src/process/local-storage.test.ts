import assert from 'node:assert/strict';
import test from 'node:test';
import { testBatch } from '../../test-support/batches.ts';
import { createTopic, fetch, produce } from '../../test-support/requests/topics.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';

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
