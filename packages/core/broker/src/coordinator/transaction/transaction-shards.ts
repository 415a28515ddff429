// Holds one shard (a state machine) for each partition of `__transaction_state` that this broker leads.
// Routes each transactional ID to its shard and drives prepared transactions to completion:
//
//   Prepare record is durable --> MarkerSender --all markers durable--> write the Complete record
//
// If writing the Complete record fails, it is retried after `retryDelayMs` for as long as this broker leads
// the partition.
//
// Invariants:
// - No request waits longer than its timeout for a transaction to complete.
// - The first completion wakes all waiters for the transactional ID. Each waiter must then check the state
//   again.
import type { Clock, Random } from '@moldau/runtime';
import { CoordinatorError } from '../runtime/coordinator-error.ts';
import type { CoordinatorLog } from '../runtime/coordinator-log.ts';
import { coordinatorPartition } from '../runtime/coordinator-partition.ts';
import { CoordinatorRuntime, type DecisionContext } from '../runtime/coordinator-runtime.ts';
import { ShardRegistry } from '../runtime/shard-registry.ts';
import type { MarkerSender } from './marker-sender.ts';
import { completeTransaction } from './transaction-decisions.ts';
import { isPrepared, type TransactionMetadata } from './transaction-metadata.ts';
import {
  evictIdleIds,
  type MarkersNeeded,
  type TransactionChange,
  type TransactionDecision,
  type TransactionEnvironment,
  TransactionStateManager,
} from './transaction-state-manager.ts';

type TransactionShard = CoordinatorRuntime<TransactionChange, TransactionStateManager>;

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
 * Fractions of `maxStoredBytes`. When memory usage exceeds the threshold, idle transactional IDs are evicted
 * until it falls to the target.
 */
const EVICTION_THRESHOLD = 7 / 8;
const EVICTION_TARGET = 3 / 4;

/** Reads the state of one shard and returns a decision: the records to append and the response to send. */
export type DecideFunction = (
  state: TransactionStateManager,
  context: DecisionContext,
) => TransactionDecision;

