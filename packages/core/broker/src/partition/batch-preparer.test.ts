import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import {
  array,
  assert as holds,
  constantFrom,
  record,
  uint8Array,
  option,
  integer,
  boolean,
  asyncProperty,
} from 'fast-check';
import { CODEC_NAMES, type CodecName, compress, MAX_DECOMPRESSED_SIZE } from '@moldau/protocol/compression';
import { ErrorCode } from '@moldau/protocol';
import {
  BATCH_CRC_AT,
  BATCH_LAST_OFFSET_DELTA_AT,
  BATCH_MAX_TIMESTAMP_AT,
  BATCH_RECORD_COUNT_AT,
  batchBaseSequence,
  batchCodecId,
  batchComputedCrc,
  batchIsTransactional,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  buildBatch,
  checkBatch,
  readRecords,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import { CountingSemaphore } from '../../test-support/counting-semaphore.ts';
import { Decompressor } from '../resources/decompressor.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig, type TopicConfig } from '../config/topic-config.ts';
import { BatchPreparer, type PreparedBatch } from './batch-preparer.ts';
import { findRecompression } from './log-validator.ts';

const topicConfig = (compressionType: TopicConfig['compressionType']): TopicConfig => ({
  ...getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, 'topic'),
  compressionType,
  compressionGzipLevel: 9,
  compressionZstdLevel: -5,
});

const topicCodec = (codec: CodecName) => topicConfig(codec === 'none' ? 'uncompressed' : codec);

const scheduler = new CooperativeScheduler(new SimulatedClock());
const syncPreparer = new BatchPreparer(scheduler, Infinity);
const asyncPreparer = new BatchPreparer(scheduler, 0);
const NOW = 2 ** 41;

/** Prepares the batch synchronously. */
function prepareSync(batch: Uint8Array, config: TopicConfig): PreparedBatch {
  const prepared = syncPreparer.prepare({ records: batch, nowMs: NOW, owner: scheduler }, config);
  assert.ok(!(prepared instanceof Promise));
  return prepared;
}

/** Prepares the batch as if it were large. */
async function prepareAsync(batch: Uint8Array, config: TopicConfig): Promise<PreparedBatch> {
  const prepared = asyncPreparer.prepare({ records: batch, nowMs: NOW, owner: scheduler }, config);
  assert.ok(prepared instanceof Promise);
  return await prepared;
}

/** Prepares the batch both ways and checks that the error codes agree. */
async function prepareBothWays(batch: Uint8Array, config: TopicConfig): Promise<ErrorCode> {
  const errors = [prepareSync(batch, config), await prepareAsync(batch, config)].map((prepared) =>
    prepared instanceof Uint8Array ? ErrorCode.NONE : prepared.error,
  );
  assert.equal(errors[0], errors[1]);
  return errors[0]!;
}

const codecs = constantFrom(...CODEC_NAMES);
const bytes = uint8Array({ maxLength: 40 });
const records = array(
  record({
    timestamp: integer({ min: -1, max: 2 ** 40 }),
    key: option(bytes, { nil: null }),
    value: option(bytes, { nil: null }),
    headers: array(record({ key: constantFrom('a', 'h', ''), value: option(bytes, { nil: null }) }), {
      maxLength: 2,
    }),
  }),
  { minLength: 1, maxLength: 20 },
);

/** Returns the records in a comparable form. */
const describeRecords = (batch: Uint8Array): unknown =>
  [...readRecords(batch)].map(({ offset, timestamp, key, value, headers }) => ({
    offset,
    timestamp,
    key: key && Buffer.from(key).toString('hex'),
    value: value && Buffer.from(value).toString('hex'),
    headers: headers.map((header) => [header.key, header.value && Buffer.from(header.value).toString('hex')]),
  }));

/** Recomputes the CRC after a change. */
function withFixedCrc(batch: Uint8Array): Uint8Array {
  new DataView(batch.buffer, batch.byteOffset).setInt32(BATCH_CRC_AT, batchComputedCrc(batch, 0));
  return batch;
}

