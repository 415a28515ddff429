// Consume, transform, produce, each input record exactly once: what was read, what was sent and the new positions are one transaction.
//
//   take some ──> transaction( handler(records, tx), tx.sendOffsets(positions) ) ── committed ──> take some
//                     │
//                     ├ aborted ──> every partition is read again from its first record ──> back-off, again
//                     └ attempts used up ──> record by record, a transaction each ── fails alone ──> transaction( dead letter, position )
//
// A partition that is to be given up is given up only when the transaction that has records of it is over: committed, or aborted when time runs out.
// A member that was thrown out of its group is refused by the group's coordinator (KIP-447), so what it did is aborted and belongs to nobody.
//
// Must stay true: positions of records are committed by transactions alone (the consumer's own commits are off meanwhile; while none comes, it commits that it passed
// over markers and aborted records, so that the group's lag is 0); behind an abort nothing of the
// aborted records is passed over; no record is in two transactions of which both commit; a dead letter is in the transaction that passes its record.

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
 * Runs until `options.signal`, the end of the consumer, or an error that stays.
 * @throws the handler's own error after the last attempt, with `otherwise: 'stop'`; KafkaError when the producer or the consumer cannot go on (PRODUCER_FENCED)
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
/** ms without records after which it is committed what the consumer has passed over. */
const IDLE = 1_000;
/** Passing trouble of the cluster is waited out, however long it takes. */
const TROUBLE: RetryOptions = { attempts: Number.POSITIVE_INFINITY, backoff: { initial: 100, max: 5_000 } };
/** The group moved on: its member joins again by itself, and the records go to whoever has the partitions then. */
const OUT_OF_GROUP: ReadonlySet<string> = new Set([
  'ILLEGAL_GENERATION',
  'UNKNOWN_MEMBER_ID',
  'REBALANCE_IN_PROGRESS',
  'STALE_MEMBER_EPOCH',
  'GROUP_ID_NOT_FOUND',
  'FENCED_MEMBER_EPOCH',
]);

/** A transaction that was not committed. */
interface Failure {
  readonly error: unknown;
  /** The handler, with these records; else the group, the cluster, or the producer. */
  readonly ofHandler: boolean;
}

/** A record that its serde refused. */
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
  /** Ends the collecting of records. */
  #collecting: AbortController | undefined;
  /** The open transaction: aborted when a partition in it cannot wait. */
  #cut: AbortController | undefined;
  /** Resolves when the batch at hand is over, from its first record on. */
  #over: Promise<void> = Promise.resolve();
  /** Calls of the handler that failed, of passing trouble, and of other failures: each since the last commit. */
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

  /** What is processed next. undefined: the end. */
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

  /** The next records, however long they take. No transaction is open meanwhile. */
  async #first(): Promise<TakenRecords<R> | undefined> {
    for (;;) {
      const idle = new AbortController();
      const timer = this.#context.clock.setTimer(IDLE, () => idle.abort());
      const taken = await this.#take(this.#maxRecords, idle.signal).finally(() => timer.cancel());
      if (taken !== undefined || !idle.signal.aborted || this.#stop?.aborted === true) return taken;
      // One that fails is tried again: the next records' transaction does not depend on it.
      await this.#consumer.source.commit(this.#stop).catch(() => {});
    }
  }

  /** One batch, from its first record on: in one transaction, or, if it fails for good, in several. What is not committed behind it is read again. */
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

  /** The records each alone: only those which fail alone are settled. */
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

  /** Passes over a record: its dead letter and its position are one transaction. @throws KafkaError when the dead letter can never be sent */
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

  /** Nothing, or that it was not committed. */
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
      // Retries of the producer would send records whose partitions may be gone: the next batch is collected anew instead.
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

  /** What follows the first records within `maxWait`. */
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
      // The next take meets it again, when the records before it are safe.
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

  /** A partition of the transaction is another's already, or read from elsewhere. */
  readonly #lost = (): void =>
    this.#cut?.abort(new Error('a partition of the transaction was lost, or its position was moved'));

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

  /** Trouble of the cluster or the group, which goes by; not of the handler. */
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

  /** Whether and when the records are tried again. @throws `error` when they are not */
  async #again({ error, ofHandler }: Failure): Promise<void> {
    if (this.#stop?.aborted === true) return;
    if (error instanceof KafkaError && (error.fatal || error.code === 'CLOSED')) throw error;
    let delay: number | undefined;
    if (this.#passes(error)) delay = this.#trouble.wait(++this.#troubles);
    else delay = this.#policy.delay(error, ofHandler ? this.#attempts : ++this.#failures);
    if (delay === undefined) throw error;
    // The loop sees that it was stopped.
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
