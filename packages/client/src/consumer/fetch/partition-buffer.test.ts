import assert from 'node:assert/strict';
import { test } from 'node:test';

import { CODEC_NAMES } from '@moldau/protocol/compression/codec.ts';
import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records/index.ts';
import fc from 'fast-check';

import type { KafkaError } from '../../errors/kafka-error.ts';
import { bytes } from '../../serde/bytes.ts';
import { nullable } from '../../serde/nullable.ts';
import { AbortedTransactions, type AbortedTransaction } from './aborted-transactions.ts';
import { wholeBatches } from './batch-walk.ts';
import { ByteBudget, Frame } from './byte-budget.ts';
import { PartitionBuffer, type RecordSerdes } from './partition-buffer.ts';

const RAW: RecordSerdes = { key: nullable(bytes()), value: nullable(bytes()) };

class Bench {
  readonly budget = new ByteBudget(1_000_000);
  readonly buffer: PartitionBuffer;
  ready: () => void = () => {};

  constructor(serdes = RAW) {
    this.buffer = new PartitionBuffer({
      topic: 't',
      partition: 3,
      serdes,
      budget: this.budget,
      checkCrcs: true,
      maxDecompressedSize: 10_000_000,
      ready: () => this.ready(),
    });
    this.buffer.reset(0);
  }

  add(batches: readonly Uint8Array[], aborted: readonly AbortedTransaction[] = []): void {
    const whole = Buffer.concat(batches);
    const { end, nextOffset } = wholeBatches(whole);
    const frame = new Frame(this.budget, whole.length);
    this.buffer.add({
      bytes: whole.subarray(0, end),
      nextOffset: nextOffset!,
      frame,
      aborted: new AbortedTransactions(aborted),
      highWatermark: 1000,
    });
  }

  /** Reads all records, `max` at a time, and returns their offsets. */
  drain(max = 1000): number[] {
    const offsets: number[] = [];
    for (let read = this.buffer.read(max); read !== undefined; read = this.buffer.read(max)) {
      for (const { offset } of read.records) offsets.push(offset);
    }
    return offsets;
  }
}

function batch(baseOffset: number, count: number, options: object = {}): Uint8Array {
  const records = Array.from({ length: count }, (_, index) => ({
    value: new Uint8Array([baseOffset + index]),
  }));
  return buildBatch({ baseOffset, leaderEpoch: 4, records, ...options });
}

test('starts reading at the position, even inside a batch', () => {
  const bench = new Bench();
  bench.buffer.reset(2);
  bench.add([batch(0, 4), batch(4, 2)]);
  const first = bench.buffer.read(3);
  assert.deepEqual(
    first?.records.map(({ offset }) => offset),
    [2, 3, 4],
  );
  assert.equal(first.nextOffset, 5);
  assert.equal(first.leaderEpoch, 4);
  assert.deepEqual(bench.drain(), [5]);
  assert.equal(bench.buffer.position, 6);
});

test('skips aborted transactions and markers and advances the position past them', () => {
  const bench = new Bench();
  const transactional = { producerId: 9, producerEpoch: 0, baseSequence: 0, transactional: true };
  const marker = (baseOffset: number, type: 'abort' | 'commit') =>
    buildEndTransactionBatch({
      baseOffset,
      leaderEpoch: 4,
      type,
      coordinatorEpoch: 0,
      producerId: 9,
      producerEpoch: 0,
      timestamp: 1,
    });
  const log = [
    batch(0, 2),
    batch(2, 2, transactional),
    batch(4, 1),
    marker(5, 'abort'),
    batch(6, 1, transactional),
    marker(7, 'commit'),
  ];
  bench.add(log, [{ producerId: 9, firstOffset: 2 }]);
  assert.deepEqual(bench.drain(), [0, 1, 4, 6]);
  assert.equal(bench.buffer.position, 8);
});

test('releases a chunk only when all its records are processed', () => {
  const bench = new Bench();
  bench.add([batch(0, 4)]);
  bench.add([batch(4, 4)]);
  const all = bench.budget.used;
  assert.deepEqual(bench.drain(), [0, 1, 2, 3, 4, 5, 6, 7]);
  bench.buffer.done(3);
  assert.equal(bench.budget.used, all);
  bench.buffer.done(4);
  assert.equal(bench.budget.used, all / 2);
  bench.buffer.done(8);
  assert.equal(bench.budget.used, 0);
});