export class TransactionShards {
  readonly #options: TransactionShardsOptions;
  readonly #shards = new ShardRegistry<TransactionShard>('__transaction_state', (shard) =>
    this.#options.markers.cancel(shard),
  );
  readonly #completions: CompletionWaiters;
  #isEvicting = false;

  constructor(options: TransactionShardsOptions) {
    this.#options = options;
    this.#completions = new CompletionWaiters(options.clock);
  }

  /** Returns the ID's partition of `__transaction_state`. */
  partitionFor(transactionalId: string): number {
    return coordinatorPartition(transactionalId, this.#options.partitions());
  }

  /** Loads the partition for leader epoch `epoch` and resumes its prepared transactions. */
  onElection(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    const { clock, random, config, onError } = this.#options;
    const { maxPendingRequests, retryDelayMs, loadWaitMs } = config;
    return this.#shards.load(partition, epoch, () => {
      const onEffect = (effect: unknown): void =>
        this.#sendMarkers(partition, epoch, shard, effect as MarkersNeeded);
      const shard: TransactionShard = new CoordinatorRuntime(
        { log, clock, random, maxPendingRequests, retryDelayMs, loadWaitMs, onError, onEffect },
        (undo) => new TransactionStateManager(this.#options, undo, () => this.#checkMemoryUsage()),
      );
      return shard;
    });
  }

  /**
   * Unloads a partition that this broker no longer leads. The new leader completes its prepared transactions.
   */
  onResignation(partition: number): void {
    this.#shards.unload(partition);
  }

  /** The estimated memory used by the state of all shards, in bytes. */
  get storedBytes(): number {
    return this.#shards.storedBytes;
  }

  /**
   * Returns the total memory usage, and starts eviction if it is above the threshold. Shards call this before
   * their state grows.
   */
  #checkMemoryUsage(): number {
    const bytes = this.#shards.storedBytes;
    if (bytes > this.#options.config.maxStoredBytes * EVICTION_THRESHOLD && !this.#isEvicting)
      void this.#evict();
    return bytes;
  }

  /**
   * Evicts idle transactional IDs, in batches. The eviction target is divided equally among the shards, and
   * only shards above their portion lose IDs.
   */
  async #evict(): Promise<void> {
    this.#isEvicting = true;
    const { clock, config, onError } = this.#options;
    // Defer, because the caller is still evaluating a request and the state must not change meanwhile.
    await new Promise<void>((resolve) => clock.defer(resolve));
    const targetBytes = (config.maxStoredBytes * EVICTION_TARGET) / this.#shards.size;
    try {
      for (const shard of this.#shards) {
        while (shard.status === 'active' && shard.state.storedBytes > targetBytes) {
          const evicted = await shard.request<number>((state, context) =>
            evictIdleIds(state, context, targetBytes),
          );
          if (evicted === 0) break;
        }
      }
    } catch (error) {
      if (!(error instanceof CoordinatorError)) onError(error);
    }
    clock.setTimer(config.retryDelayMs, () => {
      this.#isEvicting = false;
    });
  }

  /**
   * Runs a decision on the ID's shard. Rejects with a CoordinatorError if the shard cannot complete it.
   *
   * The response is confirmed, because a former coordinator would take the EndTxn of a later transaction for
   * a retry, and would acknowledge it without a write.
   * @param isRetriable see `CoordinatorRuntime.confirmedRequest`
   */
  decide<Response>(
    transactionalId: string,
    decide: DecideFunction,
    isRetriable?: (response: Response) => boolean,
  ): Promise<Response> {
    const partition = this.partitionFor(transactionalId);
    return this.#shards.route(partition, (shard) => shard.confirmedRequest<Response>(decide, isRetriable));
  }

  /** Like `decide`, but for a description. The response is not confirmed, so it can be outdated. */
  describe<Response>(transactionalId: string, decide: DecideFunction): Promise<Response> {
    return this.#shards.route(this.partitionFor(transactionalId), (shard) => shard.request<Response>(decide));
  }

  /**
   * Runs `decide` on the ID's shard. If `isTooEarly` returns true for the response, waits up to `waitMs` for
   * the previous transaction to complete and runs `decide` again.
   */
  async decideAfterCompletion<Response>(
    transactionalId: string,
    waitMs: number,
    isTooEarly: (response: Response) => boolean,
    decide: DecideFunction,
  ): Promise<Response> {
    const { clock } = this.#options;
    const untilMs = clock.monotonic() + waitMs;
    for (;;) {
      const response = await this.decide<Response>(transactionalId, decide, isTooEarly);
      if (!isTooEarly(response)) return response;
      const remainingMs = untilMs - clock.monotonic();
      if (remainingMs <= 0) return response;
      // Wait only if the transaction is still prepared. It may have completed while the runtime was holding
      // the response until earlier records became durable.
      if (
        this.#isCompleting(transactionalId) &&
        !(await this.#completions.waitForCompletion(transactionalId, remainingMs))
      )
        return response;
    }
  }

  /**
   * Runs the same decision on every shard. Rejects with a CoordinatorError if any shard cannot complete it.
   */
  decideInAll<Response>(decide: DecideFunction): Promise<Response[]> {
    return Promise.all([...this.#shards].map((shard) => shard.request<Response>(decide)));
  }

  /** Lists the latest state of each loaded transactional ID. That state might not be durable yet. */
  *all(): Generator<TransactionMetadata> {
    for (const state of this.loadedStates()) yield* state.transactions();
  }

  *loadedStates(): Generator<TransactionStateManager> {
    for (const shard of this.#shards) if (shard.status === 'active') yield shard.state;
  }

  close(): void {
    this.#shards.close();
  }

  /**
   * Whether the ID's transaction is prepared but not yet complete. This reads state that is possibly not
   * durable, so use the result only to decide whether to wait.
   */
  #isCompleting(transactionalId: string): boolean {
    const shard = this.#shards.get(this.partitionFor(transactionalId));
    const transaction = shard?.state.transaction(transactionalId);
    return transaction !== undefined && isPrepared(transaction.status);
  }

  #sendMarkers(
    partition: number,
    epoch: number,
    shard: TransactionShard,
    { transaction }: MarkersNeeded,
  ): void {
    this.#options.markers.send({
      owner: shard,
      transaction,
      coordinatorEpoch: epoch,
      onWritten: () => this.#complete(partition, shard, transaction),
    });
  }

  #complete(partition: number, shard: TransactionShard, transaction: TransactionMetadata): void {
    if (this.#shards.get(partition) !== shard) return;
    shard
      .request<void>((state, context) => completeTransaction(state, context, transaction))
      .catch((error: unknown) => {
        if (this.#shards.get(partition) !== shard) return;
        this.#options.onError(error);
        const { clock, config } = this.#options;
        clock.setTimer(config.retryDelayMs, () => this.#complete(partition, shard, transaction));
      });
    // `request` appends the Complete record synchronously, so the records of the waiting requests follow it
    // in the log. If the append failed, those requests find the transaction still prepared.
    this.#completions.notifyCompleted(transaction.transactionalId);
  }
}

/**
 * Lets a request wait for the previous transaction of its transactional ID to complete.
 *
 * If a producer starts a transaction right after a commit, its request arrives a few milliseconds before the
 * markers are durable. Responding with CONCURRENT_TRANSACTIONS would make the producer back off for 20 to 100
 * ms. Instead, the coordinator holds the request and evaluates it again after the transaction completes.
 */
export class CompletionWaiters {
  readonly #clock: Clock;
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Resolves with true if a transaction with this transactional ID completes within `waitMs`, and otherwise
   * with false.
   */
  waitForCompletion(transactionalId: string, waitMs: number): Promise<boolean> {
    if (waitMs <= 0) return Promise.resolve(false);
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(transactionalId) ?? new Set();
      this.#waiting.set(transactionalId, waiting);
      const onCompleted = (): void => {
        timer.cancel();
        resolve(true);
      };
      const timer = this.#clock.setTimer(waitMs, () => {
        waiting.delete(onCompleted);
        if (waiting.size === 0) this.#removeIfCurrent(transactionalId, waiting);
        resolve(false);
      });
      waiting.add(onCompleted);
    });
  }

  /** Wakes the requests that are waiting for the ID's transaction to complete. */
  notifyCompleted(transactionalId: string): void {
    const waiting = this.#waiting.get(transactionalId);
    if (waiting === undefined) return;
    this.#waiting.delete(transactionalId);
    for (const wake of waiting) wake();
  }

  #removeIfCurrent(transactionalId: string, waiting: Set<() => void>): void {
    if (this.#waiting.get(transactionalId) === waiting) this.#waiting.delete(transactionalId);
  }
}
