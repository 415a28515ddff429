// A naive reference model of transactions and of a read_committed consumer, for tests.
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchPositions,
  batchProducerId,
  openBatch,
} from '@moldau/protocol/records';
import type { AbortedTransaction } from '../../src/storage/aborted-transaction.ts';
import { readMarker } from '../../src/storage/batches.ts';

export interface LogModel {
  /** The first offset of the oldest open transaction, or the end offset. */
  readonly lastStableOffset: number;
  readonly aborted: readonly Pick<AbortedTransaction, 'producerId' | 'firstOffset' | 'lastOffset'>[];
  /** The values of committed and non-transactional records, by offset. */
  readonly committed: ReadonlyMap<number, string>;
  /** The first offset of each open transaction, by producer ID. */
  readonly open: ReadonlyMap<number, number>;
}

/** Computes the transaction state by scanning the whole log. */
export function modelLog(log: Uint8Array, startOffset: number, endOffset: number): LogModel {
  const open = new Map<number, { first: number; records: Map<number, string> }>();
  const aborted: Pick<AbortedTransaction, 'producerId' | 'firstOffset' | 'lastOffset'>[] = [];
  const visible = new Map<number, string>();
  for (const position of batchPositions(log)) {
    const producerId = batchProducerId(log, position);
    if (batchIsControl(log, position)) {
      const transaction = open.get(producerId);
      if (transaction === undefined) continue;
      open.delete(producerId);
      if (readMarker(log, position)?.committed) {
        for (const [offset, value] of transaction.records) visible.set(offset, value);
      } else {
        aborted.push({
          producerId,
          firstOffset: transaction.first,
          lastOffset: batchBaseOffset(log, position),
        });
      }
      continue;
    }
    const transactional = batchIsTransactional(log, position);
    if (transactional && !open.has(producerId))
      open.set(producerId, { first: batchBaseOffset(log, position), records: new Map() });
    const into = transactional ? open.get(producerId)!.records : visible;
    const cursor = openBatch(log, position);
    while (cursor.next()) into.set(cursor.offset, Buffer.from(cursor.value ?? []).toString());
  }
  const firsts = [...open].map(([producerId, { first }]) => [producerId, first] as const);
  const lastStableOffset = Math.min(endOffset, ...firsts.map(([, first]) => Math.max(first, startOffset)));
  const committed = [...visible].filter(([offset]) => offset >= startOffset);
  return {
    lastStableOffset,
    aborted,
    committed: new Map(committed.sort(([a], [b]) => a - b)),
    open: new Map(firsts),
  };
}

/**
 * Returns the records from `fetchOffset` on that a consumer delivers after it drops the aborted transactions.
 */
export function readCommitted(
  bytes: Uint8Array,
  fetchOffset: number,
  aborted: readonly Pick<AbortedTransaction, 'producerId' | 'firstOffset'>[],
): Map<number, string> {
  const upcoming = [...aborted].sort((a, b) => a.firstOffset - b.firstOffset);
  const dropped = new Set<number>();
  const records = new Map<number, string>();
  for (const position of batchPositions(bytes)) {
    while (upcoming.length > 0 && upcoming[0]!.firstOffset <= batchLastOffset(bytes, position))
      dropped.add(upcoming.shift()!.producerId);
    const producerId = batchProducerId(bytes, position);
    if (batchIsControl(bytes, position)) {
      if (readMarker(bytes, position)?.committed === false) dropped.delete(producerId);
      continue;
    }
    if (batchIsTransactional(bytes, position) && dropped.has(producerId)) continue;
    const cursor = openBatch(bytes, position);
    while (cursor.next())
      if (cursor.offset >= fetchOffset)
        records.set(cursor.offset, Buffer.from(cursor.value ?? []).toString());
  }
  return records;
}
