// End-to-end tests of `compression.type` and the size limits.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression';
import {
  BATCH_CRC_AT,
  batchCodecId,
  batchComputedCrc,
  batchPositions,
  batchSizeInBytes,
  batchTimestampType,
  buildBatch,
} from '@moldau/protocol/records';
import { testBatch, concatRecords, recordsIn, idempotentBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  fetch,
  buildFetchRequest,
  newProducerId,
  produce,
  readAll,
  sendFetch,
} from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

function withTopic(
  configs: Record<string, string>,
  body: (client: SimulatedClient, cluster: SimulatedCluster) => Promise<void>,
  partitions = 1,
): Promise<void> {
  return simulate({}, async (cluster) => {
    const client = await cluster.connect();
    assert.equal((await createTopic(client, 'topic', partitions, configs)).errorCode, ErrorCode.NONE);
    await body(client, cluster);
  });
}

/** Recomputes the CRC of a modified batch. */
function withValidCrc(batch: Uint8Array): Uint8Array {
  new DataView(batch.buffer, batch.byteOffset).setInt32(BATCH_CRC_AT, batchComputedCrc(batch, 0));
  return batch;
}

async function codecs(client: SimulatedClient): Promise<CodecName[]> {
  const { records } = await fetch(client, 'topic', 0);
  const bytes = concatRecords(records);
  return [...batchPositions(bytes)].map((at) => CODEC_NAMES[batchCodecId(bytes, at)]!);
}

for (const type of ['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd']) {
  test(`compression.type=${type}: batches of every codec are converted and survive a power failure`, () =>
    withTopic({ 'compression.type': type }, async (client, cluster) => {
      for (const codec of CODEC_NAMES) {
        const response = await produce(client, 'topic', testBatch([`from ${codec}`, 'two'], { codec }));
        assert.equal(response.errorCode, ErrorCode.NONE);
      }
      cluster.powerCut();
      await cluster.start();
      const reader = await cluster.connect();
      const target = type === 'uncompressed' ? 'none' : type;
      assert.deepEqual(await codecs(reader), Array<string>(5).fill(target));
      assert.deepEqual(
        (await readAll(reader, 'topic')).map(({ offset, value }) => `${offset} ${value}`),
        CODEC_NAMES.flatMap((codec, i) => [`${2 * i} from ${codec}`, `${2 * i + 1} two`]),
      );
    }));
}

