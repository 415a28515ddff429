import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CODEC_NAMES } from '@moldau/protocol/compression';
import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import fc from 'fast-check';
import type { KafkaError } from '../../errors/kafka-error.ts';
import { bytes } from '../../serde/primitives.ts';
import { nullable } from '../../serde/serde.ts';
import { scanCompleteBatches } from './batch-scan.ts';
import { ByteBudget, ResponseBuffer } from './byte-budget.ts';
import {
  type AbortedTransaction,
  AbortedTransactions,
  PartitionBuffer,
  type RecordSerdes,
} from './partition-buffer.ts';

const RAW: RecordSerdes = { key: nullable(bytes()), value: nullable(bytes()) };

class BufferFixture {
  readonly budget = new ByteBudget(1_000_000);
  readonly scheduler = SimulatedScheduler.fromSeed(1);
  readonly cluster = {
    clock: this.scheduler.clock,
    random: this.scheduler.random,
    retryBackoff: { initial: 100, max: 100 },
  };
  readonly buffer: PartitionBuffer;
  ready: () => void = () => {};

  constructor(serdes = RAW) {
    this.buffer = new PartitionBuffer({
      topic: 't',
      partition: 3,
      serdes,
      cluster: this.cluster,
      budget: this.budget,
      checkCrcs: true,
      maxDecompressedSize: 10_000_000,
      onReadable: () => this.ready(),
    });
    this.buffer.reset(0);
  }

  add(batches: readonly Uint8Array[], aborted: readonly AbortedTransaction[] = []): void {
    const concatenated = Buffer.concat(batches);
    const { end, nextOffset } = scanCompleteBatches(concatenated);
    const responseBuffer = new ResponseBuffer(this.budget, concatenated.length);
    this.buffer.add({
      bytes: concatenated.subarray(0, end),
      nextOffset: nextOffset!,
      responseBuffer,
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
  const fixture = new BufferFixture();
  fixture.buffer.reset(2);
  fixture.add([batch(0, 4), batch(4, 2)]);
  const first = fixture.buffer.read(3);
  assert.deepEqual(
    first?.records.map(({ offset }) => offset),
    [2, 3, 4],
  );
  assert.equal(first.nextOffset, 5);
  assert.equal(first.records.at(-1)?.leaderEpoch, 4);
  assert.deepEqual(fixture.drain(), [5]);
  assert.equal(fixture.buffer.position, 6);
});

test('skips aborted transactions and markers and advances the position past them', () => {
  const fixture = new BufferFixture();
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
  fixture.add(log, [{ producerId: 9, firstOffset: 2 }]);
  assert.deepEqual(fixture.drain(), [0, 1, 4, 6]);
  assert.equal(fixture.buffer.position, 8);
});

test('releases a chunk only when all its records are processed', () => {
  const fixture = new BufferFixture();
  fixture.add([batch(0, 4)]);
  fixture.add([batch(4, 4)]);
  const all = fixture.budget.used;
  assert.deepEqual(fixture.drain(), [0, 1, 2, 3, 4, 5, 6, 7]);
  fixture.buffer.done(3);
  assert.equal(fixture.budget.used, all);
  fixture.buffer.done(4);
  assert.equal(fixture.budget.used, all / 2);
  fixture.buffer.done(8);
  assert.equal(fixture.budget.used, 0);
});

test('returns the records before a corrupt batch, then throws repeatedly with its offset', () => {
  const fixture = new BufferFixture();
  const corrupt = batch(2, 2);
  corrupt[70]! ^= 1;
  fixture.add([batch(0, 2), corrupt]);
  assert.deepEqual(fixture.buffer.read(10)?.records.length, 2);
  for (let times = 0; times < 2; times++) {
    assert.throws(() => fixture.buffer.read(10), {
      code: 'CORRUPT_MESSAGE',
      topic: 't',
      partition: 3,
      offset: 2,
    });
  }
});

test('can skip a record that fails deserialization and still return its raw bytes', () => {
  const fixture = new BufferFixture({ key: RAW.key, value: bytes() });
  const values = [new Uint8Array([1]), null, new Uint8Array([3])];
  fixture.add([buildBatch({ records: values.map((value) => ({ value, key: new Uint8Array([7]) })) })]);
  assert.equal(fixture.buffer.read(10)?.records.length, 1);
  assert.throws(
    () => fixture.buffer.read(10),
    (error: KafkaError) => error.offset === 1 && fixture.buffer.skip(error) === 2,
  );
  assert.deepEqual(fixture.drain(), [2]);
  assert.deepEqual(fixture.buffer.raw(1)?.key, new Uint8Array([7]));
  assert.equal(fixture.buffer.raw(1)?.value, null);
});

test('decompresses a large batch asynchronously and charges the decompressed size', async () => {
  const fixture = new BufferFixture();
  const random = new Uint8Array(200_000).map((_, index) => (index * 7919 + (index >> 7) * 31) & 0xff);
  for (let index = 0; index < random.length; index++) random[index]! ^= Math.imul(index, 2654435761) >>> 24;
  fixture.add([buildBatch({ codec: 'gzip', records: [{ value: random }] })]);
  const compressed = fixture.budget.used;
  const ready = new Promise<void>((resolve) => (fixture.ready = resolve));
  assert.equal(fixture.buffer.read(10), undefined);
  assert.equal(fixture.buffer.readable, false);
  await ready;
  assert.deepEqual(fixture.buffer.read(10)?.records[0]?.value, random);
  assert(fixture.budget.used > compressed + 200_000);
  fixture.buffer.done(1);
  assert.equal(fixture.budget.used, 0);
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
    fc.property(
      shape,
      fc.integer({ min: 1, max: 7 }),
      fc.nat(10),
      fc.nat(3),
      (batches, max, from, keepCount) => {
        const fixture = new BufferFixture();
        fixture.buffer.reset(from);
        const offsets: number[] = [];
        let next = 0;
        for (const { count, codec, gap } of batches) {
          next += gap;
          for (let index = 0; index < count; index++) offsets.push(next + index);
          fixture.add([batch(next, count, { codec })]);
          next += count;
        }
        const expected = offsets.filter((offset) => offset >= from);
        // Put back part of the first read. Those records must be returned again.
        const first = fixture.buffer.read(max);
        const observed: number[] = [];
        if (first !== undefined) {
          const returned = first.records.slice(keepCount);
          for (const { offset } of first.records.slice(0, keepCount)) observed.push(offset);
          fixture.buffer.putBack({ ...first, records: returned });
          if (returned.length > 0) assert.equal(fixture.buffer.position, returned[0]!.offset);
        }
        assert.deepEqual([...observed, ...fixture.drain(max)], expected);
        fixture.buffer.done(next);
        assert.equal(fixture.budget.used, 0);
      },
    ),
  );
});

test('one read deserializes about 4 MiB, and the next one continues after it', () => {
  const fixture = new BufferFixture();
  const records = Array.from({ length: 6 }, () => ({ value: new Uint8Array(1_048_576) }));
  fixture.add([buildBatch({ baseOffset: 0, records }), batch(6, 1)]);
  assert.equal(fixture.buffer.read(1000)?.records.length, 4);
  assert.deepEqual(fixture.drain(), [4, 5, 6]);
});
