// Implements CoordinatorLog on a partition of an internal topic. Records are appended as one ordinary batch,
// and a transaction marker as a control batch.
import assert from 'node:assert/strict';
import { sleep } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchSizeInBytes,
  buildBatch,
  openBatch,
  readEndTransactionMarker,
} from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import type { AppendResult } from '../../partition/append-result.ts';
import type { Partition } from '../../partition/partition.ts';
import type { TransactionMarker } from '../../partition/transaction-marker.ts';
import { isOutage, type LogSlice, type ReadLimits } from '../../storage/partition-log.ts';
import { CoordinatorAppendError } from './coordinator-error.ts';
import type {
  CoordinatorLog,
  CoordinatorRecord,
  LogVisitor,
  TransactionalProducer,
} from './coordinator-log.ts';

/** Bytes per read during loading. */
const LOAD_CHUNK_BYTES = 1024 * 1024;

/** Backoff between reads while PostgreSQL or object storage is unavailable. */
const OUTAGE_BACKOFF_MS = 500;

export class PartitionCoordinatorLog implements CoordinatorLog {
  readonly #partition: Partition;
  readonly #leaderEpoch: number;
  readonly #clock: Pick<Clock, 'setTimer'>;
  /** Resolves when the latest confirmation has ended. */
  #confirmationEnded: Promise<void> = Promise.resolve();
  /** The confirmation that has not started yet, if any. */
  #nextConfirmation: Promise<void> | undefined;

  constructor(partition: Partition, leaderEpoch: number, clock: Pick<Clock, 'setTimer'>) {
    this.#partition = partition;
    this.#leaderEpoch = leaderEpoch;
    this.#clock = clock;
  }

  get maxBatchBytes(): number {
    return this.#partition.config.maxMessageBytes;
  }

  append(
    records: readonly CoordinatorRecord[],
    timestampMs: number,
    onComplete: (error?: Error) => void,
    producer?: TransactionalProducer,
  ): number {
    const batch = buildBatch({
      records: records.map(({ key, value }) => ({ timestamp: timestampMs, key, value })),
      ...(producer === undefined ? {} : { ...producer, transactional: true }),
    });
    return this.#append(onComplete, (done) =>
      this.#partition.appendFromCoordinator(batch, this.#leaderEpoch, done),
    );
  }

  appendMarker(marker: TransactionMarker, _timestampMs: number, onComplete: (error?: Error) => void): number {
    return this.#append(onComplete, (done) => this.#partition.appendMarker(marker, this.#leaderEpoch, done));
  }

  /**
   * Runs one query at a time, which concurrent calls share. A call cannot share the running query, because
   * the leader may have changed since that query began.
   */
  confirmLeadership(): Promise<void> {
    if (this.#nextConfirmation !== undefined) return this.#nextConfirmation;
    this.#nextConfirmation = this.#confirmationEnded.then(() => {
      this.#nextConfirmation = undefined;
      return this.#partition.log.confirmLeadership?.();
    });
    this.#confirmationEnded = this.#nextConfirmation.catch(() => {});
    return this.#nextConfirmation;
  }

  load(visitor: LogVisitor): Promise<void> {
    return this.scan((buffers, from) =>
      buffers.reduce((offset, buffer) => visitBatches(buffer, offset, visitor), from),
    );
  }

  /** Reads the whole log. `visit` gets the batches from an offset on, and returns the next offset to read. */
  async scan(visit: (buffers: LogSlice['buffers'], from: number) => number | Promise<number>): Promise<void> {
    const partition = this.#partition;
    // Wait for the previous leader's in-flight appends. Otherwise they could commit after loading has
    // finished, and the state would miss them.
    await partition.drain();
    let offset = partition.logStartOffset;
    while (offset < partition.highWatermark) {
      const limits = {
        maxBytes: LOAD_CHUNK_BYTES,
        atLeastOneBatch: true,
        upToOffset: partition.highWatermark,
      };
      const slice = await this.#read(offset, limits);
      if (slice.buffers.length === 0)
        throw new Error(
          `read at offset ${offset} returned no data, although the high watermark is ${partition.highWatermark}`,
        );
      offset = await visit(slice.buffers, offset);
    }
    // The offsets of an offline log can omit batches in the write-ahead log, so it can even look empty.
    if (partition.log.offlineError !== undefined) throw partition.log.offlineError;
  }

  /**
   * Reads from the partition, and retries for as long as storage is unavailable, so that an outage does not
   * restart the load. A leader change closes the log, which ends the retries.
   */
  async #read(offset: number, limits: ReadLimits): Promise<LogSlice> {
    for (;;) {
      try {
        return await this.#partition.read(offset, limits);
      } catch (error) {
        if (!isOutage(error)) throw error;
      }
      await sleep(this.#clock, OUTAGE_BACKOFF_MS);
    }
  }

  deleteBefore(offset: number): Promise<void> {
    return this.#partition.log.deleteBefore(offset);
  }

  /** Appends one batch and returns its base offset, which is the log end offset before the append. */
  #append(
    onComplete: (error?: Error) => void,
    append: (done: (outcome: AppendResult) => void) => void,
  ): number {
    const baseOffset = this.#partition.log.endOffset;
    let returned = false;
    let appendError: CoordinatorAppendError | undefined;
    append((outcome) => {
      const error =
        outcome.error === ErrorCode.NONE
          ? undefined
          : new CoordinatorAppendError(outcome.error, outcome.message);
      if (returned) onComplete(error);
      else appendError = error;
    });
    returned = true;
    if (appendError !== undefined) throw appendError;
    return baseOffset;
  }
}

