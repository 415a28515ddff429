// Reads the records of a topic that lie within the bounds of a scan.
//
// Invariants:
// - The records of a partition are in the order of their offsets.
// - The records of a malformed batch get a notice. The source has verified the checksums.
// - An upper time bound never ends a fetch, because any later record can have an earlier timestamp.

import { CompressionError } from '@moldau/protocol/compression';
import {
  batchBaseOffset,
  batchNextOffset,
  batchPositions,
  openBatch,
  type RecordCursor,
  RecordError,
  type RecordView,
} from '@moldau/protocol/records';
import { REDRIVE_FOR_HEADER } from '@moldau/protocol/records/dead-letter';
import { SCHEMA_ID_HEADERS } from '@moldau/schemas/client/wire-format';
import type { NoticeLog, Problem } from '../columns/notice-log.ts';
import type { FetchedBatches, OffsetRange } from '../source/topic-source.ts';
import { MAX_CHUNK_ROWS, type ScanBounds, type TableContext } from './table.ts';

/** Its bytes are views that keep a whole fetch in memory. Copy what you keep. */
export interface TopicRecord extends RecordView {
  readonly partition: number;
}

export interface RecordRequest {
  readonly context: Pick<TableContext, 'source' | 'addProgress'>;
  readonly topic: string;
  /** At most one for each partition. */
  readonly ranges: readonly OffsetRange[];
  readonly notices: NoticeLog;
  readonly bounds?: ScanBounds;
  /** Whether to omit the keys, and the headers that values do not need. Default: false. */
  readonly valuesOnly?: boolean;
  /**
   * Whether to read beyond a range in which compaction has removed records, because those that have replaced
   * them can be after its end. Default: false.
   */
  readonly followsCompaction?: boolean;
  /** Whether to omit the copies that were redriven for one sink, which would count twice. Default: false. */
  readonly skipsRedriven?: boolean;
  /** Called after each fetch. It can raise the start of what remains of the range. */
  adjust?(rest: OffsetRange): OffsetRange;
}

const MAX_GROUP_BYTES = 2 * 1024 * 1024;
const VALUE_SCHEMA_HEADER = Buffer.from(SCHEMA_ID_HEADERS.value);
const REDRIVE_HEADER = Buffer.from(REDRIVE_FOR_HEADER);
const NO_HEADERS: RecordView['headers'] = [];
const CORRUPT_BATCH: Problem = {
  kind: 'undecodable',
  summary: 'could not be read from a corrupt or oversized batch',
  remedy: 'To query only the other records, add bounds on _partition and _offset.',
};

/** Yields groups of 1 to MAX_CHUNK_ROWS records, and reports the progress. */
export async function* readRecords(request: RecordRequest): AsyncGenerator<TopicRecord[]> {
  const { context, topic } = request;
  const pending = new Map((await narrowRanges(request)).map((range) => [range.partition, range]));
  context.addProgress(0, countOffsets([...pending.values()]));
  while (pending.size > 0)
    for (const fetched of await context.source.fetch(topic, [...pending.values()])) {
      const range = pending.get(fetched.partition)!;
      const { start, end } = remainingRange(range, fetched, request);
      if (start >= end) pending.delete(range.partition);
      else pending.set(range.partition, { ...range, start, end });
      context.addProgress(Math.min(start, end) - range.start, end - range.end);
      yield* readBatches(fetched.batches, range, request);
    }
}

export function countOffsets(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { start, end }) => sum + end - start, 0);
}

function remainingRange(
  { partition, end }: OffsetRange,
  { nextOffset, supersededBefore = 0 }: FetchedBatches,
  request: RecordRequest,
): OffsetRange {
  const { followsCompaction = false, bounds: { maxOffset = Infinity } = {} } = request;
  const rest = {
    partition,
    start: Math.min(nextOffset, end),
    end: followsCompaction ? Math.max(end, Math.min(supersededBefore, maxOffset + 1)) : end,
  };
  return request.adjust?.(rest) ?? rest;
}

async function narrowRanges(request: RecordRequest): Promise<OffsetRange[]> {
  const { context, topic, ranges, bounds = {}, followsCompaction = false } = request;
  const {
    partitions,
    minOffset = 0,
    maxOffset = Infinity,
    minTimeMs = -Infinity,
    maxTimeMs = Infinity,
  } = bounds;
  if (minTimeMs > maxTimeMs) return [];
  // ListOffsets gives negative times a special meaning.
  const timeMs = Math.min(Math.floor(minTimeMs), Number.MAX_SAFE_INTEGER);
  const firstOffsets = timeMs > 0 ? await context.source.findOffsets(topic, timeMs) : [];
  // Only a fetch notices that compaction or a restore has removed the records before the found offset.
  const overlap = followsCompaction ? 1 : 0;
  return ranges
    .map(({ partition, start, end }) => ({
      partition,
      start: Math.max(start, minOffset, (firstOffsets[partition] ?? 0) - overlap),
      end: Math.min(end, maxOffset + 1),
    }))
    .filter(({ partition, start, end }) => start < end && (partitions?.includes(partition) ?? true));
}

function* readBatches(
  batches: Uint8Array,
  { partition, start, end }: OffsetRange,
  request: RecordRequest,
): Generator<TopicRecord[]> {
  const { bounds: { minTimeMs = -Infinity, maxTimeMs = Infinity } = {}, valuesOnly = false } = request;
  let group: TopicRecord[] = [];
  let groupBytes = 0;
  for (const at of batchPositions(batches)) {
    let unread = Math.max(start, batchBaseOffset(batches, at));
    if (unread >= end) break;
    try {
      for (const cursor = openBatch(batches, at); cursor.next() && cursor.offset < end;) {
        const { offset, timestamp } = cursor;
        if (offset < start) continue;
        unread = offset + 1;
        groupBytes += cursor.sizeInBytes;
        if (timestamp < minTimeMs || timestamp > maxTimeMs) continue;
        if (request.skipsRedriven === true && cursor.findHeader(REDRIVE_HEADER) !== undefined) continue;
        group.push(toRecord(cursor, partition, valuesOnly));
        if (group.length < MAX_CHUNK_ROWS && groupBytes < MAX_GROUP_BYTES) continue;
        yield group;
        group = [];
        groupBytes = 0;
      }
    } catch (error) {
      reportBatch(
        error,
        { partition, start: unread, end: Math.min(end, batchNextOffset(batches, at)) },
        request.notices,
      );
    }
  }
  if (group.length > 0) yield group;
}

function toRecord(cursor: RecordCursor, partition: number, valuesOnly: boolean): TopicRecord {
  const { offset, timestamp, value } = cursor;
  const needsHeaders = !valuesOnly || cursor.findHeader(VALUE_SCHEMA_HEADER) !== undefined;
  const key = valuesOnly ? null : cursor.key;
  return { partition, offset, timestamp, key, value, headers: needsHeaders ? cursor.headers : NO_HEADERS };
}

function reportBatch(error: unknown, { partition, start, end }: OffsetRange, notices: NoticeLog): void {
  if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
  const detail = `The batch is unreadable: ${error.message}.`;
  // The end comes from the corrupt header, so it can be too low.
  for (let offset = start; offset < Math.max(end, start + 1); offset++)
    notices.add(CORRUPT_BATCH, { partition, offset }, detail);
}
