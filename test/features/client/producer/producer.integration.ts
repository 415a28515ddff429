// Tests against a real cluster that acknowledged records are stored unchanged at the reported offsets.
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { describe, it } from 'node:test';
import { type KafkaError, string, topic } from '@moldau/client';
import { createAdmin } from '@moldau/client/admin';
import { openCluster } from '@moldau/client/cluster';
import { sendChannel } from '@moldau/client/diagnostics';
import { createProducer, partitionForKey } from '@moldau/client/test-support/internals';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile, RECENT, topicCreator } from '../cluster-under-test.ts';
import { storedRecords } from './stored-records.ts';

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers }));
const newTopic = topicCreator(testCluster, createAdmin(cluster), 'producer');

describe('send', () => {
  it('stores the key, value, headers and timestamp and returns the position', async () => {
    const name = await newTopic(3);
    await using producer = createProducer(cluster);
    const headers = [
      ['a', '1'],
      ['a', null],
      ['b', new Uint8Array([255])],
    ] as const;
    const stored = await producer.send(name, { key: 'k', value: 'v', headers, timestamp: RECENT });
    const partition = partitionForKey(Buffer.from('k'), 3);
    assert.deepEqual(stored, { topic: name, partition, offset: 0, timestamp: RECENT });
    const [record] = await storedRecords(cluster, name, partition);
    assert.equal(record?.key, 'k');
    assert.equal(record?.value, 'v');
    assert.equal(record?.timestamp, RECENT);
    assert.deepEqual(
      record?.headers.map(({ key, value }) => [key, value === null ? null : [...value]]),
      [
        ['a', [49]],
        ['a', null],
        ['b', [255]],
      ],
    );
  });

  it('preserves the call order and returns a distinct offset for each record', async () => {
    const name = await newTopic();
    await using producer = createProducer(cluster, { batchSize: 1000 });
    const sent = await Promise.all(
      Array.from({ length: 2000 }, (_, index) => producer.send(name, { value: `v${index}` })),
    );
    assert.deepEqual(
      sent.map(({ offset }) => offset),
      Array.from({ length: 2000 }, (_, index) => index),
    );
    const records = await storedRecords(cluster, name, 0);
    assert.deepEqual(
      records.map(({ value }) => value),
      Array.from({ length: 2000 }, (_, index) => `v${index}`),
    );
  });

  it('rejects only the record that the serde of a typed topic cannot serialize', async () => {
    const words = topic(await newTopic(), { value: string() });
    await using producer = createProducer(cluster);
    const good = producer.send(words, { value: 'yes' });
    const bad = producer.send(words, { value: 7 as unknown as string });
    await assert.rejects(
      bad,
      (error: KafkaError) => error.code === 'SERIALIZATION_FAILED' && error.topic === words.name,
    );
    assert.equal((await good).offset, 0);
  });

  it('rejects an oversized record and names the topic config in the hint', async () => {
    const name = await newTopic(1, { 'max.message.bytes': '2000' });
    await using producer = createProducer(cluster);
    await assert.rejects(producer.send(name, { value: 'x'.repeat(2_000_000) }), { code: 'RECORD_TOO_LARGE' });
    await assert.rejects(producer.send(name, { value: 'x'.repeat(3000) }), (error: KafkaError) => {
      assert.equal(error.code, 'MESSAGE_TOO_LARGE');
      assert.equal(error.topic, name);
      assert.match(error.hint ?? '', /max\.message\.bytes/);
      return true;
    });
    assert.equal((await producer.send(name, { value: 'fits' })).offset, 0);
  });

  it('splits a batch that exceeds the topic limit', async () => {
    const name = await newTopic(1, { 'max.message.bytes': '2000' });
    await using producer = createProducer(cluster);
    const sent = await Promise.all(
      Array.from({ length: 100 }, (_, index) =>
        producer.send(name, { value: `${index}`.padStart(300, '.') }),
      ),
    );
    assert.deepEqual(
      sent.map(({ offset }) => offset),
      Array.from({ length: 100 }, (_, index) => index),
    );
    assert.ok(producer.status.splits > 0);
    const records = await storedRecords(cluster, name, 0);
    assert.deepEqual(
      records.map(({ value }) => Number(value?.replaceAll('.', ''))),
      Array.from({ length: 100 }, (_, index) => index),
    );
  });

  it('reports an unknown partition and an unknown topic', async () => {
    const name = await newTopic(2);
    await using producer = createProducer(cluster, { maxBlock: 1500, autoCreateTopics: false });
    await assert.rejects(producer.send(name, { value: 'v', partition: 2 }), {
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
    });
    await assert.rejects(producer.send(testCluster.uniqueName('nowhere'), { value: 'v' }), {
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
    });
  });

  it('works with acks 1 and 0', async () => {
    const name = await newTopic();
    {
      await using producer = createProducer(cluster, { acks: 1 });
      assert.equal((await producer.send(name, { value: 'one' })).offset, 0);
    }
    {
      await using producer = createProducer(cluster, { acks: 0 });
      assert.equal((await producer.send(name, { value: 'zero' })).offset, -1);
    }
    // With acks=0 there is no acknowledgement, so poll.
    await eventually(async () => {
      const stored = await storedRecords(cluster, name, 0);
      assert.deepEqual(
        stored.map(({ value }) => value),
        ['one', 'zero'],
      );
    });
  });

  it('rejects a send whose signal is already aborted', async () => {
    const name = await newTopic();
    await using producer = createProducer(cluster);
    await assert.rejects(producer.send(name, { value: 'v' }, { signal: AbortSignal.abort() }), {
      code: 'ABORTED',
    });
  });

  it('removes a queued record when its signal is aborted', async () => {
    const name = await newTopic();
    await using producer = createProducer(cluster, { bufferMemory: 2000, batchSize: 1000 });
    const abort = new AbortController();
    const sent = Array.from({ length: 5 }, () => producer.send(name, { value: 'x'.repeat(900) }));
    const aborted = producer.send(name, { value: 'not sent' }, { signal: abort.signal });
    abort.abort();
    await assert.rejects(aborted, { code: 'ABORTED' });
    await Promise.all(sent);
    await producer.flush();
    assert.equal((await storedRecords(cluster, name, 0)).length, 5);
  });

  it('lets subscribers of the send channel add headers and observe the offset', async () => {
    const name = await newTopic();
    const offsets: (number | undefined)[] = [];
    const handlers = {
      start: (context: { topic: string; headers: { key: string; value: Uint8Array | null }[] }) => {
        if (context.topic === name) context.headers.push({ key: 'trace', value: Buffer.from('t1') });
      },
      asyncEnd: (context: { topic: string; offset?: number }) => {
        if (context.topic === name) offsets.push(context.offset);
      },
    };
    sendChannel.subscribe(handlers);
    try {
      await using producer = createProducer(cluster);
      await producer.send(name, { value: 'v' });
      await producer.sendMany(name, [{ value: 'w' }]);
    } finally {
      sendChannel.unsubscribe(handlers);
    }
    assert.deepEqual(offsets, [0, 1]);
    const records = await storedRecords(cluster, name, 0);
    assert.deepEqual(
      records.map(({ headers }) => headers[0]?.key),
      ['trace', 'trace'],
    );
  });
});

