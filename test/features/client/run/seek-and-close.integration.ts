// Tests what `run` commits after a seek while handlers are running, and when a handler closes the consumer.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect, KafkaError } from '@moldau/client';
import { fetchChannel } from '@moldau/client/diagnostics';
import { waitUntil } from '@moldau/runtime/test-support';

import { clusterForFile, createFilledTopic } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

const testCluster = await clusterForFile();
const kafka = testCluster.use(connect({ brokers: testCluster.brokers, clientId: 'moved-and-closed-test' }));

/** Creates a single-partition topic with these values, and a new group name. */
async function createTopicWith(
  values: readonly string[],
): Promise<{ readonly topic: string; readonly group: string }> {
  return {
    topic: await createFilledTopic(testCluster, values),
    group: testCluster.uniqueName('moved-group'),
  };
}

function text(value: Uint8Array | null): string {
  return new TextDecoder().decode(value ?? undefined);
}

test('after a backward seek during a handler, replayed records are committed only once processed', async (t) => {
  const { topic, group } = await createTopicWith(['a', 'b', 'c', 'd']);
  const consumer = kafka.consumer({ topics: [topic], group, from: 'earliest', autoCommit: { interval: 50 } });
  const called: string[] = [];
  const enteredC = Promise.withResolvers<AbortSignal>();
  const releaseC = Promise.withResolvers<void>();
  const enteredReplay = Promise.withResolvers<void>();
  const releaseReplay = Promise.withResolvers<void>();
  const running = consumer.run({
    concurrency: 4,
    handler: async ({ value }, { signal }) => {
      called.push(text(value));
      if (called.length === 3) {
        enteredC.resolve(signal);
        await releaseC.promise;
      } else if (called.length === 4) {
        enteredReplay.resolve();
        await releaseReplay.promise;
      }
    },
  });
  const signal = await enteredC.promise;
  const refetched = Promise.withResolvers<void>();
  const onFetch = (): void => refetched.resolve();
  fetchChannel.subscribe(onFetch);
  t.after(() => fetchChannel.unsubscribe(onFetch));
  consumer.seek({ topic, partition: 0 }, 0);
  assert.ok(signal.reason instanceof KafkaError);
  assert.equal(signal.reason.code, 'POSITION_MOVED');
  // The replay is queued until the handler from before the seek finishes.
  await refetched.promise;
  // A round trip lets the consumer dispatch what it has fetched.
  await consumer.committed();
  assert.deepEqual(called, ['a', 'b', 'c']);
  releaseC.resolve();
  await enteredReplay.promise;
  await consumer.commit();
  const [committed] = await consumer.committed();
  assert.equal(committed?.offset, 0, 'a crash at this point must replay all records');
  releaseReplay.resolve();
  await waitUntil(() => called.length >= 7, { intervalMs: 20 });
  await consumer.close();
  await running;
  assert.deepEqual(called, ['a', 'b', 'c', 'a', 'b', 'c', 'd']);
});

test('when a handler closes the consumer, its record is committed and later records are not', async () => {
  const { topic, group } = await createTopicWith(['a', 'b', 'end', 'x']);
  const seen: string[] = [];
  await using consumer = kafka.consumer({ topics: [topic], group, from: 'earliest' });
  await consumer.run({
    // Without a timeout, the test hangs if close() waits for the handler that called it.
    drainTimeout: Infinity,
    handler: async ({ value }) => {
      seen.push(text(value));
      if (text(value) === 'end') await consumer.close();
    },
  });
  await consumer.close();
  assert.deepEqual(seen, ['a', 'b', 'end']);
  await using next = kafka.consumer({ topics: [topic], group, from: 'earliest' });
  for await (const { value } of next) {
    assert.equal(text(value), 'x');
    break;
  }
});

test('a handler of run or exactlyOnce can close the client', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { TxnOffsetCommit: 3 })) return;
  const { topic, group } = await createTopicWith(['a', 'b']);
  for (const value of ['a', 'b']) {
    const client = connect({
      brokers: testCluster.brokers,
      clientId: 'closed-by-its-handler',
      closeTimeout: 3_600_000,
    });
    const consumer = client.consumer({ topics: [topic], group, from: 'earliest' });
    const seen: string[] = [];
    const handler = async (record: { readonly value: Uint8Array | null }): Promise<void> => {
      seen.push(text(record.value));
      if (seen.length === 1) await client.close();
    };
    if (value === 'a') await consumer.run({ handler, drainTimeout: Infinity });
    else
      await client.exactlyOnce(consumer, {
        transactionalId: testCluster.uniqueName('closed'),
        maxRecords: 1,
        handler: async ([record]) => handler(record!),
      });
    await client.close();
    assert.deepEqual(seen, [value]);
  }
  await using reader = kafka.consumer({ assign: [{ topic, partition: 0 }], group });
  const [committed] = await reader.committed();
  assert.equal(committed?.offset, 2);
});
