import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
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
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression/codec.ts';
import { compress, MAX_DECOMPRESSED_SIZE } from '@moldau/protocol/compression/compression.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  BATCH_CRC_AT,
  BATCH_MAX_TIMESTAMP_AT,
  BATCH_RECORD_COUNT_AT,
  BATCH_LAST_OFFSET_DELTA_AT,
  batchCodecId,
  batchComputedCrc,
  batchIsTransactional,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchBaseSequence,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records/batch-header.ts';
import { checkBatch } from '@moldau/protocol/records/check-batch.ts';
import { readRecords } from '@moldau/protocol/records/record-reader.ts';
import { buildBatch } from '@moldau/protocol/records/record-writer.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { Turns } from '../fairness/turns.ts';
import { emptyImage } from '../image/apply-change.ts';
import { brokerSettingsFrom } from '../settings/broker-settings.ts';
import { topicConfigOf, type TopicConfig } from '../settings/topic-config.ts';
import { BatchPreparer, type PreparedBatch } from './batch-preparer.ts';
import { recompressionOf } from './recompress.ts';

const settings = (compressionType: TopicConfig['compressionType']): TopicConfig => ({
  ...topicConfigOf(emptyImage(), brokerSettingsFrom('', []).settings, 'topic'),
  compressionType,
  compressionGzipLevel: 9,
  compressionZstdLevel: -5,
});

const topicCodec = (codec: CodecName) => settings(codec === 'none' ? 'uncompressed' : codec);

const turns = new Turns(new SimulatedClock());
const now = new BatchPreparer(turns, Infinity);
const later = new BatchPreparer(turns, 0);
const NOW = 2 ** 41;

/** Prepares the batch synchronously. */
function prepareNow(batch: Uint8Array, config: TopicConfig): PreparedBatch {
  const prepared = now.prepare({ records: batch, nowMs: NOW, owner: turns }, config);
  assert.ok(!(prepared instanceof Promise));
  return prepared;
}

/** Prepares the batch on the thread pool. */
async function prepareLater(batch: Uint8Array, config: TopicConfig): Promise<PreparedBatch> {
  const prepared = later.prepare({ records: batch, nowMs: NOW, owner: turns }, config);
  assert.ok(prepared instanceof Promise);
  return await prepared;
}

/** Prepares the batch both ways and checks that the error codes agree. */
async function errorOf(batch: Uint8Array, config: TopicConfig): Promise<ErrorCode> {
  const errors = [prepareNow(batch, config), await prepareLater(batch, config)].map((prepared) =>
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
const recordsOf = (batch: Uint8Array): unknown =>
  [...readRecords(batch)].map(({ offset, timestamp, key, value, headers }) => ({
    offset,
    timestamp,
    key: key && Buffer.from(key).toString('hex'),
    value: value && Buffer.from(value).toString('hex'),
    headers: headers.map((header) => [header.key, header.value && Buffer.from(header.value).toString('hex')]),
  }));

/** Recomputes the CRC after a change. */
function resealed(batch: Uint8Array): Uint8Array {
  new DataView(batch.buffer, batch.byteOffset).setInt32(BATCH_CRC_AT, batchComputedCrc(batch, 0));
  return batch;
}

describe('recompression', () => {
  it('is needed only if the topic\'s codec differs from the batch\'s', () => {
    const gzip = buildBatch({ codec: 'gzip', records: [{ timestamp: 1 }] });
    const plain = buildBatch({ records: [{ timestamp: 1 }] });
    assert.equal(recompressionOf(gzip, settings('producer')), undefined);
    assert.equal(recompressionOf(gzip, settings('gzip')), undefined);
    assert.equal(recompressionOf(plain, settings('uncompressed')), undefined);
    assert.deepEqual(recompressionOf(gzip, settings('uncompressed')), { codec: 'none', level: undefined });
    assert.deepEqual(recompressionOf(plain, settings('gzip')), { codec: 'gzip', level: 9 });
    assert.deepEqual(recompressionOf(plain, settings('zstd')), { codec: 'zstd', level: -5 });
    assert.deepEqual(recompressionOf(plain, settings('lz4')), { codec: 'lz4', level: undefined });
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
        for (const made of [prepareNow(batch, config), await prepareLater(batch, config)]) {
          assert.ok(made instanceof Uint8Array);
          assert.equal(checkBatch(made, 0, made.length, 'producer'), undefined);
          assert.equal(CODEC_NAMES[batchCodecId(made, 0)], codec);
          assert.deepEqual(recordsOf(made), recordsOf(batch));
          assert.equal(batchProducerId(made, 0), 77);
          assert.equal(batchProducerEpoch(made, 0), 3);
          assert.equal(batchBaseSequence(made, 0), 2 ** 31 - 2);
          assert.equal(batchIsTransactional(made, 0), transactional);
          assert.equal(batchMaxTimestamp(made, 0), Math.max(...list.map(({ timestamp }) => timestamp)));
        }
      }),
      { numRuns: 60 },
    ));
});

