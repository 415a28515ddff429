// Decides whether two stored batches are the same one, although compaction may have rewritten either.
//
// Compaction removes records from a batch, and can set its delete horizon. It keeps the offsets, the leader
// epoch and the producer.
import {
  batchAttributes,
  batchBaseOffset,
  batchCrc,
  batchHasDeleteHorizon,
  batchLastOffset,
  batchLeaderEpoch,
  batchProducerId,
  batchRecordCount,
} from '@moldau/protocol/records';

export interface BatchIdentity {
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly leaderEpoch: number;
  readonly producerId: number;
  readonly attributes: number;
  /** The CRC, or undefined if compaction has rewritten the batch. */
  readonly crc: number | undefined;
}

/** `unknown` means that only the records can decide. */
export type BatchMatch = 'same' | 'different' | 'unknown';

/** Returns undefined for a filler batch, which only covers offsets whose records were removed. */
export function batchIdentity(bytes: Uint8Array): BatchIdentity | undefined {
  const producerId = batchProducerId(bytes, 0);
  const recordCount = batchRecordCount(bytes, 0);
  if (recordCount === 0 && producerId < 0) return undefined;
  const baseOffset = batchBaseOffset(bytes, 0);
  const lastOffset = batchLastOffset(bytes, 0);
  // Each cluster sets its own delete horizon, which the CRC covers.
  const isIntact = recordCount === lastOffset - baseOffset + 1 && !batchHasDeleteHorizon(bytes, 0);
  return {
    baseOffset,
    lastOffset,
    leaderEpoch: batchLeaderEpoch(bytes, 0),
    producerId,
    attributes: batchAttributes(bytes, 0),
    crc: isIntact ? batchCrc(bytes, 0) : undefined,
  };
}

/** Equal header fields prove nothing without the CRC, because a restored source can repeat all of them. */
export function compareBatches(a: BatchIdentity, b: BatchIdentity): BatchMatch {
  if (
    a.baseOffset !== b.baseOffset ||
    a.lastOffset !== b.lastOffset ||
    a.leaderEpoch !== b.leaderEpoch ||
    a.producerId !== b.producerId
  )
    return 'different';
  if (a.crc === undefined || b.crc === undefined || a.attributes !== b.attributes) return 'unknown';
  return a.crc === b.crc ? 'same' : 'different';
}