describe('recompression', () => {
  it("is needed only if the topic's codec differs from the batch's", () => {
    const gzip = buildBatch({ codec: 'gzip', records: [{ timestamp: 1 }] });
    const plain = buildBatch({ records: [{ timestamp: 1 }] });
    assert.equal(findRecompression(gzip, topicConfig('producer')), undefined);
    assert.equal(findRecompression(gzip, topicConfig('gzip')), undefined);
    assert.equal(findRecompression(plain, topicConfig('uncompressed')), undefined);
    assert.deepEqual(findRecompression(gzip, topicConfig('uncompressed')), {
      codec: 'none',
      level: undefined,
    });
    assert.deepEqual(findRecompression(plain, topicConfig('gzip')), { codec: 'gzip', level: 9 });
    assert.deepEqual(findRecompression(plain, topicConfig('zstd')), { codec: 'zstd', level: -5 });
    assert.deepEqual(findRecompression(plain, topicConfig('lz4')), { codec: 'lz4', level: undefined });
  });

  it('preserves records and producer fields for any pair of codecs, synchronously and asynchronously', () =>
    holds(
      asyncProperty(codecs, codecs, records, boolean(), async (from, codec, list, transactional) => {
        const batch = buildBatch({
          codec: from,
          producerId: 77,
          producerEpoch: 3,
          baseSequence: 2 ** 31 - 2,
          transactional,
          records: list,
        });
        const config = topicCodec(codec);
        // Do not compare bytes, because a library may compress differently on another thread.
        for (const result of [prepareSync(batch, config), await prepareAsync(batch, config)]) {
          assert.ok(result instanceof Uint8Array);
          assert.equal(checkBatch(result, 0, result.length, 'producer'), undefined);
          assert.equal(CODEC_NAMES[batchCodecId(result, 0)], codec);
          assert.deepEqual(describeRecords(result), describeRecords(batch));
          assert.equal(batchProducerId(result, 0), 77);
          assert.equal(batchProducerEpoch(result, 0), 3);
          assert.equal(batchBaseSequence(result, 0), 2 ** 31 - 2);
          assert.equal(batchIsTransactional(result, 0), transactional);
          assert.equal(batchMaxTimestamp(result, 0), Math.max(...list.map(({ timestamp }) => timestamp)));
        }
      }),
      { numRuns: shortOrLong(20, 60) },
    ));
});

