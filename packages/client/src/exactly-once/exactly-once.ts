// The exactly-once consume-transform-produce loop. The output records and the input offsets are committed in
// one transaction.
//
//   poll ──> transaction( handler(records, tx), tx.sendOffsets(offsets) ) ── committed ──> poll
//                 │
//                 ├ aborted ──> rewind all partitions ──> back off and retry
//                 └ attempts exhausted ──> one transaction per record ── fails ──> transaction( dead letter,
//                 offset )
//
// A revocation waits until the transaction with that partition's records has committed, or aborts it at the
// deadline. The coordinator rejects the offsets of a fenced member (KIP-447), so its transaction aborts.
//
// Invariants:
// - Record offsets are committed only by transactions. Auto-commit is suspended. While idle, the loop commits
//   past markers and aborted records so that the lag reaches 0.
// - After an abort, every record of that transaction is redelivered.
// - No record is in two committed transactions.
// - A dead letter is in the same transaction as its record's offset.

import { pause } from '../cluster/pause.ts';
import { processing } from '../consumer/processing-flow.ts';
import type { OwnedPartition, SkippedRecord, TakenRecords } from '../consumer/record-source.ts';
import { RetryPolicy, type RetryOptions } from '../consumer/run/retry-policy.ts';
import { aborted, clientError, KafkaError } from '../errors/kafka-error.ts';
import type { Transaction } from '../producer/transaction/transaction.ts';
import { worthAnotherTransaction } from '../producer/transaction/transaction-errors.ts';
import type { ConsumerRecord } from '../record.ts';
import type {
  ExactlyOnceConsumer,
  ExactlyOnceContext,
  ExactlyOnceHandler,
  ExactlyOnceOptions,
} from './exactly-once-options.ts';
import { FailedRecord, LastWord, undeliverable } from './failed-record.ts';
import { offsetsOf, OpenBatch, type SharePosition } from './open-batch.ts';

export type {
  ExactlyOnceConsumer,
  ExactlyOnceContext,
  ExactlyOnceHandler,
  ExactlyOnceOptions,
  ExactlyOnceProducer,
} from './exactly-once-options.ts';

/**
 * Runs until `options.signal` is aborted, the consumer closes or a permanent error occurs.
 *
 * @throws the handler's error after its last attempt with `onFailure: 'stop'`, or a fatal KafkaError such as
 *   PRODUCER_FENCED
 */
export async function exactlyOnce<R extends ConsumerRecord>(
  consumer: ExactlyOnceConsumer<R>,
  options: ExactlyOnceOptions,
  handler: ExactlyOnceHandler<R>,
  context: ExactlyOnceContext,
): Promise<void> {
  await new ExactlyOnceLoop(consumer, options, handler, context).run();
}

const DEFAULT_MAX_RECORDS = 1_000;
const DEFAULT_MAX_WAIT = 100;
/** Idle time after which skipped markers and aborted records are committed. */
const IDLE = 1_000;
/** Transient cluster errors are retried indefinitely. */
const TROUBLE: RetryOptions = { attempts: Number.POSITIVE_INFINITY, backoff: { initial: 100, max: 5_000 } };
/**
 * Errors caused by a rebalance. The member rejoins automatically, and the records go to the partitions' new
 * owners.
 */
const OUT_OF_GROUP: ReadonlySet<string> = new Set([
  'ILLEGAL_GENERATION',
  'UNKNOWN_MEMBER_ID',
  'REBALANCE_IN_PROGRESS',
  'STALE_MEMBER_EPOCH',
  'GROUP_ID_NOT_FOUND',
  'FENCED_MEMBER_EPOCH',
]);

/** Describes why a transaction did not commit. */
interface Failure {
  readonly error: unknown;
  /** Whether the handler caused it, rather than the group, cluster or producer. */
  readonly ofHandler: boolean;
}

