// Delivers the records of one partition to the sink's destination, one operation at a time and in offset
// order.
//
//     write() ──> history.admit ──> convert ──> writer.put ──> dead letters ──> writer.flush ──> durable
//                                                                                    ^
//     tick(), every second ──────────────────────────────────────────────────────────┘
//
// Invariants:
// - The `durable` offset advances past a record only when the destination has stored the record, or when the
//   record was skipped and its dead letter, if any, is stored.
// - After an operation has failed permanently, the writer is never used again. Its buffers might be partly
//   consumed, so flushing it could publish incomplete data.
// - A pipeline that has probed a batch delivers no later one. Its successor starts at the `durable` offset.

import type { OwnedPartition } from '@moldau/client';
import type { RawRecord } from '@moldau/client/records';
import type { LogHistory, LogPosition } from '@moldau/client/service';
import { invariant, Mutex } from '@moldau/primitives';
import { RewindError, RetriableError } from '../api/connector.ts';
import type { PartitionWriter, RejectRecord } from '../api/writer-api.ts';
import type { Conversion } from '../runtime/conversion.ts';
import { type ConvertedBatch, convertRecords, type RawConsumerRecord } from './convert-records.ts';
import { type DeadLetters, describeRejection, type RejectedRecord } from './dead-letters.ts';
import type { DestinationHistory } from './history/destination-history.ts';
import type { RejectionBreaker } from './rejection-breaker.ts';
import { createRetryLoop, isTransient, type RetryOptions, retry } from '../toolkit/retry.ts';

export interface PartitionPipelineOptions {
  readonly partition: OwnedPartition;
  /** Offset of the first record that was read from the partition. */
  readonly startOffset: number;
  readonly open: (signal: AbortSignal) => Promise<OpenedWriter>;
  readonly conversion: Conversion;
  /** Returns the original bytes of a record, for its dead letter. */
  readonly toRaw: (record: RawConsumerRecord) => RawRecord;
  readonly retryOptions: RetryOptions;
  readonly deadLetters: DeadLetters;
  readonly breaker?: RejectionBreaker | undefined;
  /** If true, a BlockedError ends the pipeline instead of being retried. */
  readonly setsAside?: boolean;
  /** The `skipped` of the pipeline that has failed before this one. */
  readonly skipped?: ReadonlySet<number> | undefined;
}

export interface OpenedWriter {
  readonly writer: PartitionWriter;
  readonly history: DestinationHistory;
}

export class PartitionPipeline {
  readonly partition: OwnedPartition;
  /** The offset up to which records are durably stored or skipped (exclusive). It is safe to commit. */
  durable: number;
  /** The offset that was last committed, or -1. */
  committed = -1;
  /** The offsets from `durable` on that already have their dead letters. */
  readonly skipped: Set<number>;
  readonly #options: PartitionPipelineOptions;
  readonly #retryOptions: RetryOptions;
  readonly #abortController = new AbortController();
  readonly #signal: AbortSignal;
  #opened: OpenedWriter | undefined;
  /** The history of the log when the last batch was read. */
  #read: LogHistory = { topicId: undefined, marks: [] };
  #readOffset: number;
  /** The consumer's validations before the destination's history was checked. */
  readonly #validations: number | undefined;
  readonly #operations = new Mutex();
  /** Number of operations that are running or queued. */
  #pending = 0;
  #hasStarted = false;
  #retrying = false;
  /** The offset after the last probed batch. See RejectionBreaker. */
  #probedOffset: number | undefined;
  #failure: { readonly error: unknown } | undefined;
  /** Rejected records whose dead letters are not stored yet. */
  #rejected: RejectedRecord[] = [];

