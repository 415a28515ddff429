// Holds one shard for each partition of `__transaction_state` that this broker leads. Routes each
// transactional ID to its shard and drives prepared transactions to completion:
//
//   Prepare* durable --effect--> MarkerSender --all markers durable--> write Complete*
//
// If writing the Complete record fails, it is retried after `retryDelayMs` for as long as this broker leads
// the partition.
import type { Clock, Random } from '@moldau/runtime';
import { CoordinatorError } from '../coordinator-error.ts';
import type { CoordinatorLog } from '../coordinator-log.ts';
import { coordinatorPartition } from '../coordinator-partition.ts';
import { CoordinatorShard } from '../coordinator-shard.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { completeTransaction } from './complete-transaction.ts';
import { forgetSilent } from './id-expiration.ts';
import type { MarkerSender } from './marker-sender.ts';
import type { Transaction } from './transaction.ts';
import { TransactionEnds } from './transaction-ends.ts';
import { TransactionState } from './transaction-state.ts';
import { isPrepared } from './transaction-status.ts';
import type {
  MarkersNeeded,
  TransactionChange,
  TransactionDecision,
  TransactionEnvironment,
} from './transaction-state.ts';

type TransactionShard = CoordinatorShard<TransactionChange, TransactionState>;

export interface TransactionShardsOptions extends TransactionEnvironment {
  readonly clock: Clock;
  readonly random: Random;
  /** Returns the partition count of `__transaction_state`. */
  partitions(): number;
  readonly markers: MarkerSender;
  /** Called for failures that belong to no request, such as a failed write for a timeout. */
  readonly onError: (error: unknown) => void;
}

/**
 * Fractions of `maxStoredBytes`. Above the threshold, idle IDs are evicted until usage falls to the target.
 */
const SHORT = 7 / 8;
const ENOUGH = 3 / 4;

/** A decision on the state of one shard. */
export type Decide = (state: TransactionState, context: DecisionContext) => TransactionDecision;

interface Held {
  readonly epoch: number;
  readonly shard: TransactionShard;
}

export class TransactionShards {
  readonly #options: TransactionShardsOptions;
  readonly #shards = new Map<number, Held>();
  readonly #ends: TransactionEnds;
  #makesRoom = false;

  constructor(options: TransactionShardsOptions) {
    this.#options = options;
    this.#ends = new TransactionEnds(options.clock);
  }

