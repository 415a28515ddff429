// Recompression applies when `compression.type` is not `producer`. Only the codec, size, max timestamp and
// CRC in the header change. A batch that already uses the topic's codec is left as is, whatever its
// compression level.
import { codecId, type CodecName } from '@moldau/protocol/compression/codec.ts';
import {
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchCodecId,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  CODEC_MASK,
  RECORD_BATCH_OVERHEAD,
  writeBatchHeader,
} from '@moldau/protocol/records/batch-header.ts';
import type { TopicConfig } from '../settings/topic-config.ts';

export interface Recompression {
  readonly codec: CodecName;
  /** Undefined selects the codec's default. */
  readonly level: number | undefined;
}

type Compression = Pick<TopicConfig, 'compressionType' | 'compressionGzipLevel' | 'compressionZstdLevel'>;

/** Returns the codec and level that the topic requires, or undefined if the batch needs no recompression. */
export function findRecompression(batch: Uint8Array, config: Compression): Recompression | undefined {
  const { compressionType } = config;
  if (compressionType === 'producer') return undefined;
  const codec = compressionType === 'uncompressed' ? 'none' : compressionType;
  if (batchCodecId(batch, 0) === codecId(codec)) return undefined;
  return { codec, level: compressionLevel(codec, config) };
}

/** Snappy has no levels, and the LZ4 library does not expose them. */
function compressionLevel(codec: CodecName, config: Compression): number | undefined {
  if (codec === 'gzip') return config.compressionGzipLevel;
  return codec === 'zstd' ? config.compressionZstdLevel : undefined;
}

/** Builds a copy of the batch around `records`, which are already compressed with `codec`. */
export function rebuildBatch(
  batch: Uint8Array,
  codec: CodecName,
  records: Uint8Array,
  maxTimestamp: number,
): Uint8Array {
  const sizeInBytes = RECORD_BATCH_OVERHEAD + records.length;
  const bytes = new Uint8Array(sizeInBytes);
  bytes.set(records, RECORD_BATCH_OVERHEAD);
  writeBatchHeader(bytes, 0, {
    baseOffset: batchBaseOffset(batch, 0),
    sizeInBytes,
    leaderEpoch: batchLeaderEpoch(batch, 0),
    attributes: (batchAttributes(batch, 0) & ~CODEC_MASK) | codecId(codec),
    lastOffsetDelta: batchLastOffsetDelta(batch, 0),
    baseTimestamp: batchBaseTimestamp(batch, 0),
    maxTimestamp,
    producerId: batchProducerId(batch, 0),
    producerEpoch: batchProducerEpoch(batch, 0),
    baseSequence: batchBaseSequence(batch, 0),
    recordCount: batchRecordCount(batch, 0),
  });
  return bytes;
}
