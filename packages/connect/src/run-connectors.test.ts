// Tests the sink runtime against a real broker, with destinations that fail in various ways.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, json, string, topic } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { defineSink, type RecordTarget, RetriableError, type SinkRecord } from './connector.ts';
import { type ConnectorNews, runConnectors, type RunningConnectors } from './run-connectors.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });

interface Started {
  readonly running: RunningConnectors;
  readonly news: ConnectorNews[];
}

/** Runs one sink that uses `writer`. */
async function sink(
  broker: TestBroker,
  target: RecordTarget,
  settings: Readonly<Record<string, unknown>> = {},
): Promise<Started> {
  const own = [defineSink({ name: 'own', doc: 'for the test', settings: {}, open: () => target })];
  const news: ConnectorNews[] = [];
  const running = await runConnectors({
    kafka: { brokers: broker.brokers },
    own,
    connectors: { shop: { 'connector.class': 'own', topics: 'clicks', ...settings } },
    tell: (each) => news.push(each),
  });
  return { running, news };
}

async function send(broker: TestBroker, ...values: readonly number[]): Promise<void> {
  await using kafka = connect({ brokers: broker.brokers });
  await kafka.producer().sendMany(
    clicks,
    values.map((value) => ({ key: 'k', value })),
  );
}

const numbers = (records: readonly SinkRecord[]): unknown[] => records.map(({ value }) => value);

async function until(done: () => boolean): Promise<void> {
  while (!done()) await new Promise((resolve) => setTimeout(resolve, 5));
}

void test('commits only stored records, and a restarted worker resumes after them', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await send(broker, 1, 2, 3);
  const first: unknown[] = [];
  const one = await sink(broker, {
    write: (records) => Promise.resolve(void first.push(...numbers(records))),
  });
  await until(() => first.length === 3);
  await one.running.close();

  // This run never stores the records, so the next run receives them again.
  await send(broker, 4, 5);
  let tried = false;
  const two = await sink(broker, {
    write: () => {
      tried = true;
      return Promise.reject(new RetriableError('the disk is full'));
    },
  });
  await until(() => tried && two.running.status[0]!.state === 'waiting');
  assert.equal(two.running.status[0]!.trouble, 'the disk is full');
  await two.running.close();
  assert.deepEqual(
    two.news.map(({ message }) => message),
    ['the disk is full. Retrying until it succeeds.'],
  );

  const last: unknown[] = [];
  const three = await sink(broker, {
    write: (records) => Promise.resolve(void last.push(...numbers(records))),
  });
  await until(() => last.length === 2);
  await three.running.close();
  assert.deepEqual(
    [first, last],
    [
      [1, 2, 3],
      [4, 5],
    ],
  );
});

void test('reports a missing topic, and resumes once it is created', async () => {
  await using broker = await startBroker({ settings: { 'auto.create.topics.enable': false } });
  const given: unknown[] = [];
  const { running, news } = await sink(broker, {
    write: (records) => Promise.resolve(void given.push(...numbers(records))),
  });
  await until(() => running.status[0]!.state === 'waiting');
  assert.match(running.status[0]!.trouble!, /clicks/);
  assert.match(news[0]!.message, /clicks.* Waiting for it to become available\.$/);
  await broker.createTopic('clicks');
  await send(broker, 1);
  await until(() => given.length === 1 && running.status[0]!.state === 'running');
  await running.close();
});

void test('redelivers the same records in order after a retriable failure', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await send(broker, 1, 2, 3);
  const calls: unknown[][] = [];
  const { running, news } = await sink(broker, {
    write: (records) => {
      calls.push(numbers(records));
      return calls.length < 3 ? Promise.reject(new RetriableError('away')) : Promise.resolve();
    },
  });
  await until(() => running.status[0]!.records === 3);
  assert.deepEqual(calls, [
    [1, 2, 3],
    [1, 2, 3],
    [1, 2, 3],
  ]);
  assert.equal(running.status[0]!.state, 'running');
  assert.equal(news.at(-1)!.message, 'the destination has recovered');
  await running.close();
});

void test('fails at a rejected record, and reports its offset and a remedy', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await send(broker, 1, 2);
  const { running } = await sink(broker, {
    write: (records, { refuse }) => Promise.resolve(refuse(records[1]!, new Error('no such field'))),
  });
  await running.ended();
  const { state, trouble } = running.status[0]!;
  assert.equal(state, 'failed');
  assert.match(trouble!, /clicks-0 at offset 1 was rejected: no such field.*errors.tolerance=all/);
  await running.close();
});