describe('a produced batch', () => {
  it('is prepared asynchronously if it is large before or after decompression', async () => {
    const preparer = new BatchPreparer(scheduler, 1000);
    const prepare = (batch: Uint8Array, config: TopicConfig) =>
      preparer.prepare({ records: batch, nowMs: NOW, owner: scheduler }, config);
    const large = buildBatch({ records: [{ timestamp: 1, value: Buffer.alloc(2000) }] });
    const packed = buildBatch({ codec: 'gzip', records: [{ timestamp: 1, value: Buffer.alloc(2000) }] });
    assert.ok(packed.length < 200);
    for (const batch of [large, packed]) {
      for (const type of ['producer', 'zstd'] as const) {
        const prepared = prepare(batch, topicConfig(type));
        assert.ok(prepared instanceof Promise);
        assert.ok((await prepared) instanceof Uint8Array);
      }
    }
    assert.ok(
      prepare(buildBatch({ codec: 'gzip', records: [{ timestamp: 1 }] }), topicConfig('zstd')) instanceof
        Uint8Array,
    );
  });

  it('is validated synchronously up to 1 MB of records, with any codec', () => {
    const preparer = new BatchPreparer(scheduler);
    for (const codec of CODEC_NAMES) {
      const batch = buildBatch({ codec, records: [{ timestamp: 1, value: Buffer.alloc(1_000_000, 'ab') }] });
      assert.equal(
        preparer.prepare({ records: batch, nowMs: NOW, owner: scheduler }, topicConfig('producer')),
        batch,
      );
    }
  });

  it('yields only in an overdue slice if it is tiny', () => {
    let nowMs = 0;
    const busy = new CooperativeScheduler({ monotonic: () => nowMs, defer: () => {} });
    const preparer = new BatchPreparer(busy);
    const batch = { records: buildBatch({ records: [{ timestamp: 1 }] }), nowMs: NOW, owner: busy };
    const config = topicConfig('producer');
    const yieldsAt = (ms: number): boolean => {
      nowMs = ms;
      const results = Array.from({ length: 1000 }, () => preparer.prepare(batch, config));
      return results.some((result) => result instanceof Promise);
    };
    // The slice ends after 2 ms, and is overdue after 6 ms.
    assert.deepEqual([0, 3, 7].map(yieldsAt), [false, false, true]);
  });

  it('yields to the event loop, with a permit, if its decompression is slow', async () => {
    // Each reading of this clock takes 1 ms.
    let nowMs = 0;
    let iterations = 0;
    const clock = Object.assign(new SimulatedClock(), {
      monotonic: () => nowMs++,
      defer: (callback: () => void) => void setImmediate(() => (iterations++, callback())),
    });
    const semaphore = new CountingSemaphore(1);
    const slow = new CooperativeScheduler(clock);
    const preparer = new BatchPreparer(slow, Infinity, new Decompressor(undefined, semaphore));
    const batch = buildBatch({ codec: 'zstd', records: [{ timestamp: 1, value: Buffer.alloc(6_000_000) }] });
    // The second batch waits for the permit, and then starts over.
    const prepared = [{}, {}].map(async (owner) =>
      preparer.prepare({ records: batch, nowMs: NOW, owner }, topicConfig('producer')),
    );
    for (const result of prepared) assert.equal(await result, batch);
    assert.deepEqual([semaphore.acquired, semaphore.released], [2, 2]);
    assert.ok(iterations > 10, `${iterations}`);
  });

  it('is validated on the thread pool if it cannot be decompressed in synchronous steps', async () => {
    // Snappy data with too many blocks: the records, followed by empty blocks.
    const valid = buildBatch({ codec: 'snappy', records: [{ timestamp: 1 }] }).subarray(
      RECORD_BATCH_OVERHEAD,
    );
    const emptyBlocks = Buffer.alloc(5 * 5000, Buffer.from([0, 0, 0, 1, 0]));
    const prepare = (...parts: Uint8Array[]) =>
      prepareBothWays(withPayload('snappy', Buffer.concat(parts)), topicConfig('producer'));
    assert.equal(await prepare(valid, emptyBlocks), ErrorCode.NONE);
    assert.equal(await prepare(valid, emptyBlocks, valid), ErrorCode.INVALID_RECORD);
  });

  it("is rejected if it cannot be decompressed, whatever the topic's codec", async () => {
    for (const codec of CODEC_NAMES.slice(1)) {
      const batch = buildBatch({ codec, records: [{ timestamp: 1, value: Buffer.alloc(300, 'abc') }] });
      batch.fill(0xff, RECORD_BATCH_OVERHEAD + 9, RECORD_BATCH_OVERHEAD + 20);
      for (const type of ['producer', 'uncompressed'] as const)
        assert.equal(await prepareBothWays(batch, topicConfig(type)), ErrorCode.INVALID_RECORD, codec);
    }
  });

  it("is rejected if the header's record count is wrong", async () => {
    for (const codec of CODEC_NAMES) {
      for (const count of [1, 3, 2 ** 31 - 1]) {
        const batch = buildBatch({ codec, records: [{ timestamp: 1 }, { timestamp: 2 }] });
        const view = new DataView(batch.buffer, batch.byteOffset);
        view.setInt32(BATCH_RECORD_COUNT_AT, count);
        view.setInt32(BATCH_LAST_OFFSET_DELTA_AT, count - 1);
        for (const type of ['producer', 'zstd'] as const)
          assert.equal(
            await prepareBothWays(withFixedCrc(batch), topicConfig(type)),
            ErrorCode.INVALID_RECORD,
            codec,
          );
      }
    }
  });

  it('gets the largest record timestamp in its header', async () => {
    for (const codec of CODEC_NAMES) {
      for (const prepare of [prepareSync, prepareAsync]) {
        const batch = buildBatch({ codec, records: [{ timestamp: 7 }, { timestamp: 5 }] });
        new DataView(batch.buffer, batch.byteOffset).setBigInt64(BATCH_MAX_TIMESTAMP_AT, 2n ** 60n);
        const result = await prepare(withFixedCrc(batch), topicConfig('producer'));
        assert.equal(result, batch);
        assert.equal(batchMaxTimestamp(batch, 0), 7);
        assert.equal(checkBatch(batch, 0, batch.length, 'producer'), undefined);
      }
    }
  });

  it('is rejected if it exceeds MAX_DECOMPRESSED_SIZE', async () => {
    const payload = compress('zstd', new Uint8Array(MAX_DECOMPRESSED_SIZE + 1));
    const batch = withPayload('zstd', payload);
    for (const type of ['producer', 'gzip'] as const) {
      const result = await prepareAsync(batch, topicConfig(type));
      assert.ok(!(result instanceof Uint8Array));
      assert.equal(result.error, ErrorCode.INVALID_RECORD);
    }
  });

  it('is accepted only if its records are readable, for arbitrary payloads', () =>
    holds(
      asyncProperty(
        codecs,
        codecs,
        uint8Array({ minLength: 1, maxLength: 200 }),
        async (from, codec, payload) => {
          const batch = withPayload(from, payload);
          for (const config of [topicCodec(codec), topicConfig('producer')]) {
            if ((await prepareBothWays(batch, config)) !== ErrorCode.NONE) continue;
            assert.equal([...readRecords(prepareSync(batch, config) as Uint8Array)].length, 1);
          }
        },
      ),
      { numRuns: shortOrLong(100, 300) },
    ));

  it('completes even if more batches arrive than the thread pool admits', async () => {
    const batch = () => buildBatch({ records: [{ timestamp: 1, value: Buffer.alloc(2000) }] });
    const result = await Promise.all(
      Array.from({ length: 20 }, () => prepareAsync(batch(), topicConfig('gzip'))),
    );
    assert.ok(result.every((each) => each instanceof Uint8Array && batchCodecId(each, 0) === 1));
  });
});

