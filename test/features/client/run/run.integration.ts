// Tests `run` on a real cluster: retries, dead letters and the commit on stop.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ConsumerRecord, deadLetter, json, string, topic as topicOf } from '@moldau/client';
import { createAdmin } from '@moldau/client/admin';
import { openCluster } from '@moldau/client/cluster';
import { createConsumer, createProducer } from '@moldau/client/test-support/internals';
import { createMembership } from '@moldau/client/service';
import { waitUntil } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { clusterForFile, topicCreator } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers, clientId: 'run-test' }));
const producer = testCluster.use(createProducer(cluster));
const newTopic = topicCreator(testCluster, createAdmin(cluster), 'run-topic');

test('order by key: keeps each key in order, retries in place, and dead-letters handler and serde failures', async () => {
  const [input, deadLetterTopic] = [await newTopic(3), await newTopic(1)];
  const group = testCluster.uniqueName('run-group');
  for (let i = 0; i < 300; i++)
    void producer.send(input, { key: `k${i % 10}`, value: JSON.stringify({ n: i }) });
  void producer.send(input, { key: 'k3', value: 'this is no JSON', headers: { trace: 'abc' } });
  await producer.flush();
  const typed = topicOf(input, { key: string(), value: json<{ n: number }>() });
  const consumer = createConsumer(
    cluster,
    { topics: [typed], group, from: 'earliest' },
    { createMembership, deadLetters: () => producer },
  );
  const stop = new AbortController();
  const seen = new Map<string, number[]>();
  const calls = new Map<number, number>();
  let handled = 0;
  const all = Promise.withResolvers<void>();
  const running = consumer.run({
    concurrency: 8,
    order: 'key',
    retry: { attempts: 3, backoff: { initial: 10 } },
    onFailure: deadLetter(deadLetterTopic),
    signal: stop.signal,
    handler: async ({ key, value: { n } }) => {
      calls.set(n, (calls.get(n) ?? 0) + 1);
      await stimulusDelay(n % 5);
      if (n === 42) throw new Error('poison');
      if (n === 43 && calls.get(n) === 1) throw new Error('only once');
      const previous = seen.get(key) ?? [];
      seen.set(key, [...previous, n]);
      if (++handled === 299) all.resolve();
    },
  });
  const dead = await readSome(deadLetterTopic, 2);
  await Promise.race([all.promise, running]);
  stop.abort();
  await running;
  await consumer.close();
  for (const [key, numbers] of seen)
    assert.deepEqual(
      numbers,
      Array.from({ length: 30 }, (_, i) => i * 10 + Number(key.slice(1))).filter((n) => n !== 42),
    );
  assert.deepEqual([calls.get(42), calls.get(43), calls.get(44)], [3, 2, 1]);
  const lag = await createAdmin(cluster).groups.lag(group);
  assert.equal(lag.total, 0, 'everything is committed');
  const headerValues = (name: string): (string | undefined)[] =>
    dead.map(({ headers }) => headers.text(name)).sort((a, b) => String(a).localeCompare(String(b)));
  assert.deepEqual(dead.map(({ value }) => Buffer.from(value as Uint8Array).toString()).sort(), [
    'this is no JSON',
    '{"n":42}',
  ]);
  assert.deepEqual(headerValues('moldau.dlt.topic'), [input, input]);
  assert.deepEqual(headerValues('moldau.dlt.attempts'), ['0', '3']);
  assert.deepEqual(headerValues('moldau.dlt.error.code'), ['DESERIALIZATION_FAILED', undefined]);
  assert.deepEqual(headerValues('trace'), ['abc', undefined]);
});

test('stop: the next run resumes at the failed record', async () => {
  const input = await newTopic(1);
  const group = testCluster.uniqueName('run-group');
  for (let i = 0; i < 20; i++) void producer.send(input, { value: String(i) });
  await producer.flush();
  const run = async (fails: boolean): Promise<string[]> => {
    const consumer = createConsumer(
      cluster,
      { topics: [input], group, from: 'earliest' },
      { createMembership },
    );
    const stop = new AbortController();
    const handled: string[] = [];
    const poison = new Error('poison');
    const running = consumer.run({
      retry: { attempts: 1 },
      signal: stop.signal,
      handler: ({ value }) => {
        const text = Buffer.from(value!).toString();
        if (fails && text === '7') throw poison;
        handled.push(text);
        if (text === '19') stop.abort();
      },
    });
    if (fails) await assert.rejects(running, (error) => error === poison);
    else await running;
    await consumer.close();
    return handled;
  };
  assert.deepEqual(await run(true), ['0', '1', '2', '3', '4', '5', '6']);
  assert.deepEqual(
    await run(false),
    Array.from({ length: 13 }, (_, i) => String(i + 7)),
  );
});

test('a stuck handler keeps its assignment and membership while other partitions progress', async () => {
  const input = await newTopic(2);
  const group = testCluster.uniqueName('run-group');
  for (let i = 0; i < 10; i++) void producer.send(input, { partition: i % 2, value: String(i) });
  await producer.flush();
  const consumer = createConsumer(
    cluster,
    {
      topics: [input],
      group,
      from: 'earliest',
      protocol: 'classic',
      sessionTimeout: 6_000,
      heartbeatInterval: 500,
    },
    { createMembership },
  );
  const stop = new AbortController();
  const handled: string[] = [];
  const running = consumer.run({
    concurrency: 2,
    watchdog: { after: 500 },
    drainTimeout: 100,
    signal: stop.signal,
    handler: async ({ value, partition }, { signal }) => {
      if (partition === 0) await new Promise((resolve) => signal.addEventListener('abort', resolve));
      else handled.push(Buffer.from(value!).toString());
    },
  });
  const generation = (): number | undefined => consumer.groupMetadata?.generationId;
  await waitUntil(() => handled.length >= 5, { intervalMs: 50 });
  const before = generation();
  // The handler stays stuck for longer than the session timeout.
  await stimulusDelay(7_000);
  await waitUntil(() => consumer.status.state === 'stalled', { timeoutMs: 120_000 });
  assert.equal(generation(), before);
  assert.equal(consumer.assignment.length, 2);
  const { status } = consumer;
  assert.match(status.state === 'stalled' ? status.reason : status.state, /-0 offset 0/);
  stop.abort();
  await running;
  await consumer.close();
  assert.deepEqual(handled, ['1', '3', '5', '7', '9']);
});

async function readSome(topic: string, count: number): Promise<ConsumerRecord[]> {
  const consumer = createConsumer(
    cluster,
    { assign: [{ topic, partition: 0, offset: 0 }] },
    { createMembership },
  );
  const records: ConsumerRecord[] = [];
  while (records.length < count) {
    const taken = await consumer.source.poll(100, AbortSignal.timeout(120_000));
    records.push(...(taken?.records ?? []));
  }
  await consumer.close();
  return records;
}
