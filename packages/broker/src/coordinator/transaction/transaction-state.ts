// The state machine of one `__transaction_state` partition, run by CoordinatorRuntime. It holds the
// transactional IDs that hash to the partition.
//
// Invariants:
// - Only `apply` changes persisted state. Only `applyChange` changes in-memory state (deadlines and the last
//   producer epoch).
// - PrepareCommit and PrepareAbort are followed only by the matching Complete state.
// - Once a Prepare record is durable, its markers are requested exactly once, by an effect of that decision
//   or of loading.
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { CoordinatorState, Decision, DecisionContext } from '../coordinator-shard.ts';
import { DeadlineQueue } from '../deadline-queue.ts';
import { UndoMap } from '../undo-log.ts';
import type { UndoLog } from '../undo-log.ts';
import { expireIds } from './id-expiration.ts';
import { abortTimedOut } from './timed-out-transactions.ts';
import { NO_TIMEOUT, type TransactionMetadata } from './transaction.ts';
import { transactionBytes } from './transaction-memory.ts';
import { readTransactionRecord } from './transaction-records.ts';
import type { TransactionCoordinatorConfig } from './transaction-settings.ts';
import { isPrepared } from './transaction-status.ts';

/** An in-memory state change that has no record. */
export type TransactionChange =
  /** The transaction's fields that are not persisted. */
  | {
      readonly kind: 'transient';
      readonly transactionalId: string;
      readonly lastProducerEpoch: number;
      readonly deadlineMs: number | undefined;
    }
  | { readonly kind: 'timeouts-checked'; readonly nextCheckMs: number }
  | { readonly kind: 'ids-checked'; readonly nextCheckMs: number };

/** The effect that requests the markers of a prepared transaction. */
export interface MarkersNeeded {
  readonly kind: 'markers';
  readonly transaction: TransactionMetadata;
}

export type TransactionDecision = Decision<TransactionChange>;

/** The broker state that decisions read. */
export interface TransactionEnvironment {
  readonly config: TransactionCoordinatorConfig;
  /** The finalized level of the feature `transaction.version`. */
  transactionVersion(): number;
  /** Returns an unused producer ID, or undefined while more are being reserved. */
  takeProducerId(): number | undefined;
}

export class TransactionStateManager implements CoordinatorState<TransactionChange> {
  readonly environment: TransactionEnvironment;
  readonly #transactions: UndoMap<string, TransactionMetadata>;
  /** The monotonic deadline of each open transaction. */
  #deadlines = new DeadlineQueue<string>();
  #nextTimeoutCheckMs = -Infinity;
  #nextIdCheckMs = Infinity;
  #storedBytes = 0;
  readonly #totalStoredBytes: () => number;

