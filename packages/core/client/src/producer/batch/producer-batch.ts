// One batch for one partition: its bytes, its sequence and the callers that wait for its records.
//
//   open ──> closed ──compress──> sealed ──setSequence()──> sent, retried … ──> settled
//               └── no compression ──^
//
// A sealed batch has its final payload. A settled batch has notified its callers of success or failure.
//
// A caller waits in one of three ways: with a promise derived from the batch's promise (`send()`), with its
// own callbacks (a `send()` that had to wait for memory) or through a RecordGroup (`sendMany()`).
//
// The `send()` promises are derived from the batch's promise with one shared handler:
//
//   settled ──then(nextResult)──> promise of record 0
//           ──then(nextResult)──> promise of record 1
//           ...                   handlers run in attachment order, so `nextResult` only has to count
//
// Invariants:
// - Each caller is notified exactly once.
// - The records never change once the batch has a sequence. The sequence can change after a producer epoch
//   bump.
// - `RecordPromises.settle()` is called once. All promises then settle in record order.
// - A record is written completely or not at all, and never past the limit.
// - The parts of a split batch keep the record order and take over all callers. An oversized record gets its
//   own part.

import { codecId, type CodecName } from '@moldau/protocol/compression';
import {
  fieldSize,
  headersSize,
  NO_LEADER_EPOCH,
  openBatch,
  readRecordHeaders,
  RECORD_BATCH_OVERHEAD,
  type RecordHeader,
  TRANSACTIONAL_FLAG,
  varintSize,
  varlongSize,
  writeBatchHeader,
  writeField,
  writeHeaders,
  writeVarint,
  writeVarlong,
} from '@moldau/protocol/records';
import type { KafkaError } from '../../errors/kafka-error.ts';
import type { StoredRecord } from '../../record.ts';
import type { IdAndEpoch } from '../producer-identity.ts';
import type { RecordGroup } from './record-group.ts';

/** Upper bound of a record's encoded size without the bytes of its key, value and headers. */
const RECORD_OVERHEAD_BOUND = 5 + 1 + 10 + 5 + 5 + 5 + 5;

export type Resolve = (stored: StoredRecord) => void;
export type Reject = (error: KafkaError) => void;

/** Consecutive records of one RecordGroup. */
interface Run {
  readonly group: RecordGroup;
  readonly first: number;
  count: number;
}

export class ProducerBatch {
  readonly topic: string;
  readonly partition: number;
  /** When the batch was created, in monotonic ms. */
  readonly createdAt: number;
  readonly deadline: number;
  readonly records: RecordBatchBuffer;
  closed = false;
  /** The bytes to send. Undefined until the batch is sealed. */
  payload: Uint8Array | undefined;
  codec: CodecName = 'none';
  producer: IdAndEpoch | undefined;
  sequence = -1;
  /** The batch's position among the sequenced batches of its partition. */
  ordinal = -1;
  inFlight = false;
  /** Whether the request of the batch's current attempt has been handed to a connection. */
  written = false;
  /** Number of requests with this batch that were sent or are waiting to be sent. */
  attempts = 0;
  /** Whether an attempt ended with an unknown outcome. */
  uncertain = false;
  /** Whether the callers have been notified. */
  settled = false;
  /** Whether a connection might still reference the buffer. If so, the buffer must not be reused. */
  bufferPinned = false;
  lastError: KafkaError | undefined;
  #resolves: Resolve[] = [];
  #rejects: Reject[] = [];
  #indexes: number[] = [];
  #timestamps: number[] = [];
  #runs: Run[] = [];
  #promises: RecordPromises | undefined;
  /**
   * Set when the batch is split. Maps a record's index in this batch to its promise in the smaller batch that
   * now holds the record.
   */
  #partPromises: Map<number, Promise<StoredRecord>> | undefined;
  #watchers: ((error: KafkaError | undefined) => void)[] | undefined;

  constructor(topic: string, partition: number, bytes: Uint8Array, createdAt: number, deadline: number) {
    this.topic = topic;
    this.partition = partition;
    this.records = new RecordBatchBuffer(bytes);
    this.createdAt = createdAt;
    this.deadline = deadline;
  }

  get count(): number {
    return this.records.count;
  }

  /** Current size on the wire, in bytes. */
  get size(): number {
    return this.payload === undefined ? this.records.end : this.payload.length;
  }