test('returns the records before a corrupt batch, then throws repeatedly with its offset', () => {
  const bench = new Bench();
  const damaged = batch(2, 2);
  damaged[70]! ^= 1;
  bench.add([batch(0, 2), damaged]);
  assert.deepEqual(bench.buffer.read(10)?.records.length, 2);
  for (let times = 0; times < 2; times++) {
    assert.throws(() => bench.buffer.read(10), {
      code: 'CORRUPT_MESSAGE',
      topic: 't',
      partition: 3,
      offset: 2,
    });
  }
});

test('can skip a record that fails deserialization and still return its raw bytes', () => {
  const bench = new Bench({ key: RAW.key, value: bytes() });
  const values = [new Uint8Array([1]), null, new Uint8Array([3])];
  bench.add([buildBatch({ records: values.map((value) => ({ value, key: new Uint8Array([7]) })) })]);
  assert.equal(bench.buffer.read(10)?.records.length, 1);
  assert.throws(
    () => bench.buffer.read(10),
    (error: KafkaError) => error.offset === 1 && bench.buffer.skip(error) === 2,
  );
  assert.deepEqual(bench.drain(), [2]);
  assert.deepEqual(bench.buffer.raw(1)?.key, new Uint8Array([7]));
  assert.equal(bench.buffer.raw(1)?.value, null);
});

test('decompresses a large batch asynchronously and charges the decompressed size', async () => {
  const bench = new Bench();
  const random = new Uint8Array(200_000).map((_, index) => (index * 7919 + (index >> 7) * 31) & 0xff);
  for (let index = 0; index < random.length; index++) random[index]! ^= Math.imul(index, 2654435761) >>> 24;
  bench.add([buildBatch({ codec: 'gzip', records: [{ value: random }] })]);
  const compressed = bench.budget.used;
  const ready = new Promise<void>((resolve) => (bench.ready = resolve));
  assert.equal(bench.buffer.read(10), undefined);
  assert.equal(bench.buffer.readable, false);
  await ready;
  assert.deepEqual(bench.buffer.read(10)?.records[0]?.value, random);
  assert(bench.budget.used > compressed + 200_000);
  bench.buffer.done(1);
  assert.equal(bench.budget.used, 0);
});

test('property: returns each record once and in order for any batches, codecs and read sizes, and leaks no bytes', () => {
  const shape = fc.array(
    fc.record({
      count: fc.integer({ min: 1, max: 6 }),
      codec: fc.constantFrom(...CODEC_NAMES),
      gap: fc.nat(2),
    }),
    { minLength: 1, maxLength: 6 },
  );
  fc.assert(
    fc.property(shape, fc.integer({ min: 1, max: 7 }), fc.nat(10), fc.nat(3), (batches, max, from, back) => {
      const bench = new Bench();
      bench.buffer.reset(from);
      const offsets: number[] = [];
      let next = 0;
      for (const { count, codec, gap } of batches) {
        next += gap;
        for (let index = 0; index < count; index++) offsets.push(next + index);
        bench.add([batch(next, count, { codec })]);
        next += count;
      }
      const expected = offsets.filter((offset) => offset >= from);
      // Put back part of the first read. Those records must be returned again.
      const first = bench.buffer.read(max);
      const seen: number[] = [];
      if (first !== undefined) {
        const returned = first.records.slice(back);
        for (const { offset } of first.records.slice(0, back)) seen.push(offset);
        bench.buffer.putBack({ ...first, records: returned });
        if (returned.length > 0) assert.equal(bench.buffer.position, returned[0]!.offset);
      }
      assert.deepEqual([...seen, ...bench.drain(max)], expected);
      bench.buffer.done(next);
      assert.equal(bench.budget.used, 0);
    }),
  );
});

test('one read deserializes about 4 MiB, and the next one continues after it', () => {
  const bench = new Bench();
  const records = Array.from({ length: 6 }, () => ({ value: new Uint8Array(1_048_576) }));
  bench.add([buildBatch({ baseOffset: 0, records }), batch(6, 1)]);
  assert.equal(bench.buffer.read(1000)?.records.length, 4);
  assert.deepEqual(bench.drain(), [4, 5, 6]);
});
