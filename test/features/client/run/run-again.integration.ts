// Tests that after `run` ends, the next run or loop resumes at the first unprocessed record.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';

import { clusterForFile, createFilledTopic, numberedValues } from '../cluster-under-test.ts';

const RECORDS = 1_000;

const testCluster = await clusterForFile();
const kafka = testCluster.use(connect({ brokers: testCluster.brokers, clientId: 'run-again-test' }));

async function createConsumer() {
  const topics = [await createFilledTopic(testCluster, numberedValues(RECORDS))];
  return kafka.consumer({ topics, group: testCluster.uniqueName('run-again-group'), from: 'earliest' });
}

test('the next run receives records that were prefetched but not processed', async () => {
  await using consumer = await createConsumer();
  const seen: number[] = [];
  for (const last of [9, 19, RECORDS - 1]) {
    const stop = new AbortController();
    await consumer.run({
      signal: stop.signal,
      handler: ({ offset }) => {
        seen.push(offset);
        if (offset === last) stop.abort();
      },
    });
    assert.equal((await consumer.committed())[0]?.offset, last + 1);
  }
  assert.deepEqual(
    seen,
    Array.from({ length: RECORDS }, (_, i) => i),
  );
});

test('after a handler error, the next run or loop starts with the failed record', async () => {
  await using consumer = await createConsumer();
  for (let round = 0; round < 2; round++) {
    const seen: number[] = [];
    await assert.rejects(
      consumer.run({
        retry: { attempts: 1 },
        handler: ({ offset }) => {
          seen.push(offset);
          if (offset === 10) throw new Error('this one fails');
        },
      }),
      /this one fails/,
    );
    assert.deepEqual(seen, round === 0 ? [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10] : [10]);
  }
  let next = 10;
  for await (const { offset } of consumer) {
    assert.equal(offset, next++);
    if (next === RECORDS) break;
  }
});
