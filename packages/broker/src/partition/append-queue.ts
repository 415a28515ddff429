// Orders produced batches before they are appended to a partition's log. Each batch is first prepared: its
// records are validated and, if necessary, recompressed. Most batches are prepared synchronously and appended
// immediately. While a batch is prepared asynchronously, later batches of the same connection are queued.
//   connection A:  [ preparing ][ queued ][ queued ]
//   connection B:  [ preparing ]                        ----> appended as each becomes ready
// Invariants:
// - Every batch is appended or rejected exactly once.
// - Batches of one connection keep their order. Connections never wait for each other.
import { ErrorCode } from '@moldau/protocol';
import type { PooledBuffer } from '../storage/buffer-pool.ts';
import type { TopicConfig } from '../config/topic-config.ts';
import { appendError, type AppendResult } from './append-result.ts';
import type { BatchPreparer, PreparedBatch, ProducedBatch } from './batch-preparer.ts';
import { validateSegmentSize, validateMessageSize } from './log-validator.ts';
import type { Verified } from './transaction-verifications.ts';

export interface ProducedAppend extends ProducedBatch {
  /** The pooled buffer that holds the records. The caller retains it until `done` is called. */
  readonly memory: PooledBuffer | undefined;
  readonly leaderEpoch: number;
  readonly done: (outcome: AppendResult) => void;
  /**
   * The result of verifying the transaction with its coordinator. Set for the first batch of a transaction.
   * It is checked just before the append, because the transaction can end while the batch waits.
   */
  readonly verified?: Verified | undefined;
}

export interface AppendQueueOptions {
  readonly preparer: BatchPreparer;
  /** Returns the current topic config. */
  readonly config: () => TopicConfig;
  /** Appends the batch to the log or rejects it. */
  readonly append: (append: ProducedAppend) => void;
}

export class AppendQueue {
  readonly #options: AppendQueueOptions;
  /** The queued batches of each connection that has a batch in preparation. */
  readonly #waiting = new Map<object, ProducedAppend[]>();

  constructor(options: AppendQueueOptions) {
    this.#options = options;
  }

  append(append: ProducedAppend): void {
    const queue = this.#waiting.get(append.owner);
    if (queue !== undefined) {
      queue.push(append);
      return;
    }
    const prepared = this.#prepare(append);
    if (prepared instanceof Promise) void this.#appendLater(append, prepared);
    else this.#finish(append, prepared);
  }

  async #appendLater(first: ProducedAppend, prepared: Promise<PreparedBatch>): Promise<void> {
    const { owner } = first;
    const waiting: ProducedAppend[] = [];
    this.#waiting.set(owner, waiting);
    this.#finish(first, await prepared);
    while (waiting.length > 0) {
      // A batch's `done` callback can add batches to `waiting`. The next iteration of the outer loop handles
      // them.
      for (const next of waiting.splice(0)) {
        const result = this.#prepare(next);
        this.#finish(next, result instanceof Promise ? await result : result);
      }
    }
    this.#waiting.delete(owner);
  }

  #prepare(append: ProducedAppend): PreparedBatch | Promise<PreparedBatch> {
    try {
      const prepared = this.#options.preparer.prepare(append, this.#options.config());
      return prepared instanceof Promise ? prepared.catch(toRetriableError) : prepared;
    } catch (error) {
      return toRetriableError(error);
    }
  }

  #finish(append: ProducedAppend, prepared: PreparedBatch): void {
    const { done, records } = append;
    if (prepared === records) {
      this.#options.append(append);
      return;
    }
    let validationError = prepared instanceof Uint8Array ? undefined : prepared;
    if (prepared instanceof Uint8Array) {
      const config = this.#options.config();
      validationError =
        validateMessageSize(prepared.length, config) ?? validateSegmentSize(prepared.length, config);
      if (validationError === undefined)
        this.#options.append({ ...append, records: prepared, memory: undefined });
    }
    if (validationError !== undefined)
      done(appendError(validationError.error, validationError.message, validationError.records));
  }
}

/** Maps a system error to a retriable produce error. */
function toRetriableError(error: unknown): PreparedBatch {
  return {
    error: ErrorCode.KAFKA_STORAGE_ERROR,
    message: `Failed to validate the record batch: ${error instanceof Error ? error.message : String(error)}`,
  };
}
