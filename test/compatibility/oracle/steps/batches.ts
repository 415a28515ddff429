// Steps for single batches: recompression (`compression.type`), malformed batches, and size limits at their
// boundaries.
import {
  BATCH_BASE_OFFSET_AT,
  BATCH_BASE_TIMESTAMP_AT,
  BATCH_CRC_AT,
  BATCH_LAST_OFFSET_DELTA_AT,
  BATCH_MAX_TIMESTAMP_AT,
  BATCH_RECORD_COUNT_AT,
  batchComputedCrc,
  type BatchOptions,
  buildBatch,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { CODEC_NAMES, type CodecName } from '@moldau/protocol/compression';
import type { RunState, Step } from '../step.ts';
import {
  create as createTopic,
  deleteTopics,
  fetch as fetchFrom,
  NOW,
  produce as produceTo,
} from './requests.ts';

const DAY_MS = 86_400_000;
/** `max.message.bytes` of the topic with a small limit. */
const SMALL_LIMIT_BYTES = 1000;

/** Returns the name of the topic for a purpose. */
const topicName =
  (purpose: string) =>
  (m: RunState): string =>
    `oracle-batch-${purpose}-${m.run}`;

const IDEMPOTENT = { producerId: 4_000_001, producerEpoch: 0, baseSequence: 0 };
const TARGETS = ['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'];

/** A batch whose compressed records are corrupt. */
const corrupted = (codec: CodecName): Uint8Array =>
  modified(batch({ codec, size: 300 }), (view) => {
    for (let at = 70; at < 80; at += 1) view.setUint8(at, 0xff);
  });

const withCount = (count: number): Uint8Array =>
  modified(batch(), (view) => {
    view.setInt32(BATCH_RECORD_COUNT_AT, count);
    view.setInt32(BATCH_LAST_OFFSET_DELTA_AT, count - 1);
  });

/** Two batches whose header has the wrong record count. */
const wrongCounts = (target: string): Step[] => [
  produce('a count too large', target, withCount(4)),
  produce('a count too small', target, withCount(2)),
];

const recompressing = TARGETS.flatMap((target) => [
  create(target, { 'compression.type': target }),
  ...CODEC_NAMES.map((codec) => produce(`from ${codec}`, target, batch({ codec }))),
  produce('idempotent', target, batch(IDEMPOTENT)),
  produce('idempotent, again', target, batch(IDEMPOTENT)),
  ...CODEC_NAMES.slice(1)
    .filter((codec) => codec !== target)
    .map((codec) => produce(`corrupt ${codec}`, target, corrupted(codec))),
  fetch('all records', target),
  ...wrongCounts(target),
  ...CODEC_NAMES.slice(1)
    .filter((codec) => codec === target)
    .map((codec) => produce("corrupt, in the topic's codec", target, corrupted(codec))),
]);

const gaps = [
  create('producer', {}),
  produce('offsets with a gap', 'producer', gap('none')),
  produce('offsets with a gap, gzip', 'producer', gap('gzip')),
  produce('offsets with a gap', 'gzip', gap('none')),
];

/** A batch with a valid header and garbage records. */
const garbage = (codec: CodecName): Uint8Array =>
  modified(batch({ codec }), (view) => {
    for (let at = RECORD_BATCH_OVERHEAD; at < view.byteLength; at += 1) view.setUint8(at, 0x55);
  });

const withInt64 = (at: number, value: bigint): Uint8Array =>
  modified(batch(), (view) => view.setBigInt64(at, value));

/** Batches that would block a partition's consumers, and values beyond JavaScript's safe integers. */
const malformed = [
  create('malformed', {}),
  ...wrongCounts('malformed'),
  ...CODEC_NAMES.map((codec) => produce(`garbage, ${codec}`, 'malformed', garbage(codec))),
  produce('a count of two billion', 'malformed', withCount(2 ** 31 - 1)),
  produce('a base timestamp of 2^60', 'malformed', withInt64(BATCH_BASE_TIMESTAMP_AT, 2n ** 60n)),
  produce('a base timestamp of -2^60', 'malformed', withInt64(BATCH_BASE_TIMESTAMP_AT, -(2n ** 60n))),
  produce('a max timestamp of 2^60', 'malformed', withInt64(BATCH_MAX_TIMESTAMP_AT, 2n ** 60n)),
  produce('a base offset of 2^60', 'malformed', withInt64(BATCH_BASE_OFFSET_AT, 2n ** 60n)),
  fetch('all records', 'malformed'),
];

const stamping = [
  create('stamped', { 'compression.type': 'zstd', 'message.timestamp.type': 'LogAppendTime' }),
  produce('from none', 'stamped', batch()),
  produce('from zstd', 'stamped', batch({ codec: 'zstd' })),
];

const recordErrors = [
  create('compacted', { 'cleanup.policy': 'compact' }),
  produce('keyless', 'compacted', batch({ key: null })),
  produce('keyless, gzip', 'compacted', batch({ key: null, codec: 'gzip' })),
  create('compacted-gzip', { 'cleanup.policy': 'compact', 'compression.type': 'gzip' }),
  produce('keyless', 'compacted-gzip', batch({ key: null })),
  create('timely', {
    'message.timestamp.before.max.ms': String(DAY_MS / 2),
    'message.timestamp.after.max.ms': String(DAY_MS / 2),
  }),
  produce('one too old, one too new', 'timely', batch({ times: [NOW - DAY_MS, NOW, NOW + DAY_MS] })),
  produce('one too new, gzip', 'timely', batch({ times: [NOW, NOW + DAY_MS], codec: 'gzip' })),
  produce('no timestamp', 'timely', batch({ times: [-1, -1] })),
  create('timely-compacted', {
    'message.timestamp.after.max.ms': String(DAY_MS / 2),
    'cleanup.policy': 'compact',
  }),
  produce('keyless and too new', 'timely-compacted', batch({ key: null, times: [NOW + DAY_MS, NOW] })),
];

const sizes = [
  create('small', { 'max.message.bytes': String(SMALL_LIMIT_BYTES) }, 2),
  produce('exactly at the limit', 'small', sized(SMALL_LIMIT_BYTES)),
  produce('one above', 'small', sized(SMALL_LIMIT_BYTES + 1)),
  produce('at the limit again', 'small', sized(SMALL_LIMIT_BYTES)),
  produce('at the limit, the other partition', 'small', sized(SMALL_LIMIT_BYTES), 1),
  create('small-plain', {
    'max.message.bytes': String(SMALL_LIMIT_BYTES),
    'compression.type': 'uncompressed',
  }),
  produce('grows above the limit', 'small-plain', batch({ codec: 'gzip', size: 2000 })),
  create('small-gzip', { 'max.message.bytes': String(SMALL_LIMIT_BYTES), 'compression.type': 'gzip' }),
  produce('would shrink below the limit', 'small-gzip', batch({ size: 2000 })),
  produce('a base offset', 'small', batch({ baseOffset: 7 })),
  create('segments', { 'internal.segment.bytes': '3000', 'max.message.bytes': '1000000' }),
  produce('larger than a segment', 'segments', sized(3001)),
  produce('as large as a segment', 'segments', sized(3000)),
  fetch('all', 'small'),
  fetch('a partition limit below a batch', 'small', { partitionMaxBytes: SMALL_LIMIT_BYTES - 1 }),
  fetch('a partition limit of one batch', 'small', { partitionMaxBytes: SMALL_LIMIT_BYTES }),
  fetch('a partition limit just below two', 'small', { partitionMaxBytes: 2 * SMALL_LIMIT_BYTES - 1 }),
  fetch('a partition limit of two', 'small', { partitionMaxBytes: 2 * SMALL_LIMIT_BYTES }),
  fetch('a limit below a batch', 'small', { maxBytes: SMALL_LIMIT_BYTES - 1 }),
  fetch('a limit of one batch', 'small', { maxBytes: SMALL_LIMIT_BYTES }),
  fetch('a limit of two', 'small', { maxBytes: 2 * SMALL_LIMIT_BYTES }),
  fetch('maxBytes 0', 'small', { maxBytes: 0 }),
  fetch('partitionMaxBytes 0', 'small', { partitionMaxBytes: 0 }),
  fetch('two partitions, a limit of one batch', 'small', { maxBytes: SMALL_LIMIT_BYTES }, [0, 1]),
  fetch('two partitions, a limit of two batches', 'small', { maxBytes: 2 * SMALL_LIMIT_BYTES }, [0, 1]),
  fetch('two partitions, a limit of three batches', 'small', { maxBytes: 3 * SMALL_LIMIT_BYTES }, [0, 1]),
  fetch('two partitions, one batch each', 'small', { partitionMaxBytes: SMALL_LIMIT_BYTES }, [0, 1]),
  fetch(
    'two partitions, less than a batch each',
    'small',
    { partitionMaxBytes: SMALL_LIMIT_BYTES - 1 },
    [0, 1],
  ),
  fetch('the other partition first', 'small', { maxBytes: SMALL_LIMIT_BYTES }, [1, 0]),
];

const PURPOSES = [
  ...TARGETS,
  'producer',
  'malformed',
  'stamped',
  'compacted',
  'compacted-gzip',
  'timely',
  'timely-compacted',
  'small',
  'small-plain',
  'small-gzip',
  'segments',
];

export const batches: readonly Step[] = [
  ...recompressing,
  ...gaps,
  ...malformed,
  ...stamping,
  ...recordErrors,
  ...sizes,
  deleteTopics('batches: delete the topics', (m) =>
    PURPOSES.map((purpose) => ({ name: topicName(purpose)(m) })),
  ),
];

function create(purpose: string, values: Readonly<Record<string, string>>, numPartitions = 1): Step {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }));
  const step = createTopic(purpose, (m) => ({ name: topicName(purpose)(m), numPartitions, configs }));
  return { ...step, name: `batches: create ${purpose}`, version: 7, propagates: true };
}

