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

/** Returns undefined for a filler batch, which only covers offsets whose records were removed. */
export function batchIdentity(bytes: Uint8Array): BatchIdentity | undefined {
  const [producerId, recordCount] = [batchProducerId(bytes, 0), batchRecordCount(bytes, 0)];
  if (recordCount === 0 && producerId < 0) return undefined;
  const [baseOffset, lastOffset] = [batchBaseOffset(bytes, 0), batchLastOffset(bytes, 0)];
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

/** Returns `unknown` if only the records can decide. A restored source can repeat all header fields. */
export function compareBatches(a: BatchIdentity, b: BatchIdentity): 'same' | 'different' | 'unknown' {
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
