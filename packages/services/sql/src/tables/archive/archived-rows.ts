// The rows that an archive adds to its topic. plan-partition.ts chooses them.
//
// Invariants:
// - The files are listed once, so every scan has the same rows.
// - An unreadable file fails the query. Offsets whose records can be missing give a notice.

import { resolve } from 'node:path';
import { type ArchivedFile, type ArchivedPartition, listArchive } from '@moldau/archive-format/list-archive';
import { countRows, readRows } from '@moldau/archive-format/read-rows';
import { formatPosition, parsePosition } from '@moldau/client/service';
import { binarySearch } from '@moldau/primitives';
import type { Position } from '../../columns/notice-log.ts';
import type { Notice } from '../../query.ts';
import { QueryError } from '../../query-error.ts';
import type { OffsetRange, TopicSource } from '../../source/topic-source.ts';
import { countOffsets } from '../read-records.ts';
import type { ScanBounds, TableContext } from '../table.ts';
import { type LocatedPartition, planPartition, type Span } from './plan-partition.ts';

export interface FileRow extends Position {
  readonly file: ArchivedFile;
  readonly json: Uint8Array;
  /** If false, `offset` only numbers the rows of the span. */
  readonly hasOffset: boolean;
}

const SAMPLE_FILES = 16;
const SAMPLE_ROWS_PER_FILE = 500;

export class ArchivedRows {
  /** In this context, a deleted topic has no partitions. */
  readonly context: TableContext;
  readonly #topic: string;
  readonly #exists: boolean;
  readonly #spans: Span[] = [];
  readonly #gaps: OffsetRange[] = [];
  readonly #scannedGaps = new Set<OffsetRange>();
  /** The spans whose overlap is read from the topic. */
  readonly #divided = new Set<Span>();
  /** The overlaps of the other spans, by partition and in order. */
  readonly #replaced = new Map<number, OffsetRange[]>();

  /** @throws QueryError */
  static async open(topic: string, directory: string, context: TableContext): Promise<ArchivedRows> {
    const partitions = await listArchive(resolve(directory), topic).catch((cause: unknown) => {
      throw new QueryError('INVALID_QUERY', `Cannot read the archive. ${(cause as Error).message}`, {
        cause,
      });
    });
    const extent = await context.source.describeTopic(topic).catch((error: unknown) => {
      if (error instanceof QueryError && error.code === 'TABLE_NOT_FOUND') return undefined;
      throw error;
    });
    const rows = new ArchivedRows(topic, context, extent !== undefined);
    await rows.#plan(new Map(partitions.map((each) => [each.partition, locate(each)])), extent?.ranges ?? []);
    return rows;
  }

  private constructor(topic: string, context: TableContext, exists: boolean) {
    this.#topic = topic;
    this.#exists = exists;
    this.context = exists ? context : { ...context, source: withoutRecords(context.source) };
  }