/**
 * Visits the records at or after `offset`. `bytes` holds complete batches. Returns the next offset to read.
 */
export function visitBatches(bytes: Uint8Array, offset: number, visitor: LogVisitor): number {
  let next = offset;
  for (let position = 0; position < bytes.length; position += batchSizeInBytes(bytes, position)) {
    if (batchIsControl(bytes, position)) visitMarker(bytes, position, next, visitor);
    else visitRecords(bytes, position, next, visitor);
    next = batchNextOffset(bytes, position);
  }
  return next;
}

function visitRecords(bytes: Uint8Array, position: number, from: number, visitor: LogVisitor): void {
  const producer = batchIsTransactional(bytes, position)
    ? { producerId: batchProducerId(bytes, position), producerEpoch: batchProducerEpoch(bytes, position) }
    : undefined;
  const cursor = openBatch(bytes, position);
  while (cursor.next()) {
    if (cursor.offset < from || cursor.key === null) continue;
    visitor.record({ key: cursor.key, value: cursor.value }, cursor.offset, cursor.timestamp, producer);
  }
}

function visitMarker(bytes: Uint8Array, position: number, from: number, visitor: LogVisitor): void {
  const cursor = openBatch(bytes, position);
  // The batch can be empty. Compaction removes a marker once no records of its transaction remain.
  while (cursor.next()) {
    const marker = readEndTransactionMarker(cursor.key, cursor.value);
    if (marker === undefined || cursor.offset < from) continue;
    visitor.marker(batchProducerId(bytes, position), marker.type === 'commit', cursor.offset);
  }
}

/**
 * A CoordinatorLog whose partition is still being opened. It lets the coordinator start loading as soon as
 * the metadata names this broker as leader. A loading coordinator holds incoming requests. Otherwise they
 * would fail with NOT_COORDINATOR, which some clients retry only three times.
 */
export class OpeningCoordinatorLog implements CoordinatorLog {
  readonly #opened: Promise<CoordinatorLog>;
  #log: CoordinatorLog | undefined;

  /**
   * @param opened resolves with the log once the partition is open. It never resolves if leadership moves
   *   first.
   */
  constructor(opened: Promise<CoordinatorLog>) {
    this.#opened = opened;
  }

  async load(visitor: LogVisitor): Promise<void> {
    this.#log = await this.#opened;
    await this.#log.load(visitor);
  }

  get maxBatchBytes(): number {
    return this.#loadedLog.maxBatchBytes;
  }

  append(
    records: readonly CoordinatorRecord[],
    timestampMs: number,
    onComplete: (error?: Error) => void,
    producer?: TransactionalProducer,
  ): number {
    return this.#loadedLog.append(records, timestampMs, onComplete, producer);
  }

  appendMarker(marker: TransactionMarker, timestampMs: number, onComplete: (error?: Error) => void): number {
    return this.#loadedLog.appendMarker(marker, timestampMs, onComplete);
  }

  async confirmLeadership(): Promise<void> {
    await this.#loadedLog.confirmLeadership?.();
  }

  async deleteBefore(offset: number): Promise<void> {
    await this.#loadedLog.deleteBefore?.(offset);
  }

  get #loadedLog(): CoordinatorLog {
    assert(this.#log !== undefined, 'the coordinator log must be loaded before it is used');
    return this.#log;
  }
}
