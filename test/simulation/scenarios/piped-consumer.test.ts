// A stream reads ahead, so a group must never commit what a stream has read.
import assert from 'node:assert/strict';
import { Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { test } from 'node:test';
import { SECOND, simulate } from '../world.ts';

const OPTIONS = { group: 'copy', topics: ['orders'], from: 'earliest' } as const;
const REJECTED = { code: 'INVALID_STATE', message: /cannot be piped/ };

const failingWritable = (): Writable =>
  new Writable({ objectMode: true, write: (_record, _encoding, done) => done(new Error('down')) });

async function* forward(source: AsyncIterable<unknown>): AsyncGenerator {
  for await (const record of source) yield record;
}

const PIPES: ((source: AsyncIterable<unknown>) => Promise<unknown>)[] = [
  (source) => pipeline(source, failingWritable()),
  (source) => pipeline(source, forward, failingWritable()),
  (source) => pipeline(source, forward, forward, failingWritable()),
  async (source) => await Readable.from(source).take(1).toArray(),
  async (source) => await Readable.from(forward(source)).take(1).toArray(),
  async (source) => await ReadableStream.from(source).getReader().read(),
];

test('rejects each way to pipe a consumer of a group, and a loop then gets the first record', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.producer().sendMany('orders', [{ value: 'a' }, { value: 'b' }]);
    const consumer = kafka.consumer(OPTIONS);
    const shareConsumer = kafka.shareConsumer({ group: 'workers', topics: ['orders'] });
    const streams = consumer.partitionStreams();
    const stream = (await streams.next()).value!;
    await streams.return!();
    const sources = [
      () => stream,
      () => consumer,
      () => consumer.records(),
      () => consumer.batches(),
      () => shareConsumer,
      () => shareConsumer.batches(),
    ];
    for (const source of sources)
      for (const pipe of PIPES) await assert.rejects(world.within(SECOND, pipe(source())), REJECTED);
    assert.equal((await consumer.records().next()).value?.offset, 0);
  }));

test('allows a pipe without a group, and a loop that a stream only starts', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.producer().send('orders', { value: 'a' });
    const reader = kafka.consumer({ assign: [{ topic: 'orders', partition: 0, offset: 0 }] });
    await assert.rejects(pipeline(reader, failingWritable()), /down/);

    const offsets: number[] = [];
    await pipeline(kafka.consumer(OPTIONS), async (records) => {
      for await (const { offset } of records) if (offsets.push(offset) === 1) break;
    });
    assert.deepEqual(offsets, [0]);
  }));
