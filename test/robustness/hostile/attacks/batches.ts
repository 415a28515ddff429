// Sends record batches whose header contradicts their records, and decompression bombs. Any batch that the
// broker accepts must leave the partition readable from start to end.
import { MAX_INT32 } from '@moldau/protocol';
import { codecId, type CodecName, compress } from '@moldau/protocol/compression';
import {
  batchPositions,
  buildBatch,
  readRecords,
  RECORD_BATCH_OVERHEAD,
  writeBatchHeader,
} from '@moldau/protocol/records';
import { WireClient } from '../../../harness/wire-client.ts';
import { createTopics, fetchPartition, produceBatch } from '../../../harness/requests.ts';
import { shuffled } from '../../../harness/shuffle.ts';
import type { Attack, AttackHarness, CaseLabel } from '../harness.ts';

const CODECS: readonly CodecName[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
/** Each topic config sends batches down a different code path. */
const TOPICS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  plain: {},
  compacted: { 'cleanup.policy': 'compact' },
  recompressed: { 'compression.type': 'gzip' },
  stamped: { 'message.timestamp.type': 'LogAppendTime' },
};
/** Number of records in a decompression bomb. Each has 7 bytes. */
const BOMB_RECORDS = 4_000_000;

/** The encoded records and what the header claims about them. */
interface MalformedBatch {
  readonly records: Uint8Array;
  readonly count: number;
  readonly lastOffsetDelta?: number;
}

/**
 * A record with length 6, no attributes, timestamp delta 0, an empty key, a null value and no headers. Each
 * varint is one byte.
 */
const record = (offsetDelta: number): number[] => [2 * 6, 0, 0, 2 * offsetDelta, 0, 1, 0];
const threeRecords = Uint8Array.from([0, 1, 2].flatMap(record));

const MALFORMED_BATCHES: Readonly<Record<string, MalformedBatch>> = {
  'record count far too high': { records: threeRecords, count: MAX_INT32 },
  'record count too high by one': { records: threeRecords, count: 4 },
  'record count too low': { records: threeRecords, count: 1 },
  'last offset beyond the records': { records: threeRecords, count: 3, lastOffsetDelta: MAX_INT32 },
  'duplicate offsets': { records: Uint8Array.from([0, 0, 0].flatMap(record)), count: 3 },
  'garbage records': { records: new Uint8Array(20).fill(0xff), count: 1 },
  'a record longer than the batch': { records: Uint8Array.from([0x7e, 0, 0, 0, 0, 1, 0]), count: 1 },
  'truncated last record': { records: threeRecords.subarray(0, 18), count: 3 },
  'trailing bytes after the last record': { records: Uint8Array.from([...threeRecords, 1, 2, 3]), count: 3 },
  'no records': { records: new Uint8Array(0), count: 1 },
};

export const batches: Attack = {
  name: 'batches',
  weight: 2,
  short: 2,
  async run(harness) {
    const all = Object.entries(TOPICS).flatMap(([topic, configs]) => [
      () => sendDecompressionBomb(harness, topic, configs),
      ...CODECS.map((codec) => () => sendMalformedBatches(harness, `${topic}-${codec}`, configs, codec)),
    ]);
    let done = 0;
    for (const attack of shuffled(all, harness.random)) {
      if (harness.exhausted) break;
      await harness.attempt(attack);
      done++;
    }
    return `${done} of ${all.length} combinations of topic and codec`;
  },
};

async function sendMalformedBatches(
  harness: AttackHarness,
  topic: string,
  configs: Readonly<Record<string, string>>,
  codec: CodecName,
): Promise<void> {
  const client = await WireClient.open(harness.broker.port);
  try {
    await createTopics(client, [topic], Object.keys(MALFORMED_BATCHES).length, configs);
    for (const [index, [name, malformed]] of Object.entries(MALFORMED_BATCHES).entries()) {
      const good = buildBatch({ records: [{ timestamp: Date.now(), key: Buffer.from('k'), value: null }] });
      const label = { api: 'Produce', where: name, amount: `topic ${topic}` };
      const [produced] = await produceBatch(client, topic, [index], encodeBatch(malformed, codec));
      await produceBatch(client, topic, [index], good);
      const readError = await findReadError(client, topic, index);
      if (readError !== undefined) {
        const detail = `Produce returned error ${produced?.errorCode}; consumers see: ${readError}`;
        harness.findings.add({ ...label, kind: 'stored but unreadable', detail });
      }
    }
  } finally {
    client.close();
  }
  await harness.checkHealth({ api: 'Produce', where: `malformed batches, ${topic}` });
}

/** Sends a batch of about 100 KB that decompresses to 28 MB, to many partitions concurrently. */
async function sendDecompressionBomb(
  harness: AttackHarness,
  topic: string,
  configs: Readonly<Record<string, string>>,
): Promise<void> {
  const label: CaseLabel = { api: 'Produce', where: `decompression bomb, ${topic}` };
  const batch = encodeBatch(
    { records: Buffer.alloc(7 * BOMB_RECORDS, Uint8Array.from(record(0))), count: BOMB_RECORDS },
    'zstd',
  );
  const partitions = 10;
  const clients = await Promise.all(
    Array.from({ length: partitions }, () => WireClient.open(harness.broker.port)),
  );
  try {
    await createTopics(clients[0] as WireClient, [`${topic}-bomb`], partitions, configs);
    await Promise.all(clients.map((client, index) => produceBatch(client, `${topic}-bomb`, [index], batch)));
  } finally {
    for (const client of clients) client.close();
  }
  await harness.checkHealth({ ...label, amount: `${partitions} of ${batch.length} bytes` });
}

function encodeBatch(
  { records, count, lastOffsetDelta = count - 1 }: MalformedBatch,
  codec: CodecName,
): Uint8Array {
  const compressed = codec === 'none' ? records : compress(codec, records);
  const bytes = Buffer.concat([Buffer.alloc(RECORD_BATCH_OVERHEAD), compressed]);
  const timestamp = Date.now();
  writeBatchHeader(bytes, 0, {
    baseOffset: 0,
    sizeInBytes: bytes.length,
    leaderEpoch: -1,
    attributes: codecId(codec),
    lastOffsetDelta,
    baseTimestamp: timestamp,
    maxTimestamp: timestamp,
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
    recordCount: count,
  });
  return bytes;
}

/**
 * Reads the partition as a consumer does. Returns the first problem, or undefined if it reaches the high
 * watermark.
 */
async function findReadError(
  client: WireClient,
  topic: string,
  partition: number,
): Promise<string | undefined> {
  const found = await fetchPartition(client, topic, partition, 0, 1_000_000);
  if (found.errorCode !== 0) return `error ${found.errorCode}`;
  let next = -1;
  try {
    const bytes = Buffer.concat([found.records ?? []].flat());
    for (const at of batchPositions(bytes)) {
      for (const { offset } of readRecords(bytes, at)) {
        if (offset <= next) return `offset ${offset} follows ${next}`;
        next = offset;
      }
    }
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
  return next + 1 === found.highWatermark
    ? undefined
    : `the records end at ${next + 1}, but the high watermark is ${found.highWatermark}`;
}
