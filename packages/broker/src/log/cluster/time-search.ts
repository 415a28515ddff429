// Timestamp lookups. A query finds the row by its max timestamp, then the batch headers identify the batch.
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import { recordsMaxTimestamp } from '../batch-check.ts';
import type { FoundBatch } from '../partition-log.ts';
import type { Sequencer } from './sequencer.ts';
import type { StoredBatches, StoredPiece } from './stored-batches.ts';

export interface TimeSearchParts {
  readonly sequencer: Pick<Sequencer, 'findTime' | 'findLargestTime'>;
  readonly stored: StoredBatches;
}

export interface SearchedLog {
  readonly number: number;
  readonly startOffset: number;
  readonly durableEndOffset: number;
}

/**
 * Returns the first batch at or after `fromOffset` that has a record with at least this timestamp.
 * @throws LogError or DatabaseError
 */
export async function findByTimestamp(
  { sequencer, stored }: TimeSearchParts,
  log: SearchedLog,
  timestamp: number,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  for (let from = Math.max(log.startOffset, fromOffset); from < log.durableEndOffset;) {
    const row = await sequencer.findTime(log.number, from, timestamp);
    if (row === undefined) return undefined;
    const found = await findInRow(
      stored,
      log.number,
      Math.max(from, row.baseOffset),
      row.nextOffset,
      timestamp,
    );
    if (found !== undefined) return found;
    from = row.nextOffset;
  }
  return undefined;
}

/**
 * Returns the first batch with the largest timestamp.
 * @throws LogError or DatabaseError
 */
export async function findMaxTimestamp(
  { sequencer, stored }: TimeSearchParts,
  log: SearchedLog,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  const start = Math.max(log.startOffset, fromOffset);
  const row = await sequencer.findLargestTime(log.number, start);
  if (row === undefined || row.maxTimestamp < 0) return undefined;
  const from = Math.max(start, row.baseOffset);
  const found = await findInRow(stored, log.number, from, row.nextOffset, row.maxTimestamp);
  if (found !== undefined) return found;
  // The row's max timestamp belongs to a batch before the start offset. Search the rest of the row and the
  // later rows.
  let largest = (await sequencer.findLargestTime(log.number, row.nextOffset))?.maxTimestamp ?? -1;
  for await (const { bytes, starts } of piecesOf(stored, log.number, from, row.nextOffset))
    for (const at of starts) largest = Math.max(largest, recordsMaxTimestamp(bytes, at));
  return largest < 0 ? undefined : findByTimestamp({ sequencer, stored }, log, largest, start);
}

async function findInRow(
  stored: StoredBatches,
  partition: number,
  from: number,
  end: number,
  timestamp: number,
): Promise<FoundBatch | undefined> {
  for await (const { bytes, starts, byteLength } of piecesOf(stored, partition, from, end)) {
    const index = starts.findIndex(
      (at) => recordsMaxTimestamp(bytes, at) >= timestamp && batchLastOffset(bytes, at) >= from,
    );
    if (index >= 0) {
      const batch = bytes.subarray(starts[index], starts[index + 1] ?? byteLength);
      return { bytes: batch, baseOffset: batchBaseOffset(batch, 0) };
    }
  }
  return undefined;
}

async function* piecesOf(
  stored: StoredBatches,
  partition: number,
  from: number,
  end: number,
): AsyncGenerator<StoredPiece> {
  let piece: StoredPiece | undefined;
  for (let offset = from; offset < end; offset = piece.toOffset) {
    piece = await stored.read(partition, offset, piece);
    if (piece === undefined) return;
    yield piece;
  }
}
