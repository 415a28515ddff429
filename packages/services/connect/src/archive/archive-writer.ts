// Converts the records of one partition to rows, and decides when their topic's archive commits.
//
// Invariant: a record is rejected only if it has more headers than the client decodes, or a time that is no
// date. Any other has a row.

import type { Position } from '@moldau/archive-format/archive-table';
import { TableError } from '@moldau/archive-format/table-error';
import type { Row, RowEncoder } from '@moldau/archive-format/table-row';
import { MAX_RECORD_HEADERS } from '@moldau/client/records';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure, RecordError, RewindError } from '../api/connector.ts';
import type { PartitionWriter, RejectRecord, SinkRecord, WriterStart } from '../api/writer-api.ts';
import type { PartitionBuffer, Run } from './partition-buffer.ts';
import type { TopicArchive } from './topic-archive.ts';

interface ArchiveWriterOptions {
  readonly archive: TopicArchive;
  readonly buffer: PartitionBuffer;
  readonly clock: Clock;
  readonly intervalMs: number;
  /** Whether the topic's rows take too much of the sink's memory. */
  readonly isFull: () => boolean;
}

/** An estimate for a row's object and its own cells. Parsed JSON takes about three times its text. */
const ROW_BYTES = 300;
const HEAP_PER_BYTE = 3;
/** The last Date. Its microseconds fit in 64 bits. */
const MAX_TIMESTAMP = 8.64e15;

export class ArchiveWriter implements PartitionWriter {
  readonly #options: ArchiveWriterOptions;
  #start: WriterStart | undefined;
  /** The stored position when start() was called. A rewind makes the writer start before it. */
  #storedAtStart: Position | undefined;
  /** The offset after the last buffered record. */
  #next = 0;
  #gap: Position['gap'];
  /** The monotonic time at which the buffered rows are due, and the stored position when it was set. */
  #due: { readonly atMs: number; readonly after: Position | undefined } | undefined;

  constructor(options: ArchiveWriterOptions) {
    this.#options = options;
    this.#gap = options.buffer.stored?.gap;
  }

  get position(): number {
    const { stored } = this.#options.buffer;
    return this.#start !== undefined && stored === this.#storedAtStart
      ? this.#start.position
      : (stored?.next ?? 0);
  }

  get history(): string | undefined {
    return this.#options.buffer.stored?.history;
  }

  /** Stores a history that keeps the former owner from committing. */
  async claim(history: string): Promise<void> {
    this.#options.buffer.add([], { next: this.position, history, gap: this.#gap });
    await this.flush(true);
  }

  start(start: WriterStart): void {
    const { stored } = this.#options.buffer;
    this.#start = start;
    this.#storedAtStart = stored;
    this.#next = start.position;
    // A new archive may begin at any offset, unless its sink has missed the earlier ones.
    const from = (stored?.next ?? 0) > 0 ? this.position : start.lostFrom;
    if (from !== undefined) this.#addGap(start.readFrom ?? 0, from);
  }

  async prepareRefill(logStartOffset: number): Promise<void> {
    // The runtime reads from the position again, so the offset of its first attempt has skipped nothing.
    this.#gap = this.#options.buffer.stored?.gap;
    if (!this.#addGap(logStartOffset)) return;
    this.#add([], logStartOffset);
    await this.flush(true);
  }

  async put(
    records: readonly SinkRecord[],
    next: number,
    reject: RejectRecord,
    flushDeadLetters: () => Promise<void>,
  ): Promise<void> {
    const { archive } = this.#options;
    const runs: { encoder: RowEncoder; rows: Row[]; bytes: number }[] = [];
    for (const record of records) {
      const { partition, offset, version, timestamp, headers, valueSchema } = record;
      if (headers.size > MAX_RECORD_HEADERS) {
        reject(record, new RecordError(`The record has more than ${MAX_RECORD_HEADERS} headers.`));
        continue;
      }
      if (timestamp > MAX_TIMESTAMP) {
        reject(record, new RecordError(`The record's timestamp ${timestamp} is not a date in milliseconds.`));
        continue;
      }
      const schema = valueSchema ?? record.declaredSchema;
      const encoder = archive.findEncoder(schema) ?? (await archive.evolve(schema).catch(rethrowTableError));
      const { key, value } = record.bytes!;
      const data = record.value === undefined ? undefined : { schema: valueSchema, value: record.value };
      const row = encoder.toRow({ partition, offset, version, timestamp, key, value, headers }, data);
      if (runs.at(-1)?.encoder !== encoder) runs.push({ encoder, rows: [], bytes: 0 });
      const run = runs.at(-1)!;
      run.rows.push(row);
      const textLength =
        (key?.length ?? 0) + (value?.length ?? 0) + ((row['_headers'] as string | null)?.length ?? 0);
      run.bytes += ROW_BYTES + HEAP_PER_BYTE * textLength;
    }
    // Another partition's commit can store the position at any time after this.
    await flushDeadLetters();
    this.#add(runs, next);
  }

  async flush(force: boolean): Promise<number> {
    const { archive, buffer, clock, isFull } = this.#options;
    const { stored } = buffer;
    const isDue = (): boolean =>
      !buffer.isEmpty &&
      (force || isFull() || (buffer.stored === stored && clock.monotonic() >= this.#findDueMs()));
    if (isDue()) await archive.commitBuffers(isDue).catch(rethrowTableError);
    if (buffer.hasConflict) throw new RewindError('Another writer has changed the archive, or it was lost.');
    return this.position;
  }

  async discard(): Promise<void> {
    this.#options.archive.closeBuffer(this.#options.buffer);
  }

  #add(runs: readonly Run[], next: number): void {
    if (next <= this.#next) return;
    this.#next = next;
    this.#options.buffer.add(runs, { next, history: this.#start?.history(next), gap: this.#gap });
  }

  /** Another partition's commit stores this one's rows too, after which the interval starts again. */
  #findDueMs(): number {
    const { buffer, clock, intervalMs } = this.#options;
    if (this.#due === undefined || this.#due.after !== buffer.stored)
      this.#due = { atMs: clock.monotonic() + intervalMs, after: buffer.stored };
    return this.#due.atMs;
  }

  /** Notes that the writer will never get the offsets from `from` up to `end`, if there are any. */
  #addGap(end: number, from = this.position): boolean {
    if (end <= from) return false;
    const start = Math.min(from, this.#gap?.start ?? Infinity);
    this.#gap = {
      start,
      end: Math.max(end, this.#gap?.end ?? 0),
      foundAtMs: Math.floor(this.#options.clock.now()),
    };
    return true;
  }
}

export function rethrowTableError(cause: unknown): never {
  throw cause instanceof TableError ? new ConnectorFailure(cause.message, { cause }) : cause;
}