  /** @param totalStoredBytes sums `storedBytes` over all shards. Defaults to this shard's value. */
  constructor(environment: TransactionEnvironment, undo: UndoLog, totalStoredBytes?: () => number) {
    this.environment = environment;
    this.#totalStoredBytes = totalStoredBytes ?? (() => this.storedBytes);
    this.#transactions = new UndoMap(undo, (before, after) => {
      this.#storedBytes += transactionBytes(after) - transactionBytes(before);
    });
  }

  /** Estimated memory used by the transactional IDs. */
  get storedBytes(): number {
    return this.#storedBytes;
  }

  /** True if no more transactional IDs can be created. */
  get isFull(): boolean {
    const { maxIdsPerPartition, maxStoredBytes } = this.environment.config;
    return this.size >= maxIdsPerPartition || this.#totalStoredBytes() >= maxStoredBytes;
  }

  /**
   * Whether the transaction may grow to `next`. Once the headroom above `maxStoredBytes` is used up, only
   * transactions of at most average size may grow.
   */
  hasMemoryFor(next: TransactionMetadata): boolean {
    const bytes = transactionBytes(next);
    const extraBytes = bytes - transactionBytes(this.#transactions.get(next.transactionalId));
    return (
      this.#totalStoredBytes() + extraBytes <= this.environment.config.maxStoredBytes * PARTITION_HEADROOM_FACTOR ||
      bytes * this.size <= this.#storedBytes
    );
  }

  get size(): number {
    return this.#transactions.size;
  }

  transaction(transactionalId: string): TransactionMetadata | undefined {
    return this.#transactions.get(transactionalId);
  }

  transactions(): Iterable<TransactionMetadata> {
    return this.#transactions.values();
  }

  apply(record: CoordinatorRecord): void {
    const read = readTransactionRecord(record);
    if (read.kind !== 'transaction') return;
    if (read.transaction === undefined) this.#transactions.delete(read.transactionalId);
    else {
      // The ID may be long, so reuse the string that is already the map key.
      const transactionalId =
        this.#transactions.get(read.transactionalId)?.transactionalId ?? read.transactionalId;
      this.#transactions.set(transactionalId, { ...read.transaction, transactionalId });
    }
    this.#deadlines.delete(read.transactionalId);
  }

  applyChange(change: TransactionChange): void {
    switch (change.kind) {
      case 'transient': {
        const { lastProducerEpoch, deadlineMs } = change;
        const transaction = this.#transactions.get(change.transactionalId);
        if (transaction === undefined) return;
        const { transactionalId } = transaction;
        this.#transactions.set(transactionalId, { ...transaction, lastProducerEpoch, deadlineMs });
        if (deadlineMs === undefined) this.#deadlines.delete(transactionalId);
        else this.#deadlines.set(transactionalId, deadlineMs);
        return;
      }
      case 'timeouts-checked':
        this.#nextTimeoutCheckMs = change.nextCheckMs;
        return;
      case 'ids-checked':
        this.#nextIdCheckMs = change.nextCheckMs;
    }
  }

  onLoaded({ nowMs, monotonicMs }: DecisionContext): TransactionDecision {
    const changes: TransactionChange[] = [
      { kind: 'ids-checked', nextCheckMs: monotonicMs + this.environment.config.removeExpiredIntervalMs },
      {
        kind: 'timeouts-checked',
        nextCheckMs: monotonicMs + this.environment.config.abortTimedOutIntervalMs,
      },
    ];
    const effects: MarkersNeeded[] = [];
    for (const transaction of this.#transactions.values()) {
      if (isPrepared(transaction.status)) effects.push({ kind: 'markers', transaction });
      if (transaction.status !== 'Ongoing' || transaction.timeoutMs === NO_TIMEOUT) continue;
      // Cap the remaining time at the timeout, in case the clock was set back.
      const remainingMs = transaction.startMs + transaction.timeoutMs - nowMs;
      const { transactionalId, lastProducerEpoch } = transaction;
      changes.push({
        kind: 'transient',
        transactionalId,
        lastProducerEpoch,
        deadlineMs: monotonicMs + Math.min(Math.max(0, remainingMs), transaction.timeoutMs),
      });
    }
    return { records: [], changes, replies: [], effects };
  }

  onRollback(): void {
    this.#deadlines = new DeadlineQueue();
    for (const { transactionalId, deadlineMs } of this.#transactions.values())
      if (deadlineMs !== undefined) this.#deadlines.set(transactionalId, deadlineMs);
  }

  nextDeadline(): number | undefined {
    const timeoutMs = this.#deadlines.earliest()?.atMs ?? Infinity;
    const next = Math.min(Math.max(timeoutMs, this.#nextTimeoutCheckMs), this.#nextIdCheckMs);
    return next === Infinity ? undefined : next;
  }

  expire(context: DecisionContext): TransactionDecision {
    return context.monotonicMs >= this.#nextIdCheckMs
      ? expireIds(this, context)
      : abortTimedOut(this, context);
  }
}

/** Existing transactions may add partitions up to this multiple of `maxStoredBytes`. */
const PARTITION_HEADROOM_FACTOR = 5 / 4;
