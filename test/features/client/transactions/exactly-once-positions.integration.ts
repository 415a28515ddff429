// Tests that with exactlyOnce, only transactions commit the consumer offsets.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';

import { clusterForFile, createFilledTopic } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

/** TxnOffsetCommit v3 identifies the member, so that the coordinator can fence former members (KIP-447). */
const MEMBER_FENCING = { TxnOffsetCommit: 3 };

const testCluster = await clusterForFile();
const kafka = testCluster.use(
  connect({ brokers: testCluster.brokers, clientId: 'exactly-once-positions-test' }),
);

const createInput = (count: number, bytes: number): Promise<string> =>
  createFilledTopic(
    testCluster,
    Array.from({ length: count }, () => 'x'.repeat(bytes)),
  );

test('auto-commit does not overwrite offsets that transactions committed', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, MEMBER_FENCING)) return;
  const topic = await createInput(100, 10);
  await using consumer = kafka.consumer({
    topics: [topic],
    group: testCluster.uniqueName('eo-positions-group'),
    from: 'earliest',
    autoCommit: { interval: 300 },
  });
  const stop = new AbortController();
  let handled = 0;
  await kafka.exactlyOnce(consumer, {
    transactionalId: testCluster.uniqueName('eo-positions-id'),
    signal: stop.signal,
    handler: (records) => {
      handled += records.length;
      // Keep running for several auto-commit intervals after this transaction.
      if (handled === 100) void stimulusDelay(1_500).then(() => stop.abort());
    },
  });
  assert.equal(handled, 100);
  await consumer.commit();
  assert.equal((await consumer.committed())[0]?.offset, 100);
});

test('processes more data than the consumer buffer holds', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, MEMBER_FENCING)) return;
  const count = 12_000;
  const topic = await createInput(count, 1_000);
  await using consumer = kafka.consumer({
    topics: [topic],
    group: testCluster.uniqueName('eo-positions-group'),
    from: 'earliest',
    bufferBytes: 2 * 1024 * 1024,
  });
  const stop = new AbortController();
  using stallTimer = setTimeout(() => stop.abort(), 120_000);
  let handled = 0;
  await kafka.exactlyOnce(consumer, {
    transactionalId: testCluster.uniqueName('eo-positions-id'),
    signal: stop.signal,
    handler: (records) => {
      stallTimer.refresh();
      handled += records.length;
      if (handled === count) stop.abort();
    },
  });
  assert.equal(handled, count);
});

test('commits past the markers of trailing aborted transactions', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, MEMBER_FENCING)) return;
  const topic = await createInput(3, 10);
  const aborts = kafka.producer({ transactionalId: testCluster.uniqueName('eo-aborts') });
  const abort = async (): Promise<void> =>
    assert.rejects(
      aborts.transaction(async (tx) => {
        await tx.send(topic, { value: 'aborted' });
        throw new Error('abort it');
      }),
      /abort it/,
    );
  const group = testCluster.uniqueName('eo-positions-group');
  await using consumer = kafka.consumer({ topics: [topic], group, from: 'earliest' });
  const stop = new AbortController();
  const copying = kafka.exactlyOnce(consumer, {
    transactionalId: testCluster.uniqueName('eo-positions-id'),
    signal: stop.signal,
    handler: () => {},
  });
  /** Waits until the group has committed `end`. */
  const waitForCommit = async (end: number): Promise<void> => {
    await waitUntil(
      async () => consumer.assignment.length > 0 && (await consumer.committed())[0]?.offset === end,
      { timeoutMs: 120_000, intervalMs: 50, message: () => `offset ${end} was not committed` },
    );
  };
  await waitForCommit(3);
  await abort();
  await abort();
  await waitForCommit(7);
  stop.abort();
  await copying;
});
