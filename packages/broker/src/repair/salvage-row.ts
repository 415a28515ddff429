// Rebuilds an unreadable cluster row from its intact batches.
//
//   stored    [ batch ][ corrupt ....... ][ batch ]
//   rebuilt   [ batch ][empty][abort][empty][ batch ]
//
// Empty batches replace the lost offsets, and consumers skip them. Lost abort markers are recreated, because
// a read_committed consumer discards a producer's records until it sees the marker.
//
// Invariants: the result covers every offset of the row exactly once. Only batches that pass their checksum
// are kept.
import {
  BATCH_BASE_OFFSET_AT,
  BATCH_LEADER_EPOCH_AT,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
} from '@moldau/protocol/records/batch-header.ts';
import { buildEndTransactionBatch } from '@moldau/protocol/records/control-record.ts';
import type { AbortedTransaction } from '../log/aborted-transaction.ts';
import { hasValidCrc, plausibleBatchSize } from '../log/batch-check.ts';
import { maskSeed, toggleMask } from '../log/cluster/bound-checksum.ts';
import type { RowLocation, Span } from '../log/cluster/sequencer.ts';
import { emptyBatches } from '../log/empty-batches.ts';

/** Inclusive at both ends. */
export interface InclusiveOffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface UnreadableRow {
  readonly partition: number;
  readonly row: Span & Pick<RowLocation, 'object'>;
  /** As stored. Empty if the object is missing. */
  readonly bytes: Uint8Array;
  /** The leader epoch of the last batch before the row. */
  readonly leaderEpoch: number;
  /** Aborted transactions whose markers are in the row, in offset order. */
  readonly aborted: readonly AbortedTransaction[];
}

export interface SalvagedRow {
  readonly batches: readonly Uint8Array[];
  readonly lost: readonly InclusiveOffsetRange[];
}

export function salvageRow(unreadable: UnreadableRow): SalvagedRow {
  const { row, aborted } = unreadable;
  const batches: Uint8Array[] = [];
  const lost: InclusiveOffsetRange[] = [];
  let { leaderEpoch } = unreadable;
  let next = row.baseOffset;
  const fillWithEmpty = (end: number): void => {
    for (const { bytes } of emptyBatches(next, end, leaderEpoch)) batches.push(bytes);
    next = end;
  };
  const fill = (end: number, isLost: boolean): void => {
    if (end === next) return;
    if (isLost) lost.push({ firstOffset: next, lastOffset: end - 1 });
    for (const { lastOffset, producerId } of aborted) {
      if (lastOffset < next || lastOffset >= end) continue;
      fillWithEmpty(lastOffset);
      batches.push(abortMarker(lastOffset, producerId, leaderEpoch, Math.max(0, row.maxTimestamp)));
      next += 1;
    }
    fillWithEmpty(end);
  };
  let position = 0;
  for (const { at, batch } of intactBatches(unreadable)) {
    // A gap between adjacent batches comes from compaction.
    fill(batchBaseOffset(batch, 0), at > position);
    batches.push(batch);
    leaderEpoch = batchLeaderEpoch(batch, 0);
    next = batchLastOffset(batch, 0) + 1;
    position = at + batch.length;
  }
  fill(row.nextOffset, position === 0 || position < row.length);
  return { batches, lost };
}

function* intactBatches({
  partition,
  row,
  bytes,
}: UnreadableRow): Generator<{ at: number; batch: Uint8Array }> {
  const seed = maskSeed(row.object, partition);
  let next = row.baseOffset;
  for (let at = 0; at < bytes.length;) {
    const size = plausibleBatchSize(bytes, at, next) ?? Infinity;
    const fits = at + size <= bytes.length && batchLastOffset(bytes, at) < row.nextOffset;
    const batch = fits ? Buffer.from(bytes.subarray(at, at + size)) : undefined;
    if (batch !== undefined && seed !== undefined) toggleMask(batch, 0, seed);
    // An unbound checksum does not cover the base offset, so only an unbroken prefix can be trusted.
    const isPlaced = batch !== undefined && (seed !== undefined || batchBaseOffset(batch, 0) === next);
    if (isPlaced && hasValidCrc(batch, 0)) {
      yield { at, batch };
      next = batchLastOffset(batch, 0) + 1;
      at += size;
    } else if (seed === undefined) return;
    else at += 1;
  }
}

function abortMarker(offset: number, producerId: number, leaderEpoch: number, timestamp: number): Uint8Array {
  // Recorded aborts are below the producer snapshot, so no leader replays these epochs.
  const marker = { type: 'abort', coordinatorEpoch: 0, producerId, producerEpoch: 0, timestamp } as const;
  const batch = Buffer.from(buildEndTransactionBatch(marker));
  batch.writeBigInt64BE(BigInt(offset), BATCH_BASE_OFFSET_AT);
  batch.writeInt32BE(leaderEpoch, BATCH_LEADER_EPOCH_AT);
  return batch;
}
