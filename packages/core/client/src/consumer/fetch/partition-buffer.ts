// Buffers the fetched but unprocessed data of one partition. The batches from one Fetch response form a
// chunk. Records are decoded lazily as they are read. Records that were read but not delivered can be put
// back.
//
//     processed, freed │ read, unprocessed │ put back │ open batch ▸ unread batches │ ...
//                      └──── chunk ────────┴──────────┴──── chunk ────────────┘ └── chunk ──┘
//                                          ^ position
//
// Reading skips transaction markers, aborted and empty batches, and records before the position. Large
// compressed batches are decompressed off the event loop, one batch ahead of the reader.
//
// Invariants:
// - Records are returned in offset order. A record is returned again only if it was put back or the buffer
//   was reset.
// - A chunk is not released until all its records are processed or discarded, because records can be views of
//   it.
// - An error is thrown only after all earlier records were returned. Every read throws it again until the
//   position changes.
// - While a serde loads what a record needs, the position stays at that record and the buffer is not
//   readable.

import {
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLeaderEpoch,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  readEndTransactionMarker,
  type RecordCursor,
} from '@moldau/protocol/records';
import { loadSerde, type SerdeLoadContext } from '../../cluster/load-serde.ts';
import { KafkaError } from '../../errors/kafka-error.ts';
import { type Serde, SerdeNotReadyError } from '../../serde/serde.ts';
import { DeserializationError, type RawRecord } from '../record-source.ts';
import { BatchOpener } from './batch-opener.ts';
import type { ByteBudget, ResponseBuffer } from './byte-budget.ts';
import { FetchedRecord, LazyHeaders, NO_HEADERS } from './fetched-record.ts';

/**
 * One read() stops after decoding this many record bytes, because deserialized records can take twenty times
 * as much memory as their encoded form.
 */
const MAX_READ_BYTES = 4 * 1024 * 1024;

export interface RecordSerdes {
  readonly key: Serde<unknown>;
  readonly value: Serde<unknown>;
}

export interface PartitionBufferOptions {
  readonly topic: string;
  readonly partition: number;
  readonly serdes: RecordSerdes;
  readonly cluster: SerdeLoadContext;
  readonly budget: ByteBudget;
  readonly checkCrcs: boolean;
  /** Maximum decompressed size of one batch, in bytes. */
  readonly maxDecompressedSize: number;
  /** Called when an asynchronous decompression or a serde's load makes more records readable. */
  readonly onReadable: () => void;
}

/** The batches of one partition from one Fetch response. */
export interface FetchedChunk {
  /** The batches' bytes, without any truncated batch at the end. */
  readonly bytes: Uint8Array;
  readonly nextOffset: number;
  readonly responseBuffer: ResponseBuffer;
  /** The filter for aborted transactions. Undefined with `read_uncommitted`. */
  readonly aborted: AbortedTransactions | undefined;
  readonly highWatermark: number;
}

export interface ReadRecords {
  readonly records: FetchedRecord[];
  readonly nextOffset: number;
  readonly highWatermark: number;
}

export class PartitionBuffer {
  /** Whether a record of a transaction has been read. */
  hasTransactions = false;
  readonly #options: PartitionBufferOptions;
  readonly #opener: BatchOpener;
  /**
   * The buffered chunks, in offset order. Those before `#readingIndex` are fully read but not yet processed.
   */
  #chunks: FetchedChunk[] = [];
  #readingIndex = 0;
  /** Byte position of the next batch in the current chunk. */
  #at = 0;
  #cursor: RecordCursor | undefined;
  #cursorNextOffset = 0;
  #cursorEpoch = -1;
  /** Whether the cursor's current record has not been read yet, because its serde was not ready. */
  #rereadsCurrent = false;
  /** The load that the cursor's current record waits for, with its last retried error. */
  #serdeLoad: { readonly cancel: AbortController; error?: KafkaError } | undefined;
  #putBack: ReadRecords | undefined;
  #failure: KafkaError | undefined;
  #failAtEnd: KafkaError | undefined;
  #unreadBytes = 0;
  #retainedBytes = 0;
  #position = -1;

  constructor(options: PartitionBufferOptions) {
    this.#options = options;
    this.#opener = new BatchOpener(options);
  }

  /** The next offset to read. */
  get position(): number {
    return this.#position;
  }

  /** Size of the batches that have not been opened. */
  get unreadBytes(): number {
    return this.#unreadBytes;
  }

  /** Size of the chunks that are not fully processed. */
  get retainedBytes(): number {
    return this.#retainedBytes;
  }