  /** Whether a broker may have stored the batch. If false, it is certainly not stored. */
  get possiblyStored(): boolean {
    return this.uncertain || (this.inFlight && this.written);
  }

  get hasSequence(): boolean {
    return this.producer !== undefined;
  }

  append(
    timestamp: number,
    key: Uint8Array | null,
    value: Uint8Array | null,
    headers: readonly RecordHeader[] | undefined,
  ): boolean {
    return this.records.append(timestamp, key, value, headers);
  }

  /** Registers callbacks for a record, by default the last one appended. */
  addCallbacks(timestamp: number, resolve: Resolve, reject: Reject, index = this.records.count - 1): void {
    this.#indexes.push(index);
    this.#timestamps.push(timestamp);
    this.#resolves.push(resolve);
    this.#rejects.push(reject);
  }

  /** Returns the promise for a record, by default the last one appended. */
  recordPromise(timestamp: number, index = this.records.count - 1): Promise<StoredRecord> {
    this.#promises ??= new RecordPromises();
    return this.#promises.add(index, timestamp);
  }

  /** Assigns a record, by default the last one appended, to a RecordGroup. */
  addToGroup(group: RecordGroup, index = this.records.count - 1): void {
    const runs = this.#runs;
    const last = runs.length === 0 ? undefined : runs[runs.length - 1];
    if (last !== undefined && last.group === group && last.first + last.count === index) last.count++;
    else runs.push({ group, first: index, count: 1 });
  }

  /** Sets the producer id, epoch and sequence, and writes the batch header. */
  setSequence(producer: IdAndEpoch, sequence: number, transactional: boolean): void {
    this.producer = producer;
    this.sequence = sequence;
    const { records } = this;
    writeBatchHeader(this.payload!, 0, {
      baseOffset: 0,
      sizeInBytes: this.payload!.length,
      leaderEpoch: NO_LEADER_EPOCH,
      attributes: codecId(this.codec) | (transactional ? TRANSACTIONAL_FLAG : 0),
      lastOffsetDelta: records.count - 1,
      baseTimestamp: records.baseTimestamp,
      maxTimestamp: records.maxTimestamp,
      producerId: producer.producerId,
      producerEpoch: producer.producerEpoch,
      baseSequence: sequence,
      recordCount: records.count,
    });
  }

  /** The uncompressed records, without the batch header. */
  get recordBytes(): Uint8Array {
    return this.records.bytes.subarray(RECORD_BATCH_OVERHEAD, this.records.end);
  }

  /**
   * Completes the batch successfully. `baseOffset` is -1 if unknown. `logAppendTime` is -1 if the records
   * keep their timestamps.
   */
  acknowledge(baseOffset: number, logAppendTime: number): void {
    if (this.settled) return;
    this.settled = true;
    const { topic, partition } = this;
    const outcome = (index: number, timestamp: number): StoredRecord => ({
      topic,
      partition,
      offset: baseOffset < 0 ? -1 : baseOffset + index,
      timestamp: logAppendTime < 0 ? timestamp : logAppendTime,
    });
    this.#promises?.settle(outcome);
    for (let at = 0; at < this.#resolves.length; at++)
      this.#resolves[at]!(outcome(this.#indexes[at]!, this.#timestamps[at]!));
    for (const { group, first, count } of this.#runs) {
      group.stored(partition, baseOffset < 0 ? -1 : baseOffset + first, count);
    }
    this.#complete(undefined);
  }

  /** Fails the batch. `recordError` can supply an individual error for each record index. */
  fail(error: KafkaError, recordError?: (index: number) => KafkaError): void {
    if (this.settled) return;
    this.settled = true;
    this.#promises?.settle((index) => {
      throw recordError === undefined ? error : recordError(index);
    });
    for (let index = 0; index < this.#rejects.length; index++) {
      this.#rejects[index]!(recordError === undefined ? error : recordError(this.#indexes[index]!));
    }
    for (const { group, count } of this.#runs) group.failed(error, count);
    this.#complete(error);
  }

