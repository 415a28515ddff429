// Orders produced batches before they are appended to a partition's log. Each batch is first prepared: its
// records are validated and, if necessary, recompressed. Most batches are prepared synchronously and appended
// immediately. While a batch is prepared asynchronously, later batches of the same connection are queued. The
// first few of them are prepared concurrently, so that one producer can use several cores.
//   connection A:  [ preparing ][ prepared ][ preparing ][ waiting ]
//   connection B:  [ preparing ]                        ----> each is appended after the batch before it
// Invariants:
// - Every batch is appended or rejected exactly once.
// - Batches of one connection keep their order. Connections never wait for each other.
// - If schema validation asks the producer to retry a batch, no queued batch overtakes it.
import { LazyMap } from '@moldau/primitives';
import { ErrorCode, isRetriable } from '@moldau/protocol';
import type { PooledBuffer } from '../storage/buffer-pool.ts';
import type { TopicConfig } from '../config/topic-config.ts';
import { appendError, type AppendResult, type BatchValidationError } from './append-result.ts';
import type { PreparedBatch, Preparer, ProducedBatch } from './batch-preparer.ts';
import { findRecompression, validateSegmentSize, validateMessageSize } from './log-validator.ts';
import type { Verified } from './transaction-verifications.ts';

export interface ProducedAppend extends ProducedBatch {
  /** The pooled buffer that holds the records. The caller retains it until `done` is called. */
  readonly memory: PooledBuffer | undefined;
  readonly leaderEpoch: number;
  /** True if a producer of a mirror's source can have the same producer id as this batch. */
  readonly isIdShared?: boolean;
  readonly done: (outcome: AppendResult) => void;
  /**
   * The result of verifying the transaction with its coordinator. Set for the first batch of a transaction.
   * It is checked just before the append, because the transaction can end while the batch waits.
   */
  readonly verified?: Verified | undefined;
}

/** The view of a partition that its queue needs. */
export interface AppendTarget {
  readonly preparer: Preparer;
  /** The current topic config. */
  readonly config: TopicConfig;
  /** Receives each valid batch, in the order of its connection. Must complete the batch. */
  onPrepared(append: ProducedAppend): void;
  /** Completes a batch whose error has `isSchemaError`. */
  onSchemaError(append: ProducedAppend, outcome: AppendResult): void;
}

/** An idempotent producer has at most this many batches in flight for one partition. */
const MAX_CONCURRENT_PREPARATIONS = 5;

interface QueuedAppend {
  readonly append: ProducedAppend;
  /** Undefined until the preparation starts. */
  prepared: PreparedBatch | Promise<PreparedBatch> | undefined;
}

export class AppendQueue {
  readonly #target: AppendTarget;
  /** The queued batches of each connection that has a batch in preparation. */
  readonly #waiting = new LazyMap<object, QueuedAppend[]>();

  constructor(target: AppendTarget) {
    this.#target = target;
  }

  add(append: ProducedAppend): void {
    const queue = this.#waiting.get(append.owner);
    if (queue !== undefined) {
      queue.push({ append, prepared: undefined });
      this.#prepareAhead(queue);
      return;
    }
    const prepared = this.#prepare(append);
    if (prepared instanceof Promise) void this.#finishInOrder(append, prepared);
    else this.#finish(append, prepared);
  }

  async #finishInOrder(first: ProducedAppend, prepared: Promise<PreparedBatch>): Promise<void> {
    const { owner } = first;
    const queue: QueuedAppend[] = [{ append: first, prepared }];
    this.#waiting.set(owner, queue);
    let repeated: BatchValidationError | undefined;
    // A batch's `done` callback can add batches to the queue.
    for (let next = queue[0]; next !== undefined; next = queue[0]) {
      next.prepared ??= repeated ?? this.#prepare(next.append);
      if (repeated === undefined) this.#prepareAhead(queue);
      const result = next.prepared instanceof Promise ? await next.prepared : next.prepared;
      if (!(result instanceof Uint8Array) && result.isSchemaError && isRetriable(result.error))
        repeated ??= result;
      this.#finish(next.append, repeated ?? result);
      queue.shift();
    }
    this.#waiting.delete(owner);
  }

  /**
   * Starts preparing the batches after the first one. A batch that needs recompression waits for its turn,
   * because no memory limit would cover its result while it is queued.
   */
  #prepareAhead(queue: readonly QueuedAppend[]): void {
    for (const queued of queue.slice(1, MAX_CONCURRENT_PREPARATIONS)) {
      const { append, prepared } = queued;
      if (prepared === undefined && findRecompression(append.records, this.#target.config) === undefined)
        queued.prepared = this.#prepare(append);
    }
  }

  #prepare(append: ProducedAppend): PreparedBatch | Promise<PreparedBatch> {
    try {
      const prepared = this.#target.preparer.prepare(append, this.#target.config);
      return prepared instanceof Promise ? prepared.catch(toRetriableError) : prepared;
    } catch (error) {
      return toRetriableError(error);
    }
  }

  #finish(append: ProducedAppend, prepared: PreparedBatch): void {
    const { done, records } = append;
    if (prepared === records) {
      this.#target.onPrepared(append);
      return;
    }
    let validationError = prepared instanceof Uint8Array ? undefined : prepared;
    if (prepared instanceof Uint8Array) {
      const config = this.#target.config;
      validationError =
        validateMessageSize(prepared.length, config) ?? validateSegmentSize(prepared.length, config);
      if (validationError === undefined)
        this.#target.onPrepared({ ...append, records: prepared, memory: undefined });
    }
    if (validationError === undefined) return;
    const outcome = appendError(validationError.error, validationError.message, validationError.records);
    if (validationError.isSchemaError) this.#target.onSchemaError(append, outcome);
    else done(outcome);
  }
}

/** Maps a system error to a retriable produce error. */
function toRetriableError(error: unknown): PreparedBatch {
  return {
    error: ErrorCode.KAFKA_STORAGE_ERROR,
    message: `Failed to validate the record batch: ${error instanceof Error ? error.message : String(error)}`,
  };
}
