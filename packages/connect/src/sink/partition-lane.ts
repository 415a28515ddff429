// Delivers one partition to the destination, one operation at a time and in offset order.
//
//     write ──> writer.put ──> dead letters ──> writer.flush, with retries ──> durable ──> committed
//                                                    ^
//           every second ────────────────────────────┘
//
// Invariants:
// - `durable` advances past a record only when the destination has it, or when its dead letter is stored.
// - After an operation has failed permanently, the writer is never used again. Its buffers may be partly
//   consumed, so flushing it could publish incomplete data.

import type { OwnedPartition } from '@moldau/client';
import {
  type PartitionWriter,
  ReadAgain,
  type Refuse,
  RetriableError,
  type SinkRecord,
} from '../connector.ts';
import type { DeadLetters, Refused } from './dead-letters.ts';
import { type Patience, tryUntilDone } from './patience.ts';

export interface LaneOptions {
  readonly partition: OwnedPartition;
  /** Offset of the first record that was read from the partition. */
  readonly begin: number;
  readonly open: (signal: AbortSignal) => Promise<PartitionWriter>;
  readonly patience: Patience;
  readonly deadLetters: DeadLetters;
}

export interface Converted {
  readonly records: readonly SinkRecord[];
  readonly refused: readonly Refused[];
}

export class PartitionLane {
  readonly partition: OwnedPartition;
  /** Offsets before this one may be committed. */
  durable: number;
  committed: number;
  readonly #options: LaneOptions;
  readonly #patience: Patience;
  readonly #ended = new AbortController();
  readonly #signal: AbortSignal;
  #writer: PartitionWriter | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  /** Number of operations that are running or queued. */
  #pending = 0;
  #retrying = false;
  #failure: { readonly error: unknown } | undefined;
  /** Rejected records whose dead letters are not stored yet. */
  #rejected: Refused[] = [];

  constructor(options: LaneOptions) {
    this.partition = options.partition;
    this.durable = options.begin;
    this.committed = options.begin;
    this.#options = options;
    this.#signal = AbortSignal.any([this.#ended.signal, options.partition.signal]);
    this.#patience = {
      ...options.patience,
      failed: (error, backoffMs) => {
        this.#retrying = true;
        options.patience.failed(error, backoffMs);
      },
      recovered: () => {
        this.#retrying = false;
        options.patience.recovered();
      },
    };
  }

  /** True after the pipeline was discarded or its partition was revoked. */
  get over(): boolean {
    return this.#signal.aborted;
  }

  /**
   * Delivers one batch. The first call opens the writer.
   *
   * @param next the offset after the batch
   * @param convert converts the batch from the given offset on
   * @param raw returns the original bytes of a record, for its dead letter
   */
  async write(
    next: number,
    convert: (from: number) => Promise<Converted>,
    raw: (record: SinkRecord) => Refused['record'],
  ): Promise<void> {
    const fatal = await this.#use(async () => {
      const writer = (this.#writer ??= await this.#retry(() => this.#options.open(this.#signal)));
      const { records, refused } = await this.#retry(() => convert(writer.position));
      // The records before a fatal one are still delivered and committed, so that an operator can skip exactly one.
      const first = this.#options.deadLetters.allowed ? undefined : refused[0];
      const end = first?.record.offset ?? next;
      if (first === undefined) this.#rejected = this.#rejected.concat(refused);
      await this.#flushDeadLetters();
      const reject: Refuse = (record, why) =>
        void this.#rejected.push({ record: raw(record), why, stage: 'TASK_PUT' });
      const accepted = first === undefined ? records : records.filter(({ offset }) => offset < end);
      try {
        await writer.take(accepted, end, reject, () => this.#flushDeadLetters());
      } catch (error) {
        // The writer may hold a part of the batch, so the retry needs a new writer.
        throw error instanceof RetriableError ? new ReadAgain(error.message, { cause: error }) : error;
      }
      await this.#flushDeadLetters();
      await this.#reach(await this.#retry(() => writer.settle(false)));
      return first;
    });
    if (fatal !== undefined) await this.#options.deadLetters.take([fatal], this.#patience, this.#signal);
  }

  /**
   * Flushes the records that are due. Does nothing while another operation runs, because that operation
   * flushes too.
   */
  async tick(): Promise<void> {
    const writer = this.#writer;
    if (this.#pending > 0 || writer === undefined || this.over) return;
    await this.#use(async () => this.#reach(await this.#retry(() => writer.settle(false))));
  }

  /**
   * Flushes everything before the partition is revoked. Does not retry, and does not wait past the deadline.
   *
   * @throws any error from the writer
   */
  async end(deadline: AbortSignal): Promise<void> {
    if (this.#retrying) this.#ended.abort(new Error('the partition is being revoked'));
    if (this.#failure !== undefined) return;
    const flush = this.#use(async () => {
      if (this.#writer !== undefined) await this.#reach(await this.#writer.settle(true));
    });
    await Promise.race([flush, aborted(deadline)]);
  }

  /** Drops all buffered records that have not been flushed. */
  async discard(): Promise<void> {
    if (!this.#ended.signal.aborted) this.#ended.abort(new Error('the partition was revoked'));
    await this.#enqueue(async () => {
      const writer = this.#writer;
      this.#writer = undefined;
      await writer?.discard();
    }).catch(() => {});
  }

  async #reach(durable: number): Promise<void> {
    await this.#flushDeadLetters();
    if (durable > this.durable) this.durable = durable;
  }

  async #flushDeadLetters(): Promise<void> {
    if (this.#rejected.length === 0) return;
    await this.#options.deadLetters.take(this.#rejected, this.#patience, this.#signal);
    this.#rejected = [];
  }

  #retry<T>(attempt: () => Promise<T>): Promise<T> {
    return tryUntilDone(this.#patience, this.#signal, attempt);
  }

  /** Runs an operation on the writer, unless an earlier one has failed. */
  #use<T>(operation: () => Promise<T>): Promise<T> {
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
    const result = this.#queue.then(operation).finally(() => this.#pending--);
    this.#queue = result.catch(() => {});
    return result;
  }
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