  /** The last error of a serde's load that is being retried. */
  get serdeError(): KafkaError | undefined {
    return this.#serdeLoad?.error;
  }

  /** Discards everything and continues at `position`. */
  reset(position: number): void {
    for (const chunk of this.#chunks) chunk.responseBuffer.release();
    this.#opener.reset();
    this.#chunks = [];
    this.#readingIndex = 0;
    this.#at = 0;
    this.#cursor = undefined;
    this.#rereadsCurrent = false;
    this.#serdeLoad?.cancel.abort();
    this.#serdeLoad = undefined;
    this.#putBack = undefined;
    this.#failure = undefined;
    this.#failAtEnd = undefined;
    this.#unreadBytes = 0;
    this.#retainedBytes = 0;
    this.#position = position;
  }

  /** Discards unread data and keeps the position. */
  discardUnread(): void {
    const position = this.#position;
    const openedCount = this.#readingIndex + (this.#at > 0 ? 1 : 0);
    const chunks = this.#chunks.slice(0, openedCount);
    for (const chunk of chunks) chunk.responseBuffer.retain();
    this.reset(position);
    // Keep the chunks that were read, because their records are still being processed.
    this.#chunks = chunks.map((chunk) => ({ ...chunk, nextOffset: Math.min(chunk.nextOffset, position) }));
    this.#readingIndex = chunks.length;
    for (const { bytes } of chunks) this.#retainedBytes += bytes.length;
  }

  /** Sets an error that `read()` throws after the buffered records. */
  fail(error: KafkaError): void {
    this.#failAtEnd = error;
  }

  add(chunk: FetchedChunk): void {
    chunk.responseBuffer.retain();
    this.#chunks.push(chunk);
    this.#unreadBytes += chunk.bytes.length;
    this.#retainedBytes += chunk.bytes.length;
  }

  /** Releases the data before `offset`, which has been processed. */
  done(offset: number): void {
    while (this.#readingIndex > 0 && this.#chunks[0]!.nextOffset <= offset) {
      const chunk = this.#chunks.shift()!;
      this.#readingIndex--;
      this.#retainedBytes -= chunk.bytes.length;
      chunk.responseBuffer.release();
    }
    this.#opener.done(offset);
  }

  /** Whether `read()` might return records or throw. */
  get readable(): boolean {
    if (this.#putBack !== undefined || this.#failure !== undefined) return true;
    if (this.#cursor !== undefined) return this.#serdeLoad === undefined;
    const chunk = this.#chunks[this.#readingIndex];
    if (chunk === undefined) return this.#failAtEnd !== undefined;
    return !this.#opener.isPending(chunk, this.#at);
  }

  /** Puts undelivered records back into the buffer. The next read returns them first. */
  putBack(read: ReadRecords): void {
    const first = read.records[0];
    if (first === undefined) return;
    this.#position = first.offset;
    this.#putBack = read;
  }

  /**
   * Reads up to `max` consecutive records. `records` is empty if the read only skipped transaction markers or
   * aborted batches. Returns undefined if nothing is available.
   *
   * @throws KafkaError CORRUPT_MESSAGE, DESERIALIZATION_FAILED, SERDE_LOAD_FAILED
   */
  read(max: number): ReadRecords | undefined {
    if (this.#putBack !== undefined) return this.#readPutBack(max);
    if (this.#failure !== undefined) throw this.#failure;
    const from = this.#position;
    const records: FetchedRecord[] = [];
    let highWatermark =
      this.#chunks[Math.min(this.#readingIndex, this.#chunks.length - 1)]?.highWatermark ?? -1;
    let bytesLeft = MAX_READ_BYTES;
    const isFull = (): boolean => records.length >= max || bytesLeft <= 0;
    try {
      while (this.#cursor !== undefined || this.#open(!isFull())) {
        if (isFull() || this.#serdeLoad !== undefined) break;
        highWatermark = this.#chunks[this.#readingIndex]?.highWatermark ?? highWatermark;
        bytesLeft = this.#fill(this.#cursor!, records, max, bytesLeft);
      }
    } catch (error) {
      this.#failure = this.#asFailure(error);
      if (records.length === 0) throw this.#failure;
    }
    if (records.length === 0 && this.#position === from) return undefined;
    return { records, nextOffset: this.#position, highWatermark };
  }

  /**
   * Skips the record that failed deserialization and returns the new position. Returns undefined if `error`
   * is not the current failure.
   */
  skip(error: KafkaError): number | undefined {
    if (this.#failure !== error || !(error instanceof DeserializationError)) return undefined;
    this.#failure = undefined;
    this.#position = error.record.offset + 1;
    return this.#position;
  }

  /** Returns an unprocessed record without deserializing it. */
  raw(offset: number): RawRecord | undefined {
    const chunk = this.#chunks.find((candidate) => offset < candidate.nextOffset);
    if (chunk === undefined) return undefined;
    for (let at = 0; at < chunk.bytes.length; at += batchSizeInBytes(chunk.bytes, at)) {
      if (batchLastOffset(chunk.bytes, at) < offset) continue;
      const cursor = this.#opener.openSync(chunk.bytes, at);
      while (cursor.next()) {
        if (cursor.offset === offset) return this.#rawRecord(cursor, batchLeaderEpoch(chunk.bytes, at));
      }
      return undefined;
    }
    return undefined;
  }

  #readPutBack(max: number): ReadRecords {
    const pending = this.#putBack!;
    if (pending.records.length <= max) {
      this.#putBack = undefined;
      this.#position = pending.nextOffset;
      return pending;
    }
    const records = pending.records.slice(0, max);
    this.#putBack = { ...pending, records: pending.records.slice(max) };
    this.#position = this.#putBack.records[0]!.offset;
    return { ...pending, records, nextOffset: this.#position };
  }

  /**
   * Decodes records from the cursor and appends them to `records`. Returns `bytesLeft` minus the size of
   * those records.
   */
  #fill(cursor: RecordCursor, records: FetchedRecord[], max: number, bytesLeft: number): number {
    const { topic, partition, serdes } = this.#options;
    const epoch = this.#cursorEpoch;
    const position = this.#position;
    const rereads = this.#rereadsCurrent;
    this.#rereadsCurrent = false;
    for (let more = rereads || cursor.next(); more; more = cursor.next()) {
      const offset = cursor.offset;
      if (offset < position) continue;
      const headers =
        cursor.headerCount === 0 ? NO_HEADERS : new LazyHeaders(cursor.headerBytes, cursor.headerCount);
      let inKey = true;
      let key: unknown;
      let value: unknown;
      try {
        key = serdes.key.deserialize(cursor.key, topic, 'key', headers);
        inKey = false;
        value = serdes.value.deserialize(cursor.value, topic, 'value', headers);
      } catch (error) {
        this.#position = offset;
        if (error instanceof SerdeNotReadyError) {
          void this.#awaitSerde(error);
          return bytesLeft;
        }
        const serde = inKey ? serdes.key.name : serdes.value.name;
        const raw = this.#rawRecord(cursor, epoch);
        throw new DeserializationError(inKey ? 'key' : 'value', serde, raw, error);
      }
      records.push(new FetchedRecord(topic, partition, offset, cursor.timestamp, key, value, headers, epoch));
      bytesLeft -= cursor.sizeInBytes;
      if (records.length === max || bytesLeft <= 0) {
        this.#position = offset + 1;
        if (offset + 1 >= this.#cursorNextOffset) this.#endBatch();
        return bytesLeft;
      }
    }
    this.#endBatch();
    return bytesLeft;
  }

  /** Suspends reading at the cursor's current record until the serde is ready or has failed permanently. */
  async #awaitSerde(notReady: SerdeNotReadyError): Promise<void> {
    const { cluster, topic, onReadable } = this.#options;
    const cancel = new AbortController();
    this.#rereadsCurrent = true;
    this.#serdeLoad = { cancel };
    const load = this.#serdeLoad;
    const failure = await loadSerde(cluster, notReady, {
      topic,
      signal: cancel.signal,
      onRetry: (error) => (load.error = error),
    });
    if (cancel.signal.aborted) return;
    this.#serdeLoad = undefined;
    this.#failure = failure;
    onReadable();
  }

  #rawRecord(cursor: RecordCursor, leaderEpoch: number): RawRecord {
    const { topic, partition } = this.#options;
    return {
      topic,
      partition,
      offset: cursor.offset,
      timestamp: cursor.timestamp,
      leaderEpoch,
      key: cursor.key,
      value: cursor.value,
      headers:
        cursor.headerCount === 0 ? NO_HEADERS : new LazyHeaders(cursor.headerBytes, cursor.headerCount),
    };
  }

  #endBatch(): void {
    this.#cursor = undefined;
    this.#position = Math.max(this.#position, this.#cursorNextOffset);
  }

  /**
   * Opens the next batch that has records. Returns false if none is available. If `openRecords` is false,
   * this method only advances the position past markers and empty batches.
   */
  #open(openRecords: boolean): boolean {
    for (;;) {
      const chunk = this.#chunks[this.#readingIndex];
      if (chunk === undefined) {
        if (this.#failAtEnd !== undefined) throw this.#failAtEnd;
        return false;
      }
      if (this.#at >= chunk.bytes.length) {
        this.#readingIndex++;
        this.#at = 0;
        continue;
      }
      const { bytes } = chunk;
      const at = this.#at;
      if (!this.#opener.isPrefetched(chunk, at)) this.#opener.check(bytes, at);
      const next = batchLastOffset(bytes, at) + 1;
      if (this.#shouldSkip(chunk, at)) {
        this.#advance(bytes, at);
        this.#position = Math.max(this.#position, next);
        continue;
      }
      if (!openRecords) return false;
      const cursor = this.#opener.open(chunk, at);
      if (cursor === undefined) return false;
      this.hasTransactions ||= batchIsTransactional(bytes, at);
      this.#cursor = cursor;
      this.#cursorNextOffset = next;
      this.#cursorEpoch = batchLeaderEpoch(bytes, at);
      this.#advance(bytes, at);
      this.#opener.prefetch(chunk, this.#at);
      return true;
    }
  }

  #advance(bytes: Uint8Array, at: number): void {
    const size = batchSizeInBytes(bytes, at);
    this.#at = at + size;
    this.#unreadBytes -= size;
  }

  /**
   * Returns whether the batch has no records to deliver. It also passes the batch to the filter for aborted
   * transactions, so calls must be in offset order.
   */
  #shouldSkip(chunk: FetchedChunk, at: number): boolean {
    const { bytes, aborted } = chunk;
    const last = batchLastOffset(bytes, at);
    if (batchIsControl(bytes, at)) {
      if (aborted !== undefined && batchRecordCount(bytes, at) > 0) {
        aborted.onControlBatch(batchProducerId(bytes, at), last, this.#opener.openSync(bytes, at));
      }
      return true;
    }
    if (last < this.#position || batchRecordCount(bytes, at) === 0) return true;
    return (
      aborted !== undefined &&
      batchIsTransactional(bytes, at) &&
      aborted.isAborted(batchProducerId(bytes, at), last)
    );
  }

  #asFailure(error: unknown): KafkaError {
    if (error instanceof KafkaError) return error;
    return new KafkaError('CORRUPT_MESSAGE', {
      message: `the broker returned an invalid record batch: ${(error as Error).message}`,
      topic: this.#options.topic,
      partition: this.#options.partition,
      offset: this.#position,
      hint: "Seek past the batch to skip it. If the error persists, the broker's log is corrupt.",
      cause: error,
    });
  }
}

export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
}

/**
 * Filters out batches of aborted transactions for `read_committed`. A fetch response lists the aborted
 * transactions in its range. A producer's batches are skipped from the transaction's first offset up to its
 * abort marker. For example, if producer P has an aborted transaction with first offset 4:
 *
 *   offset     1     4     6     7     9              11
 *   producer   P     P     Q     P     P (marker)     P
 *   kept       yes   no    yes   no    no             yes
 *
 * The caller must pass batches, including markers, in offset order. Committed and non-transactional batches
 * are never skipped.
 */
export class AbortedTransactions {
  /** The aborted transactions, sorted by first offset. */
  readonly #sorted: AbortedTransaction[];
  #next = 0;
  readonly #open = new Set<number>();

  constructor(aborted: readonly AbortedTransaction[]) {
    this.#sorted = aborted.toSorted((a, b) => a.firstOffset - b.firstOffset);
  }

  /**
   * Returns whether this transactional batch was aborted. It also advances the filter to `lastOffset`, so
   * calls must be in offset order.
   */
  isAborted(producerId: number, lastOffset: number): boolean {
    this.#openUpTo(lastOffset);
    return this.#open.has(producerId);
  }

  /**
   * Processes a control batch. `cursor` must be positioned before its record.
   *
   * @throws RecordError
   */
  onControlBatch(producerId: number, lastOffset: number, cursor: RecordCursor): void {
    this.#openUpTo(lastOffset);
    if (!this.#open.has(producerId) || !cursor.next()) return;
    if (readEndTransactionMarker(cursor.key, cursor.value)?.type === 'abort') this.#open.delete(producerId);
  }

  #openUpTo(lastOffset: number): void {
    for (; this.#next < this.#sorted.length; this.#next++) {
      const transaction = this.#sorted[this.#next]!;
      if (transaction.firstOffset > lastOffset) return;
      this.#open.add(transaction.producerId);
    }
  }
}