  get estimatedRows(): number {
    return countOffsets(this.#spans);
  }

  /** Returns whether a record of the topic is read from a file instead. */
  replaces({ partition, offset }: Position): boolean {
    const ranges = this.#replaced.get(partition) ?? [];
    const at = binarySearch(0, ranges.length, endsBefore, ranges, offset);
    return at < ranges.length && ranges[at]!.start <= offset;
  }

  /** Yields groups of at least one row, each from one file. */
  async *read({ partitions, minOffset = 0, maxOffset = Infinity }: ScanBounds): AsyncGenerator<FileRow[]> {
    const isInBounds = ({ partition, start, end }: OffsetRange): boolean =>
      (partitions?.includes(partition) ?? true) && end > minOffset && start <= maxOffset;
    for (const gap of this.#gaps.filter(isInBounds)) this.#scannedGaps.add(gap);
    const spans = this.#spans.filter(isInBounds);
    this.context.addProgress(0, countOffsets(spans));
    for (const span of spans) {
      yield* this.#readSpan(span);
      this.context.addProgress(span.end - span.start, 0);
    }
  }

  /** Yields the first rows of some files. */
  async *sample(): AsyncGenerator<Pick<FileRow, 'file' | 'json'>[]> {
    const files = this.#spans.flatMap((span) => span.files);
    const step = Math.ceil(files.length / SAMPLE_FILES);
    for (const file of files.filter((_, index) => index % step === 0))
      for await (const rows of readFile(file)) {
        yield rows.slice(0, SAMPLE_ROWS_PER_FILE).map((json) => ({ file, json }));
        break;
      }
  }

  notices(): Notice[] {
    const topic = this.#topic;
    const [gap] = this.#scannedGaps;
    const messages: string[] = [];
    if (!this.#exists)
      messages.push(`The topic "${topic}" does not exist, so the result has only the archived records.`);
    if (gap !== undefined)
      messages.push(
        `Records of "${topic}" can be missing, for example within the offsets ${gap.start} to ${gap.end - 1} of ` +
          `partition ${gap.partition}. Either files were deleted or truncated, or the sink has not stored ` +
          'these records. Restore the files, or add bounds on _partition and _offset.',
      );
    return messages.map((message) => ({ kind: 'missing-records', topic, message }));
  }

  async #plan(
    archives: ReadonlyMap<number, LocatedPartition>,
    ranges: readonly OffsetRange[],
  ): Promise<void> {
    const positions = ranges.map(({ partition }) => {
      const archive = archives.get(partition);
      return archive === undefined ? '' : formatPosition(archive.position);
    });
    const { commonEnds, canBeCompacted } = await this.context.source.checkPositions(this.#topic, positions);
    for (const { partition, start } of ranges)
      if (!archives.has(partition) && start > 0) this.#gaps.push({ partition, start: 0, end: start });
    for (const [partition, archive] of archives) {
      const log = {
        start: ranges[partition]?.start ?? 0,
        commonEnd: commonEnds[partition] ?? 0,
        canBeCompacted,
      };
      const { spans, gaps } = planPartition(archive, log);
      const replaced: OffsetRange[] = [];
      this.#replaced.set(partition, replaced);
      for (const gap of gaps) this.#gaps.push(gap);
      for (const span of spans) {
        this.#spans.push(span);
        if (span.overlap.start >= span.overlap.end) continue;
        if (!canBeCompacted && (await hasEveryOffset(span))) this.#divided.add(span);
        else replaced.push(span.overlap);
      }
    }
  }

  async *#readSpan(span: Span): AsyncGenerator<FileRow[]> {
    const { partition, overlap } = span;
    const isDivided = this.#divided.has(span);
    const hasOffset = await hasEveryOffset(span);
    let next = span.start;
    for (const file of span.files)
      for await (const group of readFile(file)) {
        const rows = group
          .map((json, index) => ({ file, json, partition, offset: next + index, hasOffset }))
          .filter(({ offset }) => !isDivided || offset < overlap.start || offset >= overlap.end);
        next += group.length;
        if (next > span.end)
          throw unreadable(file, new Error('It has too many rows, or overlaps another file.'));
        if (rows.length > 0) yield rows;
      }
    if (next < span.end && span.canLackRecords) this.#scannedGaps.add(span);
  }
}

/** If so, the position of a row in its file gives its offset. */
async function hasEveryOffset({ files, start, end }: Span): Promise<boolean> {
  if (files.length > 1) return false;
  try {
    return (await countRows(files[0]!)) === end - start;
  } catch (error) {
    throw unreadable(files[0]!, error);
  }
}

async function* readFile(file: ArchivedFile): AsyncGenerator<Uint8Array[]> {
  try {
    yield* readRows(file);
  } catch (error) {
    throw unreadable(file, error);
  }
}

function unreadable({ path }: ArchivedFile, cause: unknown): QueryError {
  return new QueryError(
    'INVALID_QUERY',
    `Cannot read ${path}. Restore or remove it. ${(cause as Error).message}`,
    { cause },
  );
}

/** The registry can still have the schemas of a deleted topic. */
function withoutRecords(source: TopicSource): TopicSource {
  return {
    listTopics: async () => [],
    describeTopic: async () => ({ ranges: [] }),
    findOffsets: async () => [],
    fetch: async () => [],
    checkPositions: async () => ({ commonEnds: [], canBeCompacted: false }),
    readRegistry: (path) => source.readRegistry(path),
  };
}

function endsBefore(index: number, ranges: readonly OffsetRange[], offset: number): boolean {
  return ranges[index]!.end <= offset;
}

function locate(archive: ArchivedPartition): LocatedPartition {
  const position = parsePosition(archive.position);
  if (position !== undefined) return { ...archive, position: { ...position, offset: archive.next } };
  throw new QueryError(
    'INVALID_QUERY',
    `Cannot read the archive. The newest commit file of partition ${archive.partition} is corrupt. Restore it.`,
  );
}
