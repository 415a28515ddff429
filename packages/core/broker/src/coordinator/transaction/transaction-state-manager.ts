// The state machine of one `__transaction_state` partition, run by CoordinatorRuntime. It holds the
// transactional IDs that hash to the partition. The functions in this file read that state and return a
// decision: the records to append, the in-memory changes, the responses and the side effects.
//
// A transaction ends on EndTxn from its producer, or when the coordinator fences the producer.
//
// With transaction version 2 (KIP-890), every commit or abort bumps the epoch, which distinguishes a retry
// from a new request. A retry carries the previous epoch, or the last epoch of the previous producer ID. The
// table shows the response for each state (rows). The columns are the requested outcome and whether the
// request is a retry or has the current epoch:
//
//                     abort                  commit
//                     retry     current      retry     current
//   Empty             FENCED    abort        FENCED    INVALID
//   CompleteAbort     NONE      abort        INVALID   INVALID
//   CompleteCommit    INVALID   abort        NONE      INVALID
//
// FENCED is PRODUCER_FENCED and INVALID is INVALID_TXN_STATE. NONE means that the request was already
// executed. A cell with "abort" means that the coordinator aborts an empty transaction.
//
// In the PrepareAbort and PrepareCommit states, the response is CONCURRENT_TRANSACTIONS for any epoch. A
// request can arrive in these states because EndTxn responds before the markers are written.
//
// With transaction versions 0 and 1, a retry is detected from the state alone, and an empty transaction
// cannot be ended.
//
// Invariants:
// - Only `apply` changes persisted state. Only `applyChange` changes in-memory state (deadlines and the last
//   producer epoch).
// - PrepareCommit and PrepareAbort are followed only by the matching Complete state.
// - A shard emits exactly one `MarkersNeeded` effect for each prepared transaction. It does so when the
//   Prepare record becomes durable, or after loading that record.
import { PriorityQueue } from '@moldau/primitives';
import type { ErrorName } from '@moldau/protocol';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import {
  type CoordinatorState,
  type Decision,
  type DecisionContext,
  respondWith,
} from '../runtime/coordinator-runtime.ts';
import { type UndoLog, UndoMap } from '../runtime/undo-log.ts';
import type { TransactionCoordinatorConfig } from './transaction-coordinator-config.ts';
import {
  EPOCH_BUMP_VERSION,
  fenceAndAbort,
  isComplete,
  isEpochExhausted,
  isPrepared,
  LAST_USABLE_EPOCH,
  NO_PRODUCER_ID,
  NO_TIMEOUT,
  prepareEnd,
  transactionBytes,
  type TransactionMetadata,
} from './transaction-metadata.ts';
import { readTransactionRecord, transactionRecord, transactionTombstone } from './transaction-records.ts';

/**
 * Maximum number of transactional IDs that one decision evicts. It limits how long the event loop is blocked.
 */
const MAX_EVICTIONS_PER_DECISION = 500;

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

/** The side effect that makes the coordinator send the markers of a prepared transaction. */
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
  /** See `ProducerIdSource.isRetired`. */
  isRetired?(producerId: number): boolean;
}

