// Timestamp lookups. A query finds the row by its max timestamp, then the batch headers identify the batch.
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import { recordsMaxTimestamp } from '../batch-check.ts';
import type { FoundBatch } from '../partition-log.ts';
import type { Sequencer } from './sequencer.ts';
import type { StoredBatches, StoredChunk } from './stored-batches.ts';

export interface TimeSearchDeps {
  readonly sequencer: Pick<Sequencer, 'findByTimestamp' | 'findMaxTimestamp'>;
  readonly stored: StoredBatches;
}

export interface SearchedLog {
  readonly logId: number;
  readonly startOffset: number;
  readonly durableEndOffset: number;
}

/**
 * Returns the first batch at or after `fromOffset` that has a record with at least this timestamp.
 * @throws LogError or DatabaseError
 */
export async function findByTimestamp(
  { sequencer, stored }: TimeSearchDeps,
  log: SearchedLog,
  timestamp: number,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  for (let from = Math.max(log.startOffset, fromOffset); from < log.durableEndOffset;) {
    const row = await sequencer.findByTimestamp(log.logId, from, timestamp);
    if (row === undefined) return undefined;
    const found = await findInRow(
      stored,
      log.logId,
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
  { sequencer, stored }: TimeSearchDeps,
  log: SearchedLog,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  const start = Math.max(log.startOffset, fromOffset);
  const row = await sequencer.findMaxTimestamp(log.logId, start);
  if (row === undefined || row.maxTimestamp < 0) return undefined;
  const from = Math.max(start, row.baseOffset);
  const found = await findInRow(stored, log.logId, from, row.nextOffset, row.maxTimestamp);
  if (found !== undefined) return found;
  // The row's max timestamp belongs to a batch before the start offset. Search the rest of the row and the
  // later rows.
  let largest = (await sequencer.findMaxTimestamp(log.logId, row.nextOffset))?.maxTimestamp ?? -1;
  for await (const { bytes, starts } of readChunks(stored, log.logId, from, row.nextOffset))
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
  for await (const { bytes, starts, byteLength } of readChunks(stored, partition, from, end)) {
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

async function* readChunks(
  stored: StoredBatches,
  partition: number,
  from: number,
  end: number,
): AsyncGenerator<StoredChunk> {
  let chunk: StoredChunk | undefined;
  for (let offset = from; offset < end; offset = chunk.toOffset) {
    chunk = await stored.read(partition, offset, chunk);
    if (chunk === undefined) return;
    yield chunk;
  }
}
