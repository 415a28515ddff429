// Tests that a batch whose records do not match its header is never stored, so it cannot block consumers.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression';
import {
  BATCH_BASE_TIMESTAMP_AT,
  BATCH_CRC_AT,
  BATCH_LAST_OFFSET_DELTA_AT,
  BATCH_MAX_TIMESTAMP_AT,
  BATCH_RECORD_COUNT_AT,
  batchComputedCrc,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, produce, readAll } from '../../../test-support/requests/topics.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

type Mutation = (header: DataView) => void;

const withRecordCount =
  (count: number): Mutation =>
  (header) => {
    header.setInt32(BATCH_RECORD_COUNT_AT, count);
    header.setInt32(BATCH_LAST_OFFSET_DELTA_AT, count - 1);
  };

const INVALID_BATCHES: Readonly<Record<string, Mutation>> = {
  'record count too high': withRecordCount(3),
  'two billion records': withRecordCount(2 ** 31 - 1),
  'record count too low': withRecordCount(1),
  'garbage instead of records': (batch) => {
    for (let at = RECORD_BATCH_OVERHEAD; at < batch.byteLength; at++) batch.setUint8(at, 0x55);
  },
};

/** Builds a two-record batch, mutates it and recomputes its CRC. */
function mutatedBatch(codec: CodecName, mutate: Mutation): Uint8Array {
  const bytes = testBatch(['one', 'two'], { codec });
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  mutate(view);
  view.setInt32(BATCH_CRC_AT, batchComputedCrc(bytes, 0));
  return bytes;
}

for (const codec of CODEC_NAMES) {
  test(`${codec}: a batch whose header does not match its records gets INVALID_RECORD and no offset`, () =>
    simulate({}, async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 'topic', 1, {});
      for (const [description, mutate] of Object.entries(INVALID_BATCHES)) {
        const response = await produce(client, 'topic', mutatedBatch(codec, mutate));
        assert.equal(response.errorCode, ErrorCode.INVALID_RECORD, description);
        assert.deepEqual(response.recordErrors, [], description);
      }
      const response = await produce(client, 'topic', testBatch(['true'], { codec }));
      assert.deepEqual([response.errorCode, response.baseOffset], [ErrorCode.NONE, 0]);
      assert.deepEqual(
        (await readAll(client, 'topic')).map(({ value }) => value),
        ['true'],
      );
    }));
}

test('a base timestamp above 2^53 is rejected, and such a max timestamp is corrected', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, {});
    const at = (position: number) =>
      mutatedBatch('none', (header) => header.setBigInt64(position, 2n ** 60n));
    const base = await produce(client, 'topic', at(BATCH_BASE_TIMESTAMP_AT));
    assert.equal(base.errorCode, ErrorCode.INVALID_TIMESTAMP);
    assert.equal((await produce(client, 'topic', at(BATCH_MAX_TIMESTAMP_AT))).errorCode, ErrorCode.NONE);
    assert.equal((await readAll(client, 'topic')).length, 2);
  }));

for (const codec of CODEC_NAMES) {
  test(`${codec}: max.decompressed.message.bytes limits each record of a compressed batch`, () =>
    simulate({ config: ['max.decompressed.message.bytes=100'] }, async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 'default', 1, {});
      await createTopic(client, 'larger', 1, { 'max.decompressed.message.bytes': '200007' });
      const send = async (topic: string, sizes: number[]) =>
        (
          await produce(
            client,
            topic,
            testBatch(
              sizes.map((size) => 'v'.repeat(size)),
              { codec },
            ),
          )
        ).errorCode;
      const tooLarge = codec === 'none' ? ErrorCode.NONE : ErrorCode.INVALID_RECORD;
      // A record's body is 7 bytes longer than a value of this size, and 8 bytes longer than a large one.
      assert.equal(await send('default', [93, 93, 93]), ErrorCode.NONE);
      assert.equal(await send('default', [1, 94]), tooLarge);
      assert.equal(await send('larger', [199_999]), ErrorCode.NONE);
      assert.equal(await send('larger', [200_000]), tooLarge);
    }));
}