/** A record that failed deserialization. */
interface Undecodable {
  readonly skipped: SkippedRecord;
  readonly error: KafkaError;
}

class ExactlyOnceLoop<R extends ConsumerRecord> {
  readonly #consumer: ExactlyOnceConsumer<R>;
  readonly #options: ExactlyOnceOptions;
  readonly #handler: ExactlyOnceHandler<R>;
  readonly #context: ExactlyOnceContext;
  readonly #policy: RetryPolicy;
  readonly #trouble: RetryPolicy;
  readonly #lastWord: LastWord;
  readonly #stop: AbortSignal | undefined;
  readonly #maxRecords: number;
  #batch: OpenBatch<R> | undefined;
  /** Stops collecting records for the current batch. */
  #collecting: AbortController | undefined;
  /** Aborts the open transaction when one of its partitions is lost or its revocation times out. */
  #cut: AbortController | undefined;
  /** Resolves when the current batch has ended. */
  #over: Promise<void> = Promise.resolve();
  /** Counts of handler failures, transient errors and other failures since the last commit. */
  #attempts = 0;
  #troubles = 0;
  #failures = 0;

  constructor(
    consumer: ExactlyOnceConsumer<R>,
    options: ExactlyOnceOptions,
    handler: ExactlyOnceHandler<R>,
    context: ExactlyOnceContext,
  ) {
    this.#consumer = consumer;
    this.#options = options;
    this.#handler = handler;
    this.#context = context;
    this.#policy = new RetryPolicy(options.retry ?? {}, context.random);
    this.#trouble = new RetryPolicy(TROUBLE, context.random);
    this.#lastWord = new LastWord(options.otherwise ?? 'stop', consumer, context);
    this.#stop = options.signal;
    this.#maxRecords = options.maxRecords ?? DEFAULT_MAX_RECORDS;
  }