  /**
   * Calls `watcher` once when the batch settles. If the batch has already settled, calls `watcher`
   * immediately without an error, even if the batch failed.
   */
  whenSettled(watcher: (error: KafkaError | undefined) => void): void {
    if (this.settled) watcher(undefined);
    else (this.#watchers ??= []).push(watcher);
  }

  /**
   * Transfers the callers of records `[first, first + count)` to `part`, one of the smaller batches of a
   * split.
   */
  transferCallers(part: ProducerBatch, first: number, count: number): void {
    for (let at = 0; at < this.#indexes.length; at++) {
      const index = this.#indexes[at]!;
      if (index < first || index >= first + count) continue;
      part.addCallbacks(this.#timestamps[at]!, this.#resolves[at]!, this.#rejects[at]!, index - first);
    }
    this.#promises?.forEachInRange(first, count, (index, timestamp) => {
      this.#partPromises ??= new Map();
      this.#partPromises.set(index, part.recordPromise(timestamp, index - first));
    });
    for (const run of this.#runs) {
      const from = Math.max(run.first, first);
      const until = Math.min(run.first + run.count, first + count);
      for (let index = from; index < until; index++) part.addToGroup(run.group, index - first);
    }
  }

  /** Marks the batch as replaced by `parts`. Its watchers are notified when the last part settles. */
  replacedBy(parts: readonly ProducerBatch[]): void {
    this.settled = true;
    const partPromises = this.#partPromises;
    this.#promises?.settle((index) => partPromises!.get(index)!);
    let remaining = parts.length;
    let failure: KafkaError | undefined;
    for (const part of parts) {
      part.whenSettled((error) => {
        failure ??= error;
        if (--remaining === 0) this.#complete(failure);
      });
    }
  }

  #complete(error: KafkaError | undefined): void {
    this.#resolves = [];
    this.#rejects = [];
    this.#indexes = [];
    this.#timestamps = [];
    this.#runs = [];
    const watchers = this.#watchers;
    this.#watchers = undefined;
    if (watchers === undefined) return;
    const notify = (): void => {
      for (const watcher of watchers) watcher(error);
    };
    // Notify pending flushes only after the records' promises have settled.
    if (this.#promises === undefined) notify();
    else this.#promises.afterSettled(notify);
  }
}

/** Returns a record's result, or throws its error. */
export type RecordOutcome = (index: number, timestamp: number) => StoredRecord | Promise<StoredRecord>;

/** Consecutive records with the same timestamp. */
interface PromiseRun {
  /** Index, within the batch, of the run's first record. */
  readonly index: number;
  readonly timestamp: number;
  count: number;
}

/**
 * The `send()` promises of one batch.
 *
 * A promise with its own resolve and reject functions costs three more long-lived objects, which doubles the
 * GC work with thousands of records in flight. For the same reason, consecutive records with the same
 * timestamp are stored as one run.
 */
export class RecordPromises {
  readonly #runs: PromiseRun[] = [];
  #settle: () => void = () => {};
  readonly #settled = new Promise<void>((resolve) => (this.#settle = resolve));
  /** Index of the run that is being resolved. `#resolvedInRun` counts its resolved records. */
  #run = 0;
  #resolvedInRun = 0;
  #outcome: RecordOutcome | undefined;

  readonly #nextResult = (): StoredRecord | Promise<StoredRecord> => {
    let run = this.#runs[this.#run]!;
    if (this.#resolvedInRun === run.count) {
      run = this.#runs[++this.#run]!;
      this.#resolvedInRun = 0;
    }
    return this.#outcome!(run.index + this.#resolvedInRun++, run.timestamp);
  };

  /** Returns the promise for the record at `index`. */
  add(index: number, timestamp: number): Promise<StoredRecord> {
    const runs = this.#runs;
    const last = runs.length === 0 ? undefined : runs[runs.length - 1]!;
    if (last !== undefined && last.timestamp === timestamp && last.index + last.count === index) last.count++;
    else runs.push({ index, timestamp, count: 1 });
    return this.#settled.then(this.#nextResult);
  }

  /** Settles all promises asynchronously. */
  settle(outcome: RecordOutcome): void {
    this.#outcome = outcome;
    this.#settle();
  }

  /** Calls `action` after all promises have settled. */
  afterSettled(action: () => void): void {
    void this.#settled.then(action);
  }

  /** Calls `callback` for each promise of the records `[first, first + count)`. */
  forEachInRange(first: number, count: number, callback: (index: number, timestamp: number) => void): void {
    for (const run of this.#runs) {
      const from = Math.max(run.index, first);
      const until = Math.min(run.index + run.count, first + count);
      for (let index = from; index < until; index++) callback(index, run.timestamp);
    }
  }
}