describe('a produced batch', () => {
  it('is prepared asynchronously if it is large before or after decompression', async () => {
    const preparer = new BatchPreparer(turns, 1000);
    const prepare = (batch: Uint8Array, config: TopicConfig) =>
      preparer.prepare({ records: batch, nowMs: NOW, owner: turns }, config);
    const large = buildBatch({ records: [{ timestamp: 1, value: Buffer.alloc(2000) }] });
    const packed = buildBatch({ codec: 'gzip', records: [{ timestamp: 1, value: Buffer.alloc(2000) }] });
    assert.ok(packed.length < 200);
    for (const batch of [large, packed]) {
      for (const type of ['producer', 'zstd'] as const) {
        const prepared = prepare(batch, settings(type));
        assert.ok(prepared instanceof Promise);
        assert.ok((await prepared) instanceof Uint8Array);
      }
    }
    assert.ok(
      prepare(buildBatch({ codec: 'gzip', records: [{ timestamp: 1 }] }), settings('zstd')) instanceof
        Uint8Array,
    );
  });

  it('is rejected if it cannot be decompressed, whatever the topic\'s codec', async () => {
    for (const codec of CODEC_NAMES.slice(1)) {
      const batch = buildBatch({ codec, records: [{ timestamp: 1, value: Buffer.alloc(300, 'abc') }] });
      batch.fill(0xff, RECORD_BATCH_OVERHEAD + 9, RECORD_BATCH_OVERHEAD + 20);
      for (const type of ['producer', 'uncompressed'] as const)
        assert.equal(await errorOf(batch, settings(type)), ErrorCode.INVALID_RECORD, codec);
    }
  });

  it('is rejected if the header\'s record count is wrong', async () => {
    for (const codec of CODEC_NAMES) {
      for (const count of [1, 3, 2 ** 31 - 1]) {
        const batch = buildBatch({ codec, records: [{ timestamp: 1 }, { timestamp: 2 }] });
        const view = new DataView(batch.buffer, batch.byteOffset);
        view.setInt32(BATCH_RECORD_COUNT_AT, count);
        view.setInt32(BATCH_LAST_OFFSET_DELTA_AT, count - 1);
        for (const type of ['producer', 'zstd'] as const)
          assert.equal(await errorOf(resealed(batch), settings(type)), ErrorCode.INVALID_RECORD, codec);
      }
    }
  });

  it('gets the largest record timestamp in its header', async () => {
    for (const codec of CODEC_NAMES) {
      for (const prepare of [prepareNow, prepareLater]) {
        const batch = buildBatch({ codec, records: [{ timestamp: 7 }, { timestamp: 5 }] });
        new DataView(batch.buffer, batch.byteOffset).setBigInt64(BATCH_MAX_TIMESTAMP_AT, 2n ** 60n);
        const made = await prepare(resealed(batch), settings('producer'));
        assert.equal(made, batch);
        assert.equal(batchMaxTimestamp(batch, 0), 7);
        assert.equal(checkBatch(batch, 0, batch.length, 'producer'), undefined);
      }
    }
  });

  it('is rejected if it exceeds MAX_DECOMPRESSED_SIZE', async () => {
    const payload = compress('zstd', new Uint8Array(MAX_DECOMPRESSED_SIZE + 1));
    const batch = withPayload('zstd', payload);
    for (const type of ['producer', 'gzip'] as const) {
      const made = await prepareLater(batch, settings(type));
      assert.ok(!(made instanceof Uint8Array));
      assert.equal(made.error, ErrorCode.INVALID_RECORD);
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
          for (const config of [topicCodec(codec), settings('producer')]) {
            if ((await errorOf(batch, config)) !== ErrorCode.NONE) continue;
            assert.equal([...readRecords(prepareNow(batch, config) as Uint8Array)].length, 1);
          }
        },
      ),
      { numRuns: 300 },
    ));

  it('completes even if more batches arrive than the thread pool admits', async () => {
    const batch = () => buildBatch({ records: [{ timestamp: 1, value: Buffer.alloc(2000) }] });
    const made = await Promise.all(Array.from({ length: 20 }, () => prepareLater(batch(), settings('gzip'))));
    assert.ok(made.every((each) => each instanceof Uint8Array && batchCodecId(each, 0) === 1));
  });
});

/** Builds a batch whose header declares one record and whose payload is the given bytes. */
function withPayload(codec: CodecName, payload: Uint8Array): Uint8Array {
  const batch = new Uint8Array(RECORD_BATCH_OVERHEAD + payload.length);
  batch.set(buildBatch({ codec, records: [{ timestamp: 1 }] }).subarray(0, RECORD_BATCH_OVERHEAD));
  batch.set(payload, RECORD_BATCH_OVERHEAD);
  new DataView(batch.buffer).setInt32(8, batch.length - 12);
  return resealed(batch);
}