  /** Returns the ID's partition of `__transaction_state`. */
  partitionFor(transactionalId: string): number {
    return coordinatorPartition(transactionalId, this.#options.partitions());
  }

  /** Loads the partition for leader epoch `epoch` and resumes its prepared transactions. */
  async lead(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    const before = this.#shards.get(partition);
    if (before !== undefined) {
      if (before.epoch >= epoch) return;
      this.resign(partition);
    }
    const { clock, random, settings, onError } = this.#options;
    const { maxPendingRequests, retryDelayMs, loadPatienceMs } = settings;
    const onEffect = (effect: unknown): void => this.#sendMarkers(partition, held, effect as MarkersNeeded);
    const shard: TransactionShard = new CoordinatorShard(
      { log, clock, random, maxPendingRequests, retryDelayMs, loadPatienceMs, onError, onEffect },
      (undo) => new TransactionState(this.#options, undo, () => this.#storedBytes()),
    );
    const held: Held = { epoch, shard };
    this.#shards.set(partition, held);
    await shard.load();
  }

  /**
   * Unloads a partition that this broker no longer leads. The new leader completes its prepared transactions.
   */
  resign(partition: number): void {
    const held = this.#shards.get(partition);
    if (held === undefined) return;
    this.#shards.delete(partition);
    held.shard.close();
    this.#options.markers.forget(held);
  }

  /**
   * Returns the total memory usage, and starts eviction if it is above the threshold. Called before the state
   * grows.
   */
  #storedBytes(): number {
    let bytes = 0;
    for (const { shard } of this.#shards.values()) bytes += shard.state.storedBytes;
    if (bytes > this.#options.settings.maxStoredBytes * SHORT && !this.#makesRoom) void this.#makeRoom();
    return bytes;
  }

  /** Evicts idle IDs, in batches, from the shards that use more than an equal share. */
  async #makeRoom(): Promise<void> {
    this.#makesRoom = true;
    const { clock, settings, onError } = this.#options;
    // Defer, because the caller is in the middle of a decision.
    await new Promise<void>((resolve) => clock.defer(resolve));
    const enough = (settings.maxStoredBytes * ENOUGH) / this.#shards.size;
    try {
      for (const { shard } of this.#shards.values()) {
        while (shard.status === 'active' && shard.state.storedBytes > enough) {
          const forgotten = await shard.request<number>((state, context) =>
            forgetSilent(state, context, enough),
          );
          if (forgotten === 0) break;
        }
      }
    } catch (error) {
      if (!(error instanceof CoordinatorError)) onError(error);
    }
    clock.setTimer(settings.retryDelayMs, () => {
      this.#makesRoom = false;
    });
  }

  /** Runs a decision on the ID's shard. Rejects with a CoordinatorError if the shard cannot complete it. */
  decide<Answer>(transactionalId: string, decide: Decide): Promise<Answer> {
    const partition = this.partitionFor(transactionalId);
    const held = this.#shards.get(partition);
    if (held !== undefined) return held.shard.request<Answer>(decide);
    return Promise.reject(
      new CoordinatorError(
        'NOT_COORDINATOR',
        `this broker does not lead partition ${partition} of __transaction_state`,
      ),
    );
  }

  /**
   * Like `decide`, but if `isTooEarly` matches the response, waits up to `waitMs` for the previous
   * transaction to complete and retries.
   */
  async decideAfterEnd<Answer>(
    transactionalId: string,
    waitMs: number,
    isTooEarly: (answer: Answer) => boolean,
    decide: Decide,
  ): Promise<Answer> {
    const { clock } = this.#options;
    const untilMs = clock.monotonic() + waitMs;
    for (;;) {
      const answer = await this.decide<Answer>(transactionalId, decide);
      if (!isTooEarly(answer)) return answer;
      const leftMs = untilMs - clock.monotonic();
      if (leftMs <= 0) return answer;
      // The transaction may have completed while the response was waiting to become durable.
      if (this.#isEnding(transactionalId) && !(await this.#ends.next(transactionalId, leftMs))) return answer;
    }
  }

  /**
   * Runs the same decision on every shard. Rejects with a CoordinatorError if any shard cannot complete it.
   */
  decideInAll<Answer>(decide: Decide): Promise<Answer[]> {
    return Promise.all([...this.#shards.values()].map(({ shard }) => shard.request<Answer>(decide)));
  }

  close(): void {
    for (const partition of this.#shards.keys()) this.resign(partition);
  }

  /** Reads the latest state, which may not be durable. Use it only to decide whether to wait. */
  #isEnding(transactionalId: string): boolean {
    const held = this.#shards.get(this.partitionFor(transactionalId));
    const transaction = held?.shard.state.transaction(transactionalId);
    return transaction !== undefined && isPrepared(transaction.status);
  }

  #sendMarkers(partition: number, held: Held, { transaction }: MarkersNeeded): void {
    this.#options.markers.send({
      owner: held,
      transaction,
      coordinatorEpoch: held.epoch,
      written: () => this.#complete(partition, held, transaction),
    });
  }

  #complete(partition: number, held: Held, transaction: Transaction): void {
    if (this.#shards.get(partition) !== held) return;
    held.shard
      .request<void>((state, context) => completeTransaction(state, context, transaction))
      .catch((error: unknown) => {
        if (this.#shards.get(partition) !== held) return;
        this.#options.onError(error);
        const { clock, settings } = this.#options;
        clock.setTimer(settings.retryDelayMs, () => this.#complete(partition, held, transaction));
      });
    // The completion has been decided, so the waiters' records will follow it in the log.
    this.#ends.ended(transaction.transactionalId);
  }
}