  async run(): Promise<void> {
    const { source } = this.#consumer;
    const giveBackCommits = await source.takeOverCommits();
    const unsubscribe = source.onRevoke((partitions, deadline) => this.#giveUp(partitions, deadline));
    try {
      while (this.#stop?.aborted !== true) {
        const first = await this.#next();
        if (first === undefined) return;
        const failure = await this.#process(first);
        if (failure === undefined) this.#attempts = this.#troubles = this.#failures = 0;
        else await this.#again(failure);
      }
    } finally {
      unsubscribe();
      giveBackCommits();
    }
  }

  /** Returns the next input, or undefined when the loop should end. */
  async #next(): Promise<TakenRecords<R> | Undecodable | undefined> {
    for (;;) {
      try {
        return await this.#first();
      } catch (error) {
        if (!(error instanceof KafkaError) || error.code !== 'DESERIALIZATION_FAILED' || this.#lastWord.stops)
          throw error;
        const skipped = this.#consumer.source.skip(error);
        if (skipped !== undefined) return { skipped, error };
      }
    }
  }

  /** Waits for the first records of a batch. No transaction is open meanwhile. */
  async #first(): Promise<TakenRecords<R> | undefined> {
    for (;;) {
      const idle = new AbortController();
      const timer = this.#context.clock.setTimer(IDLE, () => idle.abort());
      const taken = await this.#take(this.#maxRecords, idle.signal).finally(() => timer.cancel());
      if (taken !== undefined || !idle.signal.aborted || this.#stop?.aborted === true) return taken;
      // A failure is harmless. The commit is repeated on the next idle timeout.
      await this.#consumer.source.commit(this.#stop).catch(() => {});
    }
  }

  /**
   * Processes one batch, in one transaction or, after repeated failures, in several. Uncommitted records are
   * rewound.
   */
  async #process(first: TakenRecords<R> | Undecodable): Promise<Failure | undefined> {
    const batch = new OpenBatch<R>(this.#consumer.source);
    const over = Promise.withResolvers<void>();
    this.#batch = batch;
    this.#over = over.promise;
    let watched: readonly OwnedPartition[] = [];
    const watch = (): void => {
      watched = batch.partitions;
      for (const { signal } of watched) signal.addEventListener('abort', this.#lost, { once: true });
    };
    try {
      if ('skipped' in first) {
        const { partition, record, nextOffset } = first.skipped;
        const share = batch.reach(partition, record.offset, nextOffset, record.leaderEpoch);
        watch();
        const failed = new FailedRecord(record, first.error, 0);
        return await this.#settle(failed, [{ share, next: share.next, leaderEpoch: share.leaderEpoch }]);
      }
      batch.add(first);
      await this.#collect(batch);
      watch();
      return await this.#attempt(batch);
    } finally {
      for (const { signal } of watched) signal.removeEventListener('abort', this.#lost);
      batch.rewind();
      this.#batch = undefined;
      over.resolve();
    }
  }

  async #attempt(batch: OpenBatch<R>): Promise<Failure | undefined> {
    const failure = await this.#transaction((tx) => this.#call(batch.records, tx), batch.whole);
    if (failure?.ofHandler !== true) return failure;
    this.#attempts++;
    const [first] = batch.records;
    const { error } = failure;
    const delay = this.#policy.delay(error, this.#attempts);
    if (first === undefined || delay !== undefined || this.#lastWord.stops) {
      if (first !== undefined)
        this.#lastWord.tell(delay === undefined ? 'stopped' : 'retry', first, this.#attempts, error, delay);
      return failure;
    }
    if (batch.records.length > 1) return this.#oneByOne(batch);
    return this.#settle(this.#failed(first, error), batch.whole);
  }

  /** Processes each record in its own transaction. Only records that still fail go to `onFailure`. */
  async #oneByOne(batch: OpenBatch<R>): Promise<Failure | undefined> {
    for (const record of batch.records) {
      if (batch.ends) return undefined;
      const behind = batch.behind(record);
      const failure = await this.#transaction((tx) => this.#call([record], tx), behind);
      if (failure === undefined) continue;
      if (!failure.ofHandler) return failure;
      if (batch.ends) return undefined;
      const unsettled = await this.#settle(this.#failed(record, failure.error), behind);
      if (unsettled !== undefined) return unsettled;
    }
    return undefined;
  }

  #failed(record: R, error: unknown): FailedRecord {
    return new FailedRecord(this.#consumer.source.raw(record), error, this.#attempts);
  }

  /**
   * Commits a failed record's offset together with its dead letter, if any.
   *
   * @throws KafkaError if the dead letter fails permanently
   */
  async #settle(failed: FailedRecord, positions: readonly SharePosition[]): Promise<Failure | undefined> {
    const letter = this.#lastWord.letterFor(failed);
    const failure = await this.#transaction(async (tx) => {
      if (letter !== undefined) await tx.send(letter.topic, letter.message);
    }, positions);
    if (failure === undefined) this.#lastWord.settled(failed);
    else if (failure.ofHandler && letter !== undefined)
      throw undeliverable(letter.topic, failed.raw, failure.error);
    return failure;
  }

  /** Runs one transaction. Returns undefined if it committed. */
  async #transaction(
    work: (tx: Transaction) => Promise<void>,
    positions: readonly SharePosition[],
  ): Promise<Failure | undefined> {
    const { producer } = this.#options;
    this.#cut = new AbortController();
    let refused: unknown;
    const body = async (tx: Transaction): Promise<void> => {
      await work(tx);
      for (const { share } of positions)
        if (share.partition.signal.aborted) throw lostPartition(share.partition);
      try {
        await tx.sendOffsets(this.#consumer, offsetsOf(positions));
      } catch (error) {
        refused = error;
        throw error;
      }
    };
    try {
      // Disable the producer's own retries, because the partitions may be gone. The batch is collected again
      // instead.
      await producer.transaction(body, { signal: this.#cut.signal, retries: 0 });
    } catch (error) {
      const final = error instanceof KafkaError && (error.fatal || error.code === 'CLOSED');
      return { error, ofHandler: !final && error !== refused && !this.#passes(error) };
    } finally {
      this.#cut = undefined;
    }
    this.#batch?.committed(positions);
    return undefined;
  }

  async #call(records: readonly R[], tx: Transaction): Promise<void> {
    if (records.length === 0) return;
    await processing([this.#consumer.source, this.#context], async () => this.#handler(records, tx));
  }

  /** Adds records to the batch until it is full or `maxWait` has passed. */
  async #collect(batch: OpenBatch<R>): Promise<void> {
    const late = new AbortController();
    const timer = this.#context.clock.setTimer(this.#options.maxWait ?? DEFAULT_MAX_WAIT, () => late.abort());
    this.#collecting = late;
    try {
      while (
        batch.records.length < this.#maxRecords &&
        !late.signal.aborted &&
        this.#stop?.aborted !== true
      ) {
        const left = this.#maxRecords - batch.records.length;
        const more = this.#consumer.source.takeNow(left) ?? (await this.#take(left, late.signal));
        if (more === undefined) break;
        batch.add(more);
      }
    } catch {
      // The next poll throws the error again, after the earlier records are committed.
    } finally {
      timer.cancel();
      this.#collecting = undefined;
    }
  }

  async #take(max: number, also: AbortSignal | undefined): Promise<TakenRecords<R> | undefined> {
    const signals = [this.#stop, also].filter((signal) => signal !== undefined);
    try {
      return await this.#consumer.source.take(max, AbortSignal.any(signals));
    } catch (error) {
      if (signals.some((signal) => signal.aborted)) return undefined;
      throw error;
    }
  }

  /** Aborts the transaction when one of its partitions is lost or its position changes. */
  readonly #lost = (): void =>
    this.#cut?.abort(new Error('a partition in the transaction was lost or its position changed'));

  async #giveUp(partitions: readonly OwnedPartition[], deadline: AbortSignal): Promise<void> {
    const batch = this.#batch;
    if (batch === undefined || !batch.has(partitions)) return;
    batch.revoke(partitions);
    this.#collecting?.abort();
    const cut = (): void => this.#cut?.abort(deadline.reason);
    deadline.addEventListener('abort', cut, { once: true });
    if (deadline.aborted) cut();
    await this.#over;
    deadline.removeEventListener('abort', cut);
  }

  /** Whether this is a transient cluster or group error rather than a handler failure. */
  #passes(error: unknown): boolean {
    if (!(error instanceof KafkaError)) return false;
    return (
      error.retriable ||
      error.code === 'ABORTED' ||
      OUT_OF_GROUP.has(error.code) ||
      worthAnotherTransaction(error) ||
      this.#consumer.groupMetadata === undefined
    );
  }

  /**
   * Waits before the next attempt.
   *
   * @throws `error` if there should be no further attempt
   */
  async #again({ error, ofHandler }: Failure): Promise<void> {
    if (this.#stop?.aborted === true) return;
    if (error instanceof KafkaError && (error.fatal || error.code === 'CLOSED')) throw error;
    let delay: number | undefined;
    if (this.#passes(error)) delay = this.#trouble.wait(++this.#troubles);
    else delay = this.#policy.delay(error, ofHandler ? this.#attempts : ++this.#failures);
    if (delay === undefined) throw error;
    // If the wait is aborted, the loop sees the stop signal.
    await pause(this.#context, delay, this.#stop, 'exactlyOnce').catch(() => {});
  }
}

function lostPartition({ topic, partition, signal }: OwnedPartition): KafkaError {
  if (signal.reason instanceof KafkaError) return aborted(signal, 'the transaction');
  return clientError('ABORTED', 'the partition was lost while its records were in a transaction', {
    topic,
    partition,
    abortable: true,
  });
}
