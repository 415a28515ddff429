// Produces a batch whose records are compressed as two zstd frames. That is valid, but Moldau's client never
// writes it, and the decoder of Node.js 22 stops after the first frame.
import assert from 'node:assert/strict';
import { zstdCompressSync } from 'node:zlib';
import { connect } from '@moldau/client';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import {
  BATCH_ATTRIBUTES_AT,
  BATCH_CRC_AT,
  batchComputedCrc,
  buildBatch,
  LOG_OVERHEAD,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { WireClient } from '../harness/wire-client.ts';

const TOPIC = 'zstd-frames';
const ZSTD_CODEC_ID = 4;
/** The last Produce version that identifies topics by name. */
const PRODUCE_VERSION = 12;

/** Creates the topic `zstd-frames` with the values "first" and "second". */
export async function produceTwoZstdFrames(address: string): Promise<void> {
  await using kafka = connect({ brokers: [address] });
  await kafka.admin.topics.create({ topic: TOPIC, partitions: 1 });
  const client = await WireClient.open(Number(address.split(':')[1]));
  const partitionData = [{ ...newPartitionProduceData(), index: 0, records: buildTwoFrameBatch() }];
  const topicData = [{ ...newTopicProduceData(), name: TOPIC, partitionData }];
  const request = { ...newProduceRequest(), acks: -1, timeoutMs: 30_000, topicData };
  const { responses } = await client
    .request(produceRequest, produceResponse, request, PRODUCE_VERSION)
    .finally(() => client.close());
  assert.equal(responses[0]?.partitionResponses[0]?.errorCode, 0);
}

function buildTwoFrameBatch(): Uint8Array {
  const records = ['first', 'second'].map((text) => ({ timestamp: Date.now(), value: Buffer.from(text) }));
  const plain = buildBatch({ records });
  const middle = RECORD_BATCH_OVERHEAD + 10;
  const batch = Buffer.concat([
    plain.subarray(0, RECORD_BATCH_OVERHEAD),
    zstdCompressSync(plain.subarray(RECORD_BATCH_OVERHEAD, middle)),
    zstdCompressSync(plain.subarray(middle)),
  ]);
  batch.writeInt32BE(batch.length - LOG_OVERHEAD, LOG_OVERHEAD - 4);
  batch.writeInt16BE(ZSTD_CODEC_ID, BATCH_ATTRIBUTES_AT);
  batch.writeUInt32BE(batchComputedCrc(batch, 0) >>> 0, BATCH_CRC_AT);
  return batch;
}