describe('many records', () => {
  for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
    it(`sendMany with ${compression} stores all records in order with a small buffer`, async () => {
      const name = await newTopic();
      await using producer = createProducer(cluster, {
        compression,
        bufferMemory: 200_000,
        batchSize: 40_000,
      });
      const values = Array.from({ length: 5000 }, (_, index) => `${index}`.padEnd(100, '-'));
      const result = await producer.sendMany(
        name,
        values.map((value) => ({ value })),
      );
      assert.deepEqual(result.partitions, [
        { partition: 0, records: 5000, firstOffset: 0, lastOffset: 4999 },
      ]);
      const records = await storedRecords(cluster, name, 0);
      assert.deepEqual(
        records.map(({ value }) => value),
        values,
      );
      assert.equal(records[0]?.codec, ['none', 'gzip', 'snappy', 'lz4', 'zstd'].indexOf(compression));
    });
  }

  it('spreads records without keys over all partitions', async () => {
    const name = await newTopic(4);
    await using producer = createProducer(cluster, { batchSize: 2000 });
    const result = await producer.sendMany(
      name,
      Array.from({ length: 5000 }, () => ({ value: 'x'.repeat(50) })),
    );
    assert.deepEqual(
      result.partitions.map(({ partition }) => partition),
      [0, 1, 2, 3],
    );
    for (const { records } of result.partitions) assert.ok(records > 600, `${records} of 5000`);
  });

  it('accepts async iterables, and streams through pipeline and pipeTo', async () => {
    const name = await newTopic();
    await using producer = createProducer(cluster);
    async function* generate(from: number): AsyncGenerator<{ value: string }> {
      for (let index = from; index < from + 10; index++) yield { value: `${index}` };
    }
    await producer.sendMany(name, generate(0));
    await pipeline(Readable.from(generate(10)), producer.writable(name));
    await ReadableStream.from(generate(20)).pipeTo(producer.writable(name));
    const records = await storedRecords(cluster, name, 0);
    assert.deepEqual(
      records.map(({ value }) => Number(value)),
      Array.from({ length: 30 }, (_, index) => index),
    );
  });

  it('flush skips the linger, and close drains pending sends and rejects new ones', async () => {
    const name = await newTopic();
    const producer = createProducer(cluster, { linger: 60_000, eager: false });
    const first = producer.send(name, { value: 'first' });
    await producer.flush();
    assert.equal((await first).offset, 0);
    const last = producer.send(name, { value: 'last' });
    await producer.close();
    assert.equal((await last).offset, 1);
    await assert.rejects(producer.send(name, { value: 'late' }), { code: 'CLOSED' });
  });
});
