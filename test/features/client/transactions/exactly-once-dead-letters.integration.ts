// Tests that with exactlyOnce and a dead-letter topic, each input record appears exactly once in either the
// output or the dead letters.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect, deadLetter, json, string, topic as topicOf } from '@moldau/client';

import { clusterForFile, topicCreator } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

const testCluster = await clusterForFile();
const kafka = testCluster.use(
  connect({ brokers: testCluster.brokers, clientId: 'exactly-once-dead-letters-test' }),
);
const newTopic = topicCreator(testCluster, kafka.admin, 'eo-letters');

/** Reads `count` committed records. */
async function read(
  topic: string,
  count: number,
): Promise<{ readonly value: string; readonly error: string }[]> {
  await using consumer = kafka.consumer({
    assign: [{ topic, partition: 0 }],
    from: 'earliest',
    isolation: 'read_committed',
  });
  const found: { readonly value: string; readonly error: string }[] = [];
  for await (const { value, headers } of consumer) {
    const error = headers.get('moldau.dlt.error.message');
    found.push({ value: Buffer.from(value ?? []).toString(), error: Buffer.from(error ?? []).toString() });
    if (found.length === count) break;
  }
  return found;
}

test('dead-letters permanent handler failures and serde failures without loss or duplicates', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { TxnOffsetCommit: 3 })) return;
  const [input, output, deadLetterTopic] = [await newTopic(2), await newTopic(1), await newTopic(1)];
  const group = testCluster.uniqueName('eo-letters-group');
  await using producer = kafka.producer();
  const values = Array.from({ length: 60 }, (_, n) => (n === 31 ? 'this is no JSON' : JSON.stringify({ n })));
  await producer.sendMany(
    input,
    values.map((value, n) => ({ key: `k${n % 5}`, value })),
  );
  const typed = topicOf(input, { key: string(), value: json<{ n: number }>() });
  await using consumer = kafka.consumer({ topics: [typed], group, from: 'earliest' });
  const stop = new AbortController();
  const running = kafka.exactlyOnce(consumer, {
    transactionalId: testCluster.uniqueName('eo-letters-id'),
    maxRecords: 20,
    retry: { attempts: 2, backoff: { initial: 10 } },
    onFailure: deadLetter(deadLetterTopic),
    signal: stop.signal,
    handler: async (records, tx) => {
      for (const { value } of records) {
        await tx.send(output, { value: String(value.n) });
        if (value.n % 25 === 7) throw new Error(`poison ${value.n}`);
      }
    },
  });
  const passed = await read(output, 56);
  const failed = await read(deadLetterTopic, 4);
  const end = await consumer.endOffsets();
  stop.abort();
  await running;
  const expected = Array.from({ length: 60 }, (_, n) => n).filter((n) => n !== 31 && n % 25 !== 7);
  assert.deepEqual(
    passed.map(({ value }) => Number(value)).toSorted((a, b) => a - b),
    expected,
  );
  assert.deepEqual(
    failed.map(({ value }) => value).toSorted(),
    ['this is no JSON', ...[7, 32, 57].map((n) => JSON.stringify({ n }))].toSorted(),
  );
  assert.deepEqual(
    failed
      .filter(({ value }) => value.startsWith('{'))
      .map(({ error }) => error)
      .toSorted(),
    ['poison 32', 'poison 57', 'poison 7'],
  );
  const committed = await consumer.committed();
  assert.deepEqual(
    new Map(committed.map(({ partition, offset }) => [partition, offset])),
    new Map(end.map(({ partition, offset }) => [partition, offset])),
  );
});