/** Returns an upper bound of a record's encoded size. */
export function maxRecordSize(
  key: Uint8Array | null,
  value: Uint8Array | null,
  headers: readonly RecordHeader[] | undefined,
): number {
  return (
    RECORD_OVERHEAD_BOUND +
    (key === null ? 0 : key.length) +
    (value === null ? 0 : value.length) +
    (headers === undefined ? 0 : headersSize(headers))
  );
}

/**
 * The buffer of an open batch. Records are written in wire format after the space for the header, so an
 * uncompressed batch is sent without copying and nothing is allocated per record.
 */
export class RecordBatchBuffer {
  bytes: Uint8Array;
  /** The byte position in `bytes` beyond which nothing is written. */
  limit: number;
  end = RECORD_BATCH_OVERHEAD;
  count = 0;
  baseTimestamp = -1;
  maxTimestamp = -1;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.limit = bytes.length;
  }

  /**
   * Appends a record. Returns false and writes nothing if the record does not fit. The timestamp and its
   * difference from the first record's timestamp must be safe integers.
   */
  append(
    timestamp: number,
    key: Uint8Array | null,
    value: Uint8Array | null,
    headers: readonly RecordHeader[] | undefined,
  ): boolean {
    const count = this.count;
    const timestampDelta = count === 0 ? 0 : timestamp - this.baseTimestamp;
    const bodySize =
      1 +
      varlongSize(timestampDelta) +
      varintSize(count) +
      fieldSize(key) +
      fieldSize(value) +
      (headers === undefined ? 1 : headersSize(headers));
    const { bytes } = this;
    if (this.end + varintSize(bodySize) + bodySize > this.limit) return false;
    let at = writeVarint(bytes, this.end, bodySize);
    bytes[at++] = 0;
    at = writeVarlong(bytes, at, timestampDelta);
    at = writeVarint(bytes, at, count);
    at = writeField(bytes, at, key);
    at = writeField(bytes, at, value);
    if (headers === undefined) bytes[at++] = 0;
    else at = writeHeaders(bytes, at, headers);
    this.end = at;
    if (count === 0) {
      this.baseTimestamp = timestamp;
      this.maxTimestamp = timestamp;
    } else if (timestamp > this.maxTimestamp) this.maxTimestamp = timestamp;
    this.count = count + 1;
    return true;
  }

  /** Copies the batch to a larger buffer and returns the old one. */
  moveTo(larger: Uint8Array, limit: number): Uint8Array {
    const previous = this.bytes;
    larger.set(previous.subarray(0, this.end));
    this.bytes = larger;
    this.limit = Math.min(larger.length, limit);
    return previous;
  }
}

/**
 * Splits a batch that is too large for its topic into parts of at most half its size. The batch must have at
 * least two records. The parts' buffers do not come from the pool.
 */
export function splitBatch(batch: ProducerBatch): ProducerBatch[] {
  const size = Math.ceil(batch.records.end / 2);
  const parts: ProducerBatch[] = [];
  const cursor = openBatch(batch.payload!);
  let part: ProducerBatch | undefined;
  /**
   * Whether the current part holds an oversized record. No other record is added to such a part, because
   * otherwise repeated splits might never isolate the oversized record.
   */
  let holdsOversizedRecord = false;
  let first = 0;
  let index = 0;
  const finish = (): void => {
    if (part === undefined) return;
    batch.transferCallers(part, first, part.count);
    first = index;
  };
  while (cursor.next()) {
    const { key, value, timestamp } = cursor;
    const headers =
      cursor.headerCount === 0 ? undefined : readRecordHeaders(cursor.headerBytes, cursor.headerCount);
    if (part === undefined || holdsOversizedRecord || !part.append(timestamp, key, value, headers)) {
      finish();
      const minSize = RECORD_BATCH_OVERHEAD + maxRecordSize(key, value, headers);
      holdsOversizedRecord = minSize > size;
      const bytes = new Uint8Array(Math.max(size, minSize));
      part = new ProducerBatch(batch.topic, batch.partition, bytes, batch.createdAt, batch.deadline);
      part.closed = true;
      parts.push(part);
      part.append(timestamp, key, value, headers);
    }
    index++;
  }
  finish();
  return parts;
}
