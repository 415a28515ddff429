// Tests that an aborted loop stops before the next buffered record, and that the next loop resumes there.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';

import { clusterForFile, createFilledTopic, numberedValues } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();
const kafka = testCluster.use(connect({ brokers: testCluster.brokers, clientId: 'aborted-loops-test' }));
const topic = await createFilledTopic(testCluster, numberedValues(1_000));

test('aborting records() stops before the next record', async () => {
  await using consumer = kafka.consumer({ assign: [{ topic, partition: 0, offset: 0 }] });
  const stop = new AbortController();
  const seen: number[] = [];
  const loop = async (): Promise<void> => {
    for await (const { offset } of consumer.records({ signal: stop.signal })) {
      seen.push(offset);
      if (offset === 2) stop.abort();
    }
  };
  await assert.rejects(loop(), { code: 'ABORTED' });
  assert.deepEqual(seen, [0, 1, 2]);
  for await (const { offset } of consumer) {
    assert.equal(offset, 3);
    break;
  }
});

test('aborting batches() stops before the next batch', async () => {
  await using consumer = kafka.consumer({ assign: [{ topic, partition: 0, offset: 0 }] });
  const stop = new AbortController();
  const seen: number[] = [];
  const loop = async (): Promise<void> => {
    for await (const { nextOffset } of consumer.batches({ max: 10, signal: stop.signal })) {
      seen.push(nextOffset);
      if (nextOffset === 30) stop.abort();
    }
  };
  await assert.rejects(loop(), { code: 'ABORTED' });
  assert.deepEqual(seen, [10, 20, 30]);
  for await (const { records } of consumer.batches({ max: 10 })) {
    assert.equal(records[0]!.offset, 30);
    break;
  }
});