function produce(name: string, purpose: string, records: Uint8Array, index = 0): Step {
  const step = produceTo(name, () => records, { index, topic: topicName(purpose) });
  return { ...step, name: `batches: ${name} to ${purpose}` };
}

interface Limits {
  readonly partitionMaxBytes?: number;
  readonly maxBytes?: number;
}

function fetch(
  name: string,
  purpose: string,
  limits: Limits = {},
  partitions: readonly number[] = [0],
): Step {
  const { maxBytes = 1_000_000, partitionMaxBytes = 1_000_000 } = limits;
  const targets = partitions.map((partition) => ({ partition, fetchOffset: 0, partitionMaxBytes }));
  const step = fetchFrom(name, targets, { maxBytes }, topicName(purpose));
  return { ...step, name: `batches: fetch ${purpose}: ${name}` };
}

/** Builds a batch of three records with keys, headers and one null value. */
function batch(
  options: BatchOptions & { size?: number; key?: string | null; times?: readonly number[] } = {},
): Uint8Array {
  const times = options.times ?? [NOW, NOW + 5, NOW + 2];
  return buildBatch({
    ...options,
    records: times.map((timestamp, i) => ({
      timestamp,
      key: options.key === null ? null : Buffer.from(`${options.key ?? 'key'}${i}`),
      value: i === 1 ? null : Buffer.from('v'.repeat(options.size ?? 20)),
      headers: [{ key: 'h', value: Buffer.from([i]) }],
    })),
  });
}

/** Modifies a batch and recomputes its CRC. */
function modified(bytes: Uint8Array, change: (view: DataView) => void): Uint8Array {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  change(view);
  view.setInt32(BATCH_CRC_AT, batchComputedCrc(bytes, 0));
  return bytes;
}

/** Builds a batch of exactly this size. */
function sized(bytes: number): Uint8Array {
  for (let size = bytes; size >= 0; size -= 1) {
    const built = buildBatch({
      records: [{ timestamp: NOW, key: Buffer.from('k'), value: Buffer.alloc(size, 1) }],
    });
    if (built.length === bytes) return built;
  }
  throw new Error(`no batch of ${bytes} bytes`);
}

/** A batch whose records have the offsets 0, 1 and 3, while its header says 0 to 2. */
function gap(codec: CodecName): Uint8Array {
  return buildBatch({
    codec,
    lastOffset: 2,
    records: [0, 1, 2].map((i) => ({
      timestamp: NOW,
      key: Buffer.from('k'),
      value: Buffer.from('v'),
      offset: i < 2 ? i : 3,
    })),
  });
}