export class TransactionStateManager implements CoordinatorState<TransactionChange> {
  readonly environment: TransactionEnvironment;
  readonly #transactions: UndoMap<string, TransactionMetadata>;
  /** The monotonic deadline of each open transaction. */
  #deadlines = new PriorityQueue<string>();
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
   * Whether there is enough memory for the transaction to grow to `next`. If total memory usage would exceed
   * `maxStoredBytes` times PARTITION_HEADROOM_FACTOR, the transaction may grow only up to the average size of
   * this shard's transactions.
   */
  hasMemoryFor(next: TransactionMetadata): boolean {
    const bytes = transactionBytes(next);
    const extraBytes = bytes - transactionBytes(this.#transactions.get(next.transactionalId));
    return (
      this.#totalStoredBytes() + extraBytes <=
        this.environment.config.maxStoredBytes * PARTITION_HEADROOM_FACTOR ||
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
    this.#deadlines = new PriorityQueue();
    for (const { transactionalId, deadlineMs } of this.#transactions.values())
      if (deadlineMs !== undefined) this.#deadlines.set(transactionalId, deadlineMs);
  }

  nextDeadline(): number | undefined {
    const earliestDeadlineMs = this.#deadlines.peek()?.priority ?? Infinity;
    const next = Math.min(Math.max(earliestDeadlineMs, this.#nextTimeoutCheckMs), this.#nextIdCheckMs);
    return next === Infinity ? undefined : next;
  }

  expire(context: DecisionContext): TransactionDecision {
    return context.monotonicMs >= this.#nextIdCheckMs
      ? expireIds(this, context)
      : abortTimedOut(this, context);
  }
}

/**
 * Existing transactions can add partitions until total memory usage reaches this multiple of
 * `maxStoredBytes`.
 */
const PARTITION_HEADROOM_FACTOR = 5 / 4;

/**
 * Expires transactional IDs that have been unused for `transactional.id.expiration.ms`.
 *
 * Under memory pressure, IDs are evicted earlier: first those that never had a transaction, then those that
 * have been idle for longer than average. An ID with an open transaction is never removed. A producer whose
 * ID was removed gets INVALID_PRODUCER_ID_MAPPING and must reinitialize. Its committed data is not affected.
 */
function expireIds(state: TransactionStateManager, context: DecisionContext): TransactionDecision {
  const { idExpirationMs, removeExpiredIntervalMs } = state.environment.config;
  const oldestMs = context.nowMs - (context.expiryLagMs ?? 0) - idExpirationMs;
  const expired = [...state.transactions()].filter(
    (transaction) => isIdle(transaction) && transaction.lastUpdateMs <= oldestMs,
  );
  return {
    records: expired.map(({ transactionalId }) => transactionTombstone(transactionalId)),
    splittable: true,
    changes: [{ kind: 'ids-checked', nextCheckMs: context.monotonicMs + removeExpiredIntervalMs }],
    replies: [],
  };
}

/**
 * Evicts idle transactional IDs to bring the shard's memory usage down to `targetBytes`. One call evicts at
 * most MAX_EVICTIONS_PER_DECISION IDs, so it might not reach the target. Responds with the number of evicted
 * IDs.
 */
export function evictIdleIds(
  state: TransactionStateManager,
  context: DecisionContext,
  targetBytes: number,
): TransactionDecision {
  let [unused, idle, sumMs] = [0, 0, 0];
  for (const transaction of state.transactions()) {
    if (!isIdle(transaction)) continue;
    idle += 1;
    sumMs += context.nowMs - transaction.lastUpdateMs;
    if (isUnused(transaction)) unused += 1;
  }
  const isEvictable = (transaction: TransactionMetadata): boolean =>
    unused > 0
      ? isUnused(transaction)
      : isIdle(transaction) && context.nowMs - transaction.lastUpdateMs >= sumMs / idle;
  const records: CoordinatorRecord[] = [];
  let bytes = state.storedBytes;
  for (const transaction of state.transactions()) {
    if (bytes <= targetBytes || records.length === MAX_EVICTIONS_PER_DECISION) break;
    if (!isEvictable(transaction)) continue;
    records.push(transactionTombstone(transaction.transactionalId));
    bytes -= transactionBytes(transaction);
  }
  const replies = [{ to: context.reply, response: records.length }];
  return { records, splittable: true, changes: [], replies };
}

const isIdle = ({ status }: TransactionMetadata): boolean => status === 'Empty' || isComplete(status);

/** Whether the ID was initialized once and never began a transaction. */
const isUnused = ({ status, producerEpoch }: TransactionMetadata): boolean =>
  status === 'Empty' && producerEpoch === 0;

/** A producer ID and epoch, or an error. */
export interface ProducerResult {
  readonly error: ErrorName;
  readonly producerId: number;
  readonly producerEpoch: number;
}

/**
 * An internal response that means that no producer ID is available. The caller reserves more IDs and retries.
 */
export const NEEDS_PRODUCER_ID: unique symbol = Symbol('needs producer ID');

export const resultWithoutProducer = (error: ErrorName): ProducerResult => ({
  error,
  producerId: -1,
  producerEpoch: -1,
});

/**
 * Creates a decision that stores `next`. If `next` is prepared, its markers are sent once the record is
 * durable.
 * @param responses the response to the current request. Omit it if no request triggered the decision.
 */
export function storeTransaction(
  state: TransactionStateManager,
  context: DecisionContext,
  next: TransactionMetadata,
  ...responses: readonly unknown[]
): TransactionDecision {
  const { transactionalId, lastProducerEpoch } = next;
  const begins = next.status === 'Ongoing' && state.transaction(transactionalId)?.status !== 'Ongoing';
  const deadlineMs =
    begins && next.timeoutMs !== NO_TIMEOUT ? context.monotonicMs + next.timeoutMs : next.deadlineMs;
  return {
    records: [transactionRecord(next, state.environment.transactionVersion())],
    changes: [{ kind: 'transient', transactionalId, lastProducerEpoch, deadlineMs }],
    replies: responses.map((response) => ({ to: context.reply, response })),
    effects: isPrepared(next.status) ? [{ kind: 'markers', transaction: next } satisfies MarkersNeeded] : [],
  };
}

export interface TransactionToEnd {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly committed: boolean;
  /** The client's transaction version, 0 or 2, derived from the API version of the request. */
  readonly clientTransactionVersion: number;
}

/**
 * Handles EndTxn. Responds with a ProducerResult, or with NEEDS_PRODUCER_ID. From transaction version 2 on,
 * the result has the producer ID and epoch to use next.
 */
export function endTransaction(
  state: TransactionStateManager,
  context: DecisionContext,
  request: TransactionToEnd,
): TransactionDecision {
  const transaction = state.transaction(request.transactionalId);
  if (transaction === undefined)
    return respondWith(context, resultWithoutProducer('INVALID_PRODUCER_ID_MAPPING'));
  return request.clientTransactionVersion >= EPOCH_BUMP_VERSION
    ? endWithEpochBump(state, context, transaction, request)
    : endWithoutEpochBump(state, context, transaction, request);
}

function endWithoutEpochBump(
  state: TransactionStateManager,
  context: DecisionContext,
  transaction: TransactionMetadata,
  { producerId, producerEpoch, committed }: TransactionToEnd,
): TransactionDecision {
  const respondWithCode = (error: ErrorName) => respondWith(context, resultWithoutProducer(error));
  if (transaction.producerId !== producerId) return respondWithCode('INVALID_PRODUCER_ID_MAPPING');
  if (transaction.producerEpoch !== producerEpoch) return respondWithCode('PRODUCER_FENCED');
  if (transaction.status === 'Ongoing') {
    const status = committed ? 'PrepareCommit' : 'PrepareAbort';
    const next = prepareEnd(transaction, status, 0, NO_PRODUCER_ID, context.nowMs);
    return storeTransaction(state, context, next, resultWithoutProducer('NONE'));
  }
  if (isPrepared(transaction.status)) return respondWithCode('CONCURRENT_TRANSACTIONS');
  return respondWithCode(isSameOutcome(transaction, committed) ? 'NONE' : 'INVALID_TXN_STATE');
}

function endWithEpochBump(
  state: TransactionStateManager,
  context: DecisionContext,
  transaction: TransactionMetadata,
  { producerId, producerEpoch, committed }: TransactionToEnd,
): TransactionDecision {
  const respondWithCode = (error: ErrorName) => respondWith(context, resultWithoutProducer(error));
  const { status } = transaction;
  if (isPrepared(status)) return respondWithCode('CONCURRENT_TRANSACTIONS');
  // Only transaction version 2 bumps the epoch on commit or abort. If the last transaction used an older
  // version, a request with the previous epoch is not a retry. It comes from a fenced producer.
  const wasEpochBumped = transaction.clientTransactionVersion >= EPOCH_BUMP_VERSION;
  const isRetryWithNewId =
    wasEpochBumped &&
    transaction.previousProducerId === producerId &&
    producerEpoch === LAST_USABLE_EPOCH &&
    transaction.producerEpoch === 0;
  const isRetry = isRetryWithNewId || (wasEpochBumped && transaction.producerEpoch === producerEpoch + 1);
  const isCurrentEpoch = transaction.producerEpoch === producerEpoch;
  if (transaction.producerId !== producerId && !isRetryWithNewId)
    return respondWithCode('INVALID_PRODUCER_ID_MAPPING');
  if (!isCurrentEpoch && !(isRetry && isComplete(status))) return respondWithCode('PRODUCER_FENCED');
  if (isComplete(status) && isRetry) {
    if (!isSameOutcome(transaction, committed)) return respondWithCode('INVALID_TXN_STATE');
    const { producerId: id, producerEpoch: epoch } = transaction;
    return respondWith(context, {
      error: 'NONE',
      producerId: id,
      producerEpoch: epoch,
    } satisfies ProducerResult);
  }
  if (status !== 'Ongoing' && committed) return respondWithCode('INVALID_TXN_STATE');
  const next = prepareWithEpochBump(
    state,
    transaction,
    committed ? 'PrepareCommit' : 'PrepareAbort',
    context.nowMs,
  );
  if (next === undefined) return respondWith(context, NEEDS_PRODUCER_ID);
  return storeTransaction(state, context, next, nextProducer(next));
}

/** Returns the producer ID and epoch that the client uses for its next transaction. */
const nextProducer = ({ producerId, producerEpoch, nextProducerId }: TransactionMetadata): ProducerResult =>
  nextProducerId === NO_PRODUCER_ID
    ? { error: 'NONE', producerId, producerEpoch }
    : { error: 'NONE', producerId: nextProducerId, producerEpoch: 0 };

const isSameOutcome = ({ status }: TransactionMetadata, committed: boolean): boolean =>
  status === (committed ? 'CompleteCommit' : 'CompleteAbort');

/**
 * Moves to PrepareCommit or PrepareAbort and bumps the epoch. Returns undefined if the epoch is exhausted and
 * no producer ID is available.
 */
function prepareWithEpochBump(
  state: TransactionStateManager,
  transaction: TransactionMetadata,
  status: 'PrepareCommit' | 'PrepareAbort',
  nowMs: number,
): TransactionMetadata | undefined {
  const nextProducerId = isEpochExhausted(transaction.producerEpoch)
    ? state.environment.takeProducerId()
    : NO_PRODUCER_ID;
  return nextProducerId === undefined
    ? undefined
    : prepareEnd(transaction, status, EPOCH_BUMP_VERSION, nextProducerId, nowMs);
}

/**
 * Aborts an open transaction and bumps the epoch, which fences its producer.
 * @returns undefined if a new producer ID is needed and none is available
 */
export const fenceProducer = (
  state: TransactionStateManager,
  transaction: TransactionMetadata,
  nowMs: number,
): TransactionMetadata | undefined =>
  state.environment.transactionVersion() >= EPOCH_BUMP_VERSION
    ? prepareWithEpochBump(state, transaction, 'PrepareAbort', nowMs)
    : fenceAndAbort(transaction, nowMs);

/**
 * Aborts transactions that have exceeded their timeout and fences their producers, so that read_committed
 * consumers are not blocked forever. Runs every `transaction.abort.timed.out.transaction.cleanup.interval.ms`
 * while any transaction is open.
 */
function abortTimedOut(state: TransactionStateManager, context: DecisionContext): TransactionDecision {
  const { abortTimedOutIntervalMs, retryDelayMs } = state.environment.config;
  const aborts: TransactionDecision[] = [];
  let delayMs = abortTimedOutIntervalMs;
  for (const transaction of state.transactions()) {
    if (transaction.deadlineMs === undefined || transaction.deadlineMs > context.monotonicMs) continue;
    const aborted = fenceProducer(state, transaction, context.nowMs);
    // No new producer ID is available yet, so retry sooner.
    if (aborted === undefined) delayMs = Math.min(delayMs, retryDelayMs);
    else aborts.push(storeTransaction(state, context, aborted));
  }
  return {
    records: [],
    changes: [{ kind: 'timeouts-checked', nextCheckMs: context.monotonicMs + delayMs }],
    replies: [],
    // The aborts are independent. Each one that is stored needs its markers, even if another fails.
    parts: aborts,
  };
}