test('sequence checks and deduplication work with recompression', () =>
  withTopic({ 'compression.type': 'zstd' }, async (client) => {
    const id = await newProducerId(client);
    const first = await produce(client, 'topic', idempotentBatch(['a', 'b'], id, 0));
    assert.equal(
      (await produce(client, 'topic', idempotentBatch(['a', 'b'], id, 0))).baseOffset,
      first.baseOffset,
    );
    const gap = await produce(client, 'topic', idempotentBatch(['x'], id, 9));
    assert.equal(gap.errorCode, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert.equal((await produce(client, 'topic', idempotentBatch(['c'], id, 2))).baseOffset, 2);
    assert.deepEqual(
      (await readAll(client, 'topic')).map(({ value }) => value),
      ['a', 'b', 'c'],
    );
  }));

test('LogAppendTime applies to a recompressed batch', () =>
  withTopic({ 'compression.type': 'gzip', 'message.timestamp.type': 'LogAppendTime' }, async (client) => {
    const response = await produce(client, 'topic', testBatch(['a', 'b'], { timestamps: [1, 2] }));
    const { records } = await fetch(client, 'topic', 0);
    assert.equal(batchTimestampType(concatRecords(records), 0), 'LogAppendTime');
    assert.ok(recordsIn(records).every(({ timestamp }) => timestamp === response.logAppendTimeMs));
  }));

test('a change of compression.type applies from the next batch', () =>
  withTopic({ 'compression.type': 'snappy' }, async (client, cluster) => {
    await produce(client, 'topic', testBatch(['a']));
    const { topicConfigs } = cluster.running.brokers[0]!.context.metadata.image;
    assert.equal(topicConfigs.get('topic')?.get('compression.type'), 'snappy');
    await cluster.running.brokers[0]!.context.metadata.propose(() => ({
      changes: [
        { kind: 'configs-changed', resource: 'topic', name: 'topic', configs: { 'compression.type': null } },
      ],
      response: undefined,
    }));
    await produce(client, 'topic', testBatch(['b'], { codec: 'gzip' }));
    assert.deepEqual(await codecs(client), ['snappy', 'gzip']);
  }));

test('a batch that cannot be decompressed or parsed gets INVALID_RECORD and is not stored', () =>
  withTopic({ 'compression.type': 'gzip' }, async (client) => {
    const corrupt = buildBatch({
      codec: 'zstd',
      records: [{ timestamp: 1, value: Buffer.alloc(300, 'abc') }],
    });
    const overlong = buildBatch({ records: [{ timestamp: 1, value: Buffer.from('one') }] });
    corrupt.fill(0xff, 70, 80);
    // Make the record's length exceed the batch.
    overlong[61] = 0x7e;
    for (const batch of [withValidCrc(corrupt), withValidCrc(overlong)]) {
      const response = await produce(client, 'topic', batch);
      assert.equal(response.errorCode, ErrorCode.INVALID_RECORD);
      assert.match(response.errorMessage ?? '', /cannot be read/);
      assert.deepEqual(response.recordErrors, []);
    }
    assert.deepEqual(await readAll(client, 'topic'), []);
  }));

/** Builds a batch of exactly this size. */
function batchOfSize(bytes: number): Uint8Array {
  for (let size = bytes; ; size -= 1) {
    const created = buildBatch({ records: [{ timestamp: 1, value: Buffer.alloc(size, 1) }] });
    if (created.length === bytes) return created;
    assert.ok(size > 0);
  }
}

test('max.message.bytes is an inclusive limit, checked before and after recompression', () =>
  withTopic({ 'max.message.bytes': '1000' }, async (client) => {
    assert.equal((await produce(client, 'topic', batchOfSize(1000))).errorCode, ErrorCode.NONE);
    assert.equal((await produce(client, 'topic', batchOfSize(1001))).errorCode, ErrorCode.MESSAGE_TOO_LARGE);
    await createTopic(client, 'plain', 1, {
      'max.message.bytes': '1000',
      'compression.type': 'uncompressed',
    });
    const compressed = testBatch(['x'.repeat(2000)], { codec: 'gzip' });
    assert.ok(compressed.length < 1000);
    assert.equal((await produce(client, 'plain', compressed)).errorCode, ErrorCode.MESSAGE_TOO_LARGE);
    await createTopic(client, 'packed', 1, { 'max.message.bytes': '1000', 'compression.type': 'gzip' });
    const uncompressed = await produce(client, 'packed', testBatch(['x'.repeat(2000)]));
    assert.equal(
      uncompressed.errorCode,
      ErrorCode.MESSAGE_TOO_LARGE,
      'rejected even though it would fit after compression, as in Kafka',
    );
  }));

test('a batch larger than a segment gets RECORD_LIST_TOO_LARGE', () =>
  withTopic({ 'internal.segment.bytes': '3000' }, async (client) => {
    assert.equal((await produce(client, 'topic', batchOfSize(3000))).errorCode, ErrorCode.NONE);
    assert.equal(
      (await produce(client, 'topic', batchOfSize(3001))).errorCode,
      ErrorCode.RECORD_LIST_TOO_LARGE,
    );
  }));

test('a batch with a non-zero base offset gets INVALID_RECORD', () =>
  withTopic({}, async (client) => {
    assert.equal(
      (await produce(client, 'topic', testBatch(['a'], { baseOffset: 7 }))).errorCode,
      ErrorCode.INVALID_RECORD,
    );
  }));

test('a fetch returns whole batches: the first regardless of size, and more up to the limits', () =>
  withTopic(
    {},
    async (client) => {
      const SIZE = 1000;
      for (const partition of [0, 0, 1]) await produce(client, 'topic', batchOfSize(SIZE), { partition });
      const read = async (
        limits: { partitionMaxBytes?: number; maxBytes?: number },
        order: readonly number[] = [0],
      ): Promise<number[]> => {
        const request = buildFetchRequest('topic', 0, limits);
        const [topic] = request.topics;
        const [partition] = topic!.partitions;
        topic!.partitions = order.map((index) => ({ ...partition!, partition: index }));
        const response = await sendFetch(client, request);
        return response.responses[0]!.partitions.map(({ records }) => {
          const bytes = concatRecords(records);
          return [...batchPositions(bytes)].filter((at) => batchSizeInBytes(bytes, at) === SIZE).length;
        });
      };
      assert.deepEqual(await read({ partitionMaxBytes: SIZE - 1 }), [1]);
      assert.deepEqual(await read({ partitionMaxBytes: 2 * SIZE - 1 }), [1]);
      assert.deepEqual(await read({ partitionMaxBytes: 2 * SIZE }), [2]);
      assert.deepEqual(await read({ maxBytes: 0 }), [1]);
      assert.deepEqual(await read({ maxBytes: SIZE - 1 }), [1]);
      assert.deepEqual(await read({ maxBytes: SIZE }, [0, 1]), [1, 0]);
      assert.deepEqual(await read({ maxBytes: 2 * SIZE }, [0, 1]), [2, 0]);
      assert.deepEqual(await read({ maxBytes: 3 * SIZE }, [0, 1]), [2, 1]);
      assert.deepEqual(await read({ partitionMaxBytes: SIZE }, [0, 1]), [1, 1]);
      assert.deepEqual(await read({ partitionMaxBytes: SIZE - 1 }, [0, 1]), [1, 0]);
      assert.deepEqual(await read({ maxBytes: SIZE }, [1, 0]), [1, 0]);
    },
    2,
  ));
