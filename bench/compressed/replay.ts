// A load generator that needs almost no CPU time. It encodes a few produce requests once, and sends them
// again and again.
//
// Invariant: a request counts only if the broker has acknowledged it without an error.
import { connect } from 'node:net';
import { createZstdCompress } from 'node:zlib';
import { ErrorCode, errorName, Reader } from '@moldau/protocol';
import { codecId, type CodecName } from '@moldau/protocol/compression';
import {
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
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import { SeededRandom } from '@moldau/runtime/simulated';

export const RECORD_BYTES = 1024;
/** The default of the Java producer. */
const REQUESTS_IN_FLIGHT = 5;
/** The last version whose response header has no tagged fields. */
const PRODUCE_VERSION = 8;

/** Sends each frame repeatedly on its own connection. Returns the latency of every request, in ms. */
export async function replay(
  port: number,
  frames: readonly Uint8Array[],
  durationMs: number,
): Promise<number[]> {
  const endMs = performance.now() + durationMs;
  return (await Promise.all(frames.map((frame) => replayOne(port, frame, endMs)))).flat();
}

/** Returns a source of JSON values that zstd and gzip compress to a quarter, and lz4 and snappy to 40%. */
function jsonValues(): () => Uint8Array {
  const random = new SeededRandom(1);
  const words = Array.from({ length: 300 }, () => random.integer(36 ** (3 + random.integer(4))).toString(36));
  const event = () => ({
    id: random.integer(2 ** 24),
    user: `user-${random.integer(10_000)}`,
    status: ['ok', 'failed', 'pending'][random.integer(3)],
    text: Array.from({ length: 8 }, () => words[random.integer(words.length)]).join(' '),
    amount: random.integer(10_000) / 100,
  });
  return () => Buffer.alloc(RECORD_BYTES, JSON.stringify(Array.from({ length: 12 }, event)));
}

/** Compresses a batch as the Java producer does: as a zstd stream, whose frame declares no content size. */
async function toZstdStream(plain: Uint8Array): Promise<Uint8Array> {
  const stream = createZstdCompress();
  stream.write(plain.subarray(RECORD_BATCH_OVERHEAD));
  const chunks = (await stream.end().toArray()) as Uint8Array[];
  const batch = Buffer.concat([plain.subarray(0, RECORD_BATCH_OVERHEAD), ...chunks]);
  batch.writeInt32BE(batch.length - LOG_OVERHEAD, LOG_OVERHEAD - 4);
  batch.writeInt16BE(codecId('zstd'), BATCH_ATTRIBUTES_AT);
  batch.writeUInt32BE(batchComputedCrc(batch, 0) >>> 0, BATCH_CRC_AT);
  return batch;
}

/**
 * Returns one request frame for each partition.
 *
 * @param nextValue default: JSON of RECORD_BYTES bytes
 */
export async function buildRequests(
  name: string,
  codec: CodecName,
  partitions: number,
  recordsPerBatch: number,
  nextValue = jsonValues(),
): Promise<Uint8Array[]> {
  const frames: Uint8Array[] = [];
  for (let index = 0; index < partitions; index++) {
    const list = Array.from({ length: recordsPerBatch }, () => ({
      timestamp: Date.now(),
      value: nextValue(),
    }));
    const records =
      codec === 'zstd'
        ? await toZstdStream(buildBatch({ records: list }))
        : buildBatch({ codec, records: list });
    const topicData = [newTopicProduceData({ name, partitionData: [{ index, records }] })];
    const request = newProduceRequest({ acks: -1, timeoutMs: 60_000, topicData });
    frames.push(encodeRequestFrame(produceRequest, request, PRODUCE_VERSION, 1, 'replay'));
  }
  return frames;
}

async function replayOne(port: number, frame: Uint8Array, endMs: number): Promise<number[]> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  const sentMs: number[] = [];
  const latencies: number[] = [];
  const send = (): void => {
    sentMs.push(performance.now());
    socket.write(frame);
  };
  while (sentMs.length < REQUESTS_IN_FLIGHT) send();
  let received = Buffer.alloc(0);
  for await (const bytes of socket as AsyncIterable<Buffer>) {
    received = Buffer.concat([received, bytes]);
    while (received.length >= 4 && received.length >= 4 + received.readInt32BE(0)) {
      const end = 4 + received.readInt32BE(0);
      const { responses } = produceResponse.decode(new Reader(received, 8, end), PRODUCE_VERSION);
      const { errorCode } = responses[0]!.partitionResponses[0]!;
      if (errorCode !== ErrorCode.NONE) throw new Error(`Produce failed with ${errorName(errorCode)}`);
      received = received.subarray(end);
      latencies.push(performance.now() - sentMs[latencies.length]!);
      if (performance.now() < endMs) send();
    }
    if (latencies.length === sentMs.length) return latencies;
  }
  throw new Error('the broker closed the connection');
}
