// Produces a batch whose records are compressed as two zstd frames. That is valid, but Moldau's client never
// writes it, and the decoder of Node.js 22 stops after the first frame.
import { zstdCompressSync } from 'node:zlib';
import {
  BATCH_ATTRIBUTES_AT,
  BATCH_CRC_AT,
  batchComputedCrc,
  buildBatch,
  LOG_OVERHEAD,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { WireClient } from '../../harness/wire-client.ts';
import { checkErrors, createTopics, produceBatch } from '../../harness/requests.ts';

const TOPIC = 'zstd-frames';
const ZSTD_CODEC_ID = 4;

/** Creates the topic `zstd-frames` with the values "first" and "second". */
export async function produceTwoZstdFrames(address: string): Promise<void> {
  using client = await WireClient.open(Number(address.split(':')[1]));
  checkErrors('CreateTopics', await createTopics(client, [TOPIC], 1));
  checkErrors('Produce', await produceBatch(client, TOPIC, [0], buildTwoFrameBatch()));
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