  constructor(options: PartitionPipelineOptions) {
    this.partition = options.partition;
    this.durable = options.startOffset;
    this.#readOffset = options.startOffset;
    this.skipped = new Set(options.skipped);
    this.#options = options;
    this.#validations = options.partition.validations;
    this.#signal = AbortSignal.any([this.#abortController.signal, options.partition.signal]);
    this.#retryOptions = {
      ...options.retryOptions,
      setsAside: options.setsAside,
      onFailure: (error, backoffMs) => {
        this.#retrying = true;
        options.retryOptions.onFailure(error, backoffMs);
      },
      onRecovery: () => {
        this.#retrying = false;
        options.retryOptions.onRecovery();
      },
    };
  }

  /** True after the pipeline was discarded or its partition was revoked. */
  get isClosed(): boolean {
    return this.#signal.aborted;
  }

  /** False until the first batch is written. In a round, that can be long after it was fetched. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** True if the records from `durable` on wait for the destination to accept a later one. */
  get isProbing(): boolean {
    return this.#probedOffset !== undefined;
  }

  /** True if the pipeline is usable, and every record that it has received is durable. */
  get isIdle(): boolean {
    const isUsable = this.#failure === undefined && !this.isClosed && !this.isProbing;
    return isUsable && this.#pending === 0 && this.bufferedPosition === undefined;
  }

  /** Undefined unless the writer is open. */
  get history(): DestinationHistory | undefined {
    return this.#opened?.history;
  }

  /** The durable offset, with the history of its log. */
  get position(): LogPosition {
    return { ...this.#read, offset: this.durable };
  }

  /** The position after the records that were read but are not durable. Undefined if there are none. */
  get bufferedPosition(): LogPosition | undefined {
    return this.#readOffset > this.durable ? { ...this.#read, offset: this.#readOffset } : undefined;
  }

  /**
   * Delivers one batch. The first call opens the writer.
   *
   * @param next the offset after the batch
   */
  async write(records: readonly RawConsumerRecord[], next: number): Promise<void> {
    const { open, conversion, toRaw, breaker } = this.#options;
    const { history: read = this.#read, validations } = this.partition;
    const end = { ...read, offset: next };
    this.#hasStarted = true;
    const fatal = await this.#withWriter(async () => {
      const opened = (this.#opened ??= await this.#retry(() => open(this.#signal)));
      const { writer, history } = opened;
      // The consumer validates only what it has read, and the destination can be ahead of that.
      if (validations !== this.#validations && this.#readOffset < history.checked.position.offset)
        throw new RewindError('The log can have changed since the destination was checked.');
      if (records.length === 0 && history.awaitsRecord) return undefined;
      const batch = { records, end, writerPosition: writer.position, durable: this.durable };
      const admitted = await this.#retry(() => history.admit(batch, this.#signal));
      const converted = await this.#retry(() => convertRecords(admitted, conversion, toRaw));
      const mustProbe = this.isProbing || breaker?.mustProbe(this.partition, this.#readOffset) === true;
      if (!mustProbe) return await this.#deliver(opened, records, converted, end);
      await this.#probe(writer, converted, next);
      return undefined;
    });
    if (fatal !== undefined)
      await this.#options.deadLetters.handle([fatal], this.#retryOptions, this.#signal);
  }

  /**
   * Lets the writer flush buffered records if its own flush criteria are met. Does nothing while another
   * operation runs, because that operation flushes too.
   */
  async tick(): Promise<void> {
    const writer = this.#opened?.writer;
    if (this.#pending > 0 || writer === undefined || this.isClosed) return;
    await this.#withWriter(async () => {
      if (!this.isProbing) await this.#flush(writer);
      else if (!this.#options.breaker!.isStopped(this.partition.topic)) this.#resume([]);
    });
  }

  /** Resolves when the records of all earlier calls of `write` are durable. */
  async flush(): Promise<void> {
    await this.#withWriter(async () => {
      if (this.#opened !== undefined && !this.isProbing) await this.#flush(this.#opened.writer, true);
    });
  }

  /**
   * Flushes all buffered records before the partition is revoked. Does not retry, and does not wait past the
   * deadline. Flushes nothing if an operation is being retried or has failed permanently.
   *
   * @throws a permanent error of the writer. After a transient one, the next owner delivers the records.
   */
  async end(deadline: AbortSignal): Promise<void> {
    if (this.#retrying) this.#abortController.abort(new Error('the partition is being revoked'));
    if (this.#failure !== undefined) return;
    const flush = this.#withWriter(async () => {
      if (this.#opened === undefined || this.isProbing) return;
      try {
        await this.#advanceDurable(await this.#opened.writer.flush(true));
      } catch (error) {
        if (!isTransient(error)) throw error;
        // Ticks and batches still arrive while the other partitions flush. They must not get this error.
        this.#abortController.abort(new Error('the partition is being revoked'));
      }
    });
    await Promise.race([flush, whenAborted(deadline)]);
  }

  /** Closes the pipeline, and drops all buffered records that have not been flushed. */
  async discard(): Promise<void> {
    if (!this.#abortController.signal.aborted)
      this.#abortController.abort(new Error('the partition was revoked'));
    await this.#enqueue(async () => {
      const writer = this.#opened?.writer;
      this.#opened = undefined;
      await writer?.discard();
    }).catch(() => {});
  }

  /** Returns the record at which the task must fail, if there is one. */
  async #deliver(
    { writer, history }: OpenedWriter,
    fetched: readonly RawConsumerRecord[],
    { records, rejected, droppedCopies }: ConvertedBatch,
    { offset: next, ...read }: LogPosition,
  ): Promise<RejectedRecord | undefined> {
    const { deadLetters, breaker, toRaw } = this.#options;
    const start = this.#readOffset;
    invariant(!this.isProbing, 'a pipeline delivers a batch after it has probed one');
    invariant(next >= start, 'a pipeline receives a batch before the previous one');
    this.#read = read;
    this.#readOffset = next;
    // If a record that failed conversion must fail the task, the records before it are still delivered and
    // committed. An operator can then skip exactly that record.
    const firstFatal = rejected.find((item) => !deadLetters.canSkip(item));
    const end = firstFatal?.record.offset ?? next;
    const skipped = rejected.filter(({ record }) => record.offset < end);
    this.#rejected = this.#rejected.concat(skipped);
    await this.#flushDeadLetters();
    const reasons = rejected.map(({ reason }) => reason);
    let byOffset: Map<number, RawConsumerRecord> | undefined;
    const reject: RejectRecord = ({ offset }, reason) => {
      byOffset ??= new Map(fetched.map((record) => [record.offset, record]));
      this.#rejected.push({ record: toRaw(byOffset.get(offset)!), reason, stage: 'TASK_PUT' });
      history.reject(offset);
      reasons.push(reason);
    };
    const stored = breaker?.findReplay(this.partition, start)?.stored;
    const due = records.filter(({ offset }) => offset < end && stored?.has(offset) !== true);
    for (const offset of droppedCopies) history.reject(offset);
    for (const { record } of skipped) history.reject(record.offset);
    try {
      await writer.put(due, end, reject, () => this.#flushDeadLetters());
    } catch (error) {
      // The writer might already hold a part of the batch, so the retry needs a new writer. A RewindError
      // discards the writer and reads the partition again.
      throw error instanceof RetriableError ? new RewindError(error.message, { cause: error }) : error;
    }
    await this.#flushDeadLetters();
    await this.#flush(writer);
    breaker?.onDelivered(this.partition, start, {
      accepted: records.length + rejected.length - reasons.length,
      rejected: reasons.length,
      reason: describeRejection(reasons.at(-1)),
    });
    return firstFatal;
  }

  /** @throws RewindError if the destination accepts one of the records */
  async #probe(writer: PartitionWriter, { records }: ConvertedBatch, next: number): Promise<void> {
    if (!this.isProbing && this.bufferedPosition !== undefined) await this.#flush(writer, true);
    this.#probedOffset = next;
    if (records.length === 0) return;
    const success = await this.#retry(async () => {
      const accepted = new Set(records.map(({ offset }) => offset));
      const effect = await writer.probe?.(records, next, ({ offset }) => void accepted.delete(offset));
      return accepted.size === 0 ? undefined : { stored: effect === 'stored' ? accepted : [] };
    });
    if (success !== undefined) this.#resume(success.stored);
  }

  #resume(stored: Iterable<number>): never {
    this.#options.breaker!.resume(this.partition, { end: this.#probedOffset!, stored: new Set(stored) });
    throw new RewindError('The destination accepts records again.');
  }

  async #flush(writer: PartitionWriter, force = false): Promise<void> {
    const loop = createRetryLoop(this.#retryOptions, this.#signal);
    let maxWritten = 0;
    const onProgress = (written: number): void => {
      // Repeating the statements of a transaction that was rolled back is no progress.
      if (written <= maxWritten) return;
      maxWritten = written;
      loop.reportProgress();
    };
    await this.#advanceDurable(await loop.retry(() => writer.flush(force, onProgress)));
  }

  async #advanceDurable(durable: number): Promise<void> {
    await this.#flushDeadLetters();
    invariant(this.#rejected.length === 0, 'an offset becomes durable before its dead letters');
    const previous = this.durable;
    // The destination can be ahead, but a commit needs the history of the log up to its offset.
    this.durable = Math.max(this.durable, Math.min(durable, this.#readOffset));
    if (this.durable === previous) return;
    for (const offset of this.skipped) if (offset < this.durable) this.skipped.delete(offset);
  }

  async #flushDeadLetters(): Promise<void> {
    if (this.#rejected.length === 0) return;
    const unsent = this.#rejected.filter(({ record }) => !this.skipped.has(record.offset));
    await this.#options.deadLetters.handle(unsent, this.#retryOptions, this.#signal);
    for (const { record } of unsent) this.skipped.add(record.offset);
    this.#rejected = [];
  }

  #retry<T>(attempt: () => Promise<T>): Promise<T> {
    return retry(this.#retryOptions, this.#signal, attempt);
  }

  /**
   * Queues an operation on the writer. If an earlier operation has failed or the pipeline is closed, rejects
   * without running it.
   */
  #withWriter<T>(operation: () => Promise<T>): Promise<T> {
    return this.#enqueue(async () => {
      if (this.#failure !== undefined) throw this.#failure.error;
      this.#signal.throwIfAborted();
      try {
        return await operation();
      } catch (error) {
        this.#failure = { error };
        throw error;
      }
    });
  }

  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    this.#pending++;
    return this.#operations.run(operation).finally(() => this.#pending--);
  }
}

export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