/** Builds a batch whose header declares one record and whose payload is the given bytes. */
function withPayload(codec: CodecName, payload: Uint8Array): Uint8Array {
  const batch = new Uint8Array(RECORD_BATCH_OVERHEAD + payload.length);
  batch.set(buildBatch({ codec, records: [{ timestamp: 1 }] }).subarray(0, RECORD_BATCH_OVERHEAD));
  batch.set(payload, RECORD_BATCH_OVERHEAD);
  new DataView(batch.buffer).setInt32(8, batch.length - 12);
  return withFixedCrc(batch);
}

describe('a visitor', () => {
  it('sees every record, synchronously unless the decompressed batch is large', async () => {
    const preparer = new BatchPreparer(scheduler);
    for (const codec of CODEC_NAMES)
      for (const size of [100_000, 600_000]) {
        const values = [1, 2].map((byte) => Buffer.alloc(size, byte));
        const records = buildBatch({ codec, records: values.map((value) => ({ timestamp: 1, value })) });
        const seen: Buffer[] = [];
        const prepared = preparer.prepare(
          { records, nowMs: NOW, owner: scheduler },
          topicCodec('gzip'),
          (record) => seen.push(Buffer.from(record.value!)),
        );
        assert.equal(prepared instanceof Promise, size > 500_000, codec);
        assert.equal(await prepared, records);
        assert.deepEqual(seen, values);
      }
  });
});

describe('a visitor', () => {
  const headers = Array.from({ length: 1000 }, () => ({ key: '', value: null }));
  const offsets = Array.from({ length: 30 }, (_, index) => index);

  for (const codec of ['none', 'lz4'] as const)
    it(`receives each record once, and not synchronously, if a batch has many headers (${codec})`, async () => {
      const visited: string[] = [];
      const prepare = (name: string, visit: (value: string) => void) => {
        const records = offsets.map((offset) => ({
          timestamp: NOW,
          value: Buffer.from(name + offset),
          headers,
        }));
        const batch = { records: buildBatch({ codec, records }), nowMs: NOW, owner: scheduler };
        return syncPreparer.prepare(batch, topicConfig('producer'), ({ value }) =>
          visit(Buffer.from(value!).toString()),
        );
      };
      const first = prepare('a', (value) => visited.push(value));
      assert.ok(visited.length < offsets.length);
      // This batch reuses the buffer for decompression.
      const second = prepare('b', () => {});
      for (const prepared of [await first, await second]) assert.ok(prepared instanceof Uint8Array);
      assert.deepEqual(
        visited,
        offsets.map((offset) => `a${offset}`),
      );
    });
});