void test('redelivers the record that failed the connector after a restart', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await send(broker, 1, 2, 3);
  const target = (mends: boolean, kept: unknown[] = []): RecordTarget => ({
    write: (records, { refuse }) => {
      for (const record of records)
        if (record.value === 2 && !mends) refuse(record, new Error('not yet'));
        else kept.push(record.value);
      return Promise.resolve();
    },
  });
  const first = await sink(broker, target(false));
  await first.running.ended();
  await first.running.close();
  await send(broker, 4);
  const kept: unknown[] = [];
  const second = await sink(broker, target(true, kept));
  await until(() => kept.includes(4));
  await second.running.close();
  assert.ok(kept.includes(2));

  // The files sink tracks its own offsets. They must not advance past the failed record.
  await kafka.producer().send('clicks', { key: null, value: Buffer.from('{') });
  await send(broker, 5);
  const folder = mkdtempSync(join(tmpdir(), 'moldau-'));
  const archive = async (settings: object): Promise<RunningConnectors> =>
    runConnectors({
      kafka: { brokers: broker.brokers },
      connectors: { archive: { 'connector.class': 'files', topics: 'clicks', folder, ...settings } },
    });
  const stopped = await archive({});
  await stopped.ended();
  await stopped.close();
  // All earlier records are stored, so an operator who moves the offset past this record skips nothing else.
  const [committed] = await kafka.admin.groups.committed('connect-archive');
  assert.equal(committed?.offset, 4);
  await send(broker, 6);
  const tolerant = await archive({ 'errors.tolerance': 'all', 'flush.size': 1 });
  await until(() => tolerant.status[0]!.records > 0 && tolerant.status[0]!.lag === 0);
  assert.equal(tolerant.status[0]!.passedOver, 1);
  await tolerant.close();
  rmSync(folder, { recursive: true });
});

void test('writes records rejected by the destination or the converter to the dead-letter topic, with the reason', async () => {
  await using broker = await startBroker({ topics: { clicks: 1, letters: 1 } });
  await send(broker, 1, 2);
  await using kafka = connect({ brokers: broker.brokers });
  await kafka.producer().send('clicks', { key: null, value: Buffer.from('{') });
  await send(broker, 4);
  const kept: unknown[] = [];
  const { running } = await sink(
    broker,
    {
      write: (records, { refuse }) => {
        for (const record of records)
          if (record.value === 2) refuse(record, new TypeError('two is rejected'));
          else kept.push(record.value);
        return Promise.resolve();
      },
    },
    { 'errors.tolerance': 'all', 'errors.deadletterqueue.topic.name': 'letters' },
  );
  await until(() => running.status[0]!.records === 4);
  await running.close();
  assert.deepEqual(kept, [1, 4]);
  const letters = [];
  for await (const letter of kafka.consumer({
    assign: [{ topic: 'letters', partition: 0 }],
    from: 'earliest',
  })) {
    letters.push(letter);
    if (letters.length === 2) break;
  }
  const told = letters.map(({ value, headers }) => [
    Buffer.from(value!).toString(),
    headers.text('__connect.errors.offset'),
    headers.text('__connect.errors.stage'),
    headers.text('__connect.errors.exception.class.name'),
    headers.text('__connect.errors.connector.name'),
  ]);
  assert.deepEqual(
    told.toSorted(([, a], [, b]) => Number(a) - Number(b)),
    [
      ['2', '1', 'TASK_PUT', 'TypeError', 'shop'],
      ['{', '2', 'VALUE_CONVERTER', 'DataError', 'shop'],
    ],
  );
});

void test('a slow partition does not block other partitions', async () => {
  await using broker = await startBroker({ topics: { clicks: 2 } });
  await using kafka = connect({ brokers: broker.brokers });
  const { promise: free, resolve: letGo } = Promise.withResolvers<void>();
  const written: string[] = [];
  const { running } = await sink(broker, {
    write: async (records) => {
      if (records[0]!.partition === 0) await free;
      written.push(...records.map(({ partition, value }) => `${partition}:${String(value)}`));
    },
  });
  const producer = kafka.producer();
  for (const value of [1, 2])
    for (const partition of [0, 1]) await producer.send(clicks, { key: 'k', value, partition });
  await until(() => written.length === 2);
  assert.deepEqual(written, ['1:1', '1:2']);
  letGo();
  await until(() => written.length === 4);
  assert.deepEqual(written.slice(2), ['0:1', '0:2']);
  await running.close();
});

void test('closes while the destination is unavailable and all in-flight slots are retrying', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await send(broker, 1);
  const away = { write: () => Promise.reject(new RetriableError('away')) };
  const { running } = await sink(broker, away, { 'max.in.flight.requests': 1 });
  await until(() => running.status[0]!.state === 'waiting');
  await running.close();
});

void test('resumes after the broker is killed', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const written = new Set<unknown>();
  const { running } = await sink(broker, {
    write: (records) => Promise.resolve(records.forEach(({ value }) => written.add(value))),
  });
  await send(broker, 1, 2);
  await until(() => written.size === 2);
  await broker.restart('power-cut');
  await send(broker, 3, 4);
  await until(() => written.size === 4);
  await running.close();
});

void test('releases the partitions of a killed process after ten seconds', async () => {
  await using broker = await startBroker({ clock: 'manual', topics: { clicks: 1 } });
  await send(broker, 1);
  const mortal = connect({ brokers: broker.brokers });
  let written = 0;
  const target = { write: () => Promise.resolve(void written++) };
  const running = await runConnectors({
    kafka: mortal,
    own: [defineSink({ name: 'own', doc: 'for the test', settings: {}, open: () => target })],
    connectors: { shop: { 'connector.class': 'own', topics: 'clicks' } },
  });
  await until(() => written === 1);
  await mortal.cluster.close();
  await using kafka = connect({ brokers: broker.brokers });
  const members = async (): Promise<number> =>
    (await kafka.admin.groups.describe('connect-shop')).members.length;
  assert.equal(await members(), 1);
  await broker.clock.advance(10_000);
  assert.equal(await members(), 0);
  await running.close().catch(() => {});
});
