// Runs one coordinator shard: a replicated state machine stored in one partition of an internal topic. Unlike
// Kafka's CoordinatorRuntime, there is one instance per partition.
//
// A request handler (`decide`) does not modify the state. It returns a decision, which lists the records to
// append, the in-memory changes to apply and the replies to send. The runtime then executes the decision.
//   request --decide--> Decision { records, changes, replies }     synchronous, pure, on the latest state
//                          |
//                          +-> log.append(records)                  in memory, not yet durable
//                          +-> state.apply(record) ...              the same code that loading uses
//                          +-> state.applyChange(change) ...        soft state: waiting members, timers
//                          +-> replies are held until all earlier appends are durable
//   loading --load resolved--> active --close--> unloaded
//      +------load rejected--> failed              (requests wait a limited time for loading to finish)
//
// Invariants:
// - No response is sent before the state it depends on is durable. This includes errors and reads.
// - If the log discards an append, that append and every later change are rolled back. The request that
//   caused the append fails with UNAVAILABLE, and so do the pending requests that arrived after it. Earlier
//   requests stay pending. Clients never observe the rolled-back changes.
// - A coordinator can have been replaced without noticing. Its appends are fenced, but a response from its
//   memory alone can be outdated, unless it comes from `confirmedRequest`.
// - Only decisions change the state. A timeout also produces a decision, through `expire`.
import assert from 'node:assert/strict';
import type { Clock, Random, Timer } from '@moldau/runtime';
import type { TransactionMarker } from '../../partition/transaction-marker.ts';
import { CoordinatorError } from './coordinator-error.ts';
import {
  batchSizeBound,
  type CoordinatorLog,
  type CoordinatorRecord,
  recordSizeBound,
  type TransactionalProducer,
} from './coordinator-log.ts';
import { EarliestTimer } from './earliest-timer.ts';
import { UndoLog } from './undo-log.ts';

/** Identifies a pending request. IDs increase within a shard. The state may store an ID and reply later. */
export type ReplyId = number;

export interface Reply {
  readonly to: ReplyId;
  readonly response: unknown;
}

/** The inputs of a decision other than the state. */
export interface DecisionContext {
  /** Wall-clock time in milliseconds since the Unix epoch, for stored timestamps. */
  readonly nowMs: number;
  /**
   * The time to subtract from `nowMs` when deciding what has expired (see `Clock.expiryLagMs`). Default 0.
   */
  readonly expiryLagMs?: number | undefined;
  /** Monotonic time in milliseconds, for deadlines. */
  readonly monotonicMs: number;
  readonly random: Random;
  /**
   * The ID of the request being handled, for use as `Reply.to`. If a timeout or a leader change triggered the
   * decision, the ID belongs to no request.
   */
  readonly reply: ReplyId;
}

/**
 * The outcome of a request or timeout: the records to append, the in-memory changes to apply and the
 * responses to send.
 */
export interface Decision<Change> {
  readonly records: readonly CoordinatorRecord[];
  /** In-memory state changes that are not written to the log. Applied after the records. */
  readonly changes: readonly Change[];
  /**
   * Responses to the current request and to earlier pending requests. A request that gets no reply stays
   * pending.
   */
  readonly replies: readonly Reply[];
  /**
   * Side effects, such as sending markers. Passed to `onEffect` once this decision's records and all earlier
   * appends are durable.
   */
  readonly effects?: readonly unknown[];
  /** Set if the records are part of this producer's open transaction. */
  readonly producer?: TransactionalProducer;
  /** A transaction marker to append instead of `records`. */
  readonly marker?: TransactionMarker;
  /**
   * True if the records are independent and may be split across batches. Otherwise they are written
   * atomically. A splittable decision must not set `effects`. It can have side effects only in its `parts`.
   */
  readonly splittable?: boolean;
  /**
   * Independent decisions that are executed before this one. A part's side effects run even if a later part
   * fails.
   */
  readonly parts?: readonly Decision<Change>[];
}

/**
 * A coordinator's state machine. All state that requests can observe must be held in UndoMaps that use the
 * runtime's UndoLog, so that it can be rolled back.
 */
export interface CoordinatorState<Change> {
  /** Applies a record, during loading or after an append. Must accept any record that was ever written. */
  apply(record: CoordinatorRecord, offset: number, producer: TransactionalProducer | undefined): void;
  /**
   * Commits or aborts the producer's pending records. Required only if the state has transactional records.
   */
  applyMarker?(producerId: number, committed: boolean): void;
  applyChange(change: Change): void;
  /** Called when the whole log has been applied and the shard becomes active. */
  onLoaded(context: DecisionContext): Decision<Change>;
  /** Called after a rollback. The state must recompute derived data, such as deadlines. */
  onRollback(monotonicMs: number): void;
  /** Returns the earliest monotonic time at which `expire` has work to do. */
  nextDeadline(): number | undefined;
  /** Handles the earliest deadline that is due. */
  expire(context: DecisionContext): Decision<Change>;
  /**
   * Called when an internal decision, such as the one from `expire`, fails for a reason other than a log
   * failure. Postpones the earliest deadline, so that it does not block the later deadlines. Returns false if
   * the deadline cannot be postponed.
   */
  postponeDeadline?(context: DecisionContext): boolean;
}

export interface CoordinatorRuntimeOptions {
  readonly log: CoordinatorLog;
  readonly clock: Clock;
  readonly random: Random;
  /** Maximum number of pending requests, including those that wait for other group members. */
  readonly maxPendingRequests: number;
  /** How long to wait before calling `expire` again after a write has failed. */
  readonly retryDelayMs: number;
  /** How long requests wait for loading to finish before they fail with LOADING. Default 0. */
  readonly loadWaitMs?: number;
  /**
   * Called for failures that belong to no request, for example when the records from `expire` cannot be
   * written.
   */
  readonly onError: (error: unknown) => void;
  /** Runs a side effect once its decision is durable. Must not throw. May submit new requests. */
  readonly onEffect?: (effect: unknown) => void;
}

export type ShardStatus = 'loading' | 'active' | 'failed' | 'unloaded';

const STATUS_ERRORS: Record<
  Exclude<ShardStatus, 'active'>,
  ConstructorParameters<typeof CoordinatorError>
> = {
  loading: ['LOADING', 'the coordinator is loading its state'],
  failed: ['NOT_COORDINATOR', 'the coordinator failed to load its state'],
  unloaded: ['NOT_COORDINATOR', 'this broker is no longer the coordinator for the partition'],
};

interface Waiter {
  readonly resolve: (response: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** A batch that has been appended but is not yet durable. */
interface PendingAppend {
  /** The UndoLog's position before the batch was applied. */
  readonly position: number;
  /**
   * The ID of the first request that can depend on the batch. If the batch is discarded, all pending requests
   * with this ID or a higher one fail.
   */
  readonly firstDependent: ReplyId;
  /** The replies to send once the batch is durable. */
  readonly replies: Reply[];
  readonly effects: unknown[];
}

export class CoordinatorRuntime<Change, State extends CoordinatorState<Change>> {
  readonly #options: CoordinatorRuntimeOptions;
  readonly #undo = new UndoLog();
  readonly #state: State;
  readonly #waiting = new Map<ReplyId, Waiter>();
  /** The appends that are not yet durable, oldest first. */
  #pendingAppends: PendingAppend[] = [];
  #lastReplyId: ReplyId = 0;
  #status: ShardStatus = 'loading';
  readonly #timer: EarliestTimer;
  #retryNotBeforeMs = -Infinity;
  readonly #deferred: DeferredRequests;

  constructor(options: CoordinatorRuntimeOptions, createState: (undo: UndoLog) => State) {
    this.#options = options;
    this.#deferred = new DeferredRequests(options.maxPendingRequests);
    this.#timer = new EarliestTimer(options.clock, () => this.#expire());
    this.#state = createState(this.#undo);
  }

  get status(): ShardStatus {
    return this.#status;
  }

  get pendingRequests(): number {
    return this.#waiting.size;
  }

  /**
   * The latest state, which can include changes that are not yet durable. Do not build a response from it.
   */
  get state(): State {
    return this.#state;
  }

  /** @throws CoordinatorError if the shard cannot accept requests now */
  assertActive(): void {
    const admissionError = this.#admissionError();
    if (admissionError !== undefined) throw admissionError;
  }

  /**
   * Loads the state from the log. Meanwhile, requests wait for up to `loadWaitMs` and then fail with LOADING.
   * If loading fails, the status becomes `failed`.
   */
  async load(): Promise<void> {
    assert(this.#status === 'loading', 'a shard can be loaded only once');
    const { clock, loadWaitMs = 0 } = this.#options;
    this.#deferred.begin(clock, loadWaitMs);
    try {
      await this.#replayLog();
    } finally {
      this.#deferred.end();
    }
  }

  async #replayLog(): Promise<void> {
    let applied = 0;
    try {
      await this.#options.log.load({
        record: (record, offset, _timestampMs, producer) => {
          if (this.#status !== 'loading') return;
          this.#state.apply(record, offset, producer);
          if (++applied % 1024 === 0) this.#undo.truncateBefore(this.#undo.position);
        },
        marker: (producerId, committed) => {
          if (this.#status === 'loading') this.#state.applyMarker?.(producerId, committed);
        },
      });
    } catch (error) {
      if (this.#status === 'loading') this.#status = 'failed';
      throw error;
    }
    if (this.#status !== 'loading') return;
    this.#undo.truncateBefore(this.#undo.position);
    this.#status = 'active';
    this.#runInternalDecision((context) => this.#state.onLoaded(context));
    this.#scheduleTimer();
  }

  /**
   * Runs `decide` on the latest state.
   * @returns the response, once the state it depends on is durable
   * @throws CoordinatorError (as a rejection). A failed request has no effect, with one exception: a decision
   *   that has `parts` or is `splittable` might have been partially written.
   */
  request<Response>(decide: (state: State, context: DecisionContext) => Decision<Change>): Promise<Response> {
    const deferred = this.#deferred.hold(() => this.request<Response>(decide));
    if (deferred !== undefined) return deferred;
    const admissionError = this.#admissionError();
    if (admissionError !== undefined) return Promise.reject(admissionError);
    const id = ++this.#lastReplyId;
    return new Promise<Response>((resolve, reject) => {
      this.#waiting.set(id, { resolve: resolve as (response: unknown) => void, reject });
      try {
        this.#execute(decide(this.#state, this.#context(id)), id);
      } catch (error) {
        this.#waiting.delete(id);
        reject(error);
      }
      this.#scheduleTimer();
    });
  }

  /**
   * Like `request`, but if the decision appends nothing, confirms the leadership before it responds. Use it
   * unless an outdated response is harmless, as for a heartbeat or a description.
   * @param isRetriable returns true for a response after which the caller retries. It needs no confirmation.
   * @throws CoordinatorError `NOT_COORDINATOR` (as a rejection) if the leadership cannot be confirmed
   */
  async confirmedRequest<Response>(
    decide: (state: State, context: DecisionContext) => Decision<Change>,
    isRetriable?: (response: Response) => boolean,
  ): Promise<Response> {
    let hasAppended = false;
    const response = await this.request<Response>((state, context) => {
      const decision = decide(state, context);
      hasAppended = decision.records.length > 0;
      return decision;
    });
    if (hasAppended || isRetriable?.(response) === true) return response;
    try {
      await this.#options.log.confirmLeadership?.();
    } catch (cause) {
      throw new CoordinatorError('NOT_COORDINATOR', 'another broker may be the coordinator now', { cause });
    }
    return response;
  }

  /** Unloads the shard after a leader change or at shutdown. Pending requests fail with NOT_COORDINATOR. */
  close(): void {
    if (this.#status === 'unloaded') return;
    this.#status = 'unloaded';
    this.#timer.cancel();
    this.#deferred.end();
    this.#pendingAppends = [];
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const waiter of waiting) waiter.reject(new CoordinatorError(...STATUS_ERRORS.unloaded));
  }

  /** Returns the error for new requests, or undefined if they can be accepted. */
  #admissionError(): CoordinatorError | undefined {
    if (this.#status !== 'active') return new CoordinatorError(...STATUS_ERRORS[this.#status]);
    const { size } = this.#waiting;
    if (size < this.#options.maxPendingRequests) return undefined;
    return new CoordinatorError('UNAVAILABLE', `the coordinator already has ${size} pending requests`);
  }

  #context(reply: ReplyId): DecisionContext {
    const { clock, random } = this.#options;
    return {
      nowMs: clock.now(),
      expiryLagMs: clock.expiryLagMs?.(),
      monotonicMs: clock.monotonic(),
      random,
      reply,
    };
  }

  #execute(decision: Decision<Change>, cause: ReplyId): void {
    const { marker, producer, parts } = decision;
    if (parts !== undefined) this.#executeParts(parts, cause);
    for (const batch of splitIntoBatches(decision, this.#options.log.maxBatchBytes))
      this.#appendRecords(batch, producer, cause);
    if (marker !== undefined) this.#appendMarker(marker, cause);
    for (const change of decision.changes) this.#state.applyChange(change);
    const last = this.#pendingAppends.at(-1);
    if (last !== undefined) {
      // Avoid `push(...)`, because the array may exceed the limit on call arguments.
      for (const reply of decision.replies) last.replies.push(reply);
      for (const effect of decision.effects ?? []) last.effects.push(effect);
      return;
    }
    this.#undo.truncateBefore(this.#undo.position);
    this.#send(decision.replies);
    this.#runEffects(decision.effects ?? []);
  }

  /** Executes every part, then throws the first failure, if any. */
  #executeParts(parts: readonly Decision<Change>[], cause: ReplyId): void {
    const failures: unknown[] = [];
    for (const part of parts) {
      try {
        this.#execute(part, cause);
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }

  #appendRecords(
    records: readonly CoordinatorRecord[],
    producer: TransactionalProducer | undefined,
    cause: ReplyId,
  ): void {
    const { log, clock } = this.#options;
    let offset = this.#append(cause, (onAppendComplete) =>
      log.append(records, clock.now(), onAppendComplete, producer),
    );
    for (const record of records) this.#state.apply(record, offset++, producer);
  }

  #appendMarker(marker: TransactionMarker, cause: ReplyId): void {
    const { log, clock } = this.#options;
    assert(this.#state.applyMarker !== undefined, 'the state does not support transaction markers');
    this.#append(cause, (onAppendComplete) => log.appendMarker(marker, clock.now(), onAppendComplete));
    this.#state.applyMarker(marker.producerId, marker.committed);
  }

  /** Runs `append`, tracks the batch as pending and returns its offset. */
  #append(cause: ReplyId, append: (onAppendComplete: (error?: Error) => void) => number): number {
    const pendingAppend: PendingAppend = {
      position: this.#undo.position,
      firstDependent: cause,
      replies: [],
      effects: [],
    };
    let offset: number;
    try {
      offset = append((error) => this.#onAppendComplete(pendingAppend, error));
    } catch (error) {
      throw new CoordinatorError(
        'UNAVAILABLE',
        `failed to append to the coordinator log: ${(error as Error).message}`,
        { cause: error },
      );
    }
    this.#pendingAppends.push(pendingAppend);
    return offset;
  }

  #onAppendComplete(append: PendingAppend, error: Error | undefined): void {
    const index = this.#pendingAppends.indexOf(append);
    // The shard was closed, or this append was rolled back together with an earlier one.
    if (index === -1) return;
    if (error !== undefined) {
      this.#rollBack(append, index, error);
      return;
    }
    assert(index === 0, 'appends must complete in order');
    this.#pendingAppends.shift();
    this.#undo.truncateBefore(this.#pendingAppends[0]?.position ?? this.#undo.position);
    this.#send(append.replies);
    this.#runEffects(append.effects);
  }

  #runEffects(effects: readonly unknown[]): void {
    for (const effect of effects) {
      if (this.#status !== 'active') return;
      this.#options.onEffect?.(effect);
    }
  }

  #rollBack(append: PendingAppend, index: number, cause: Error): void {
    this.#pendingAppends.length = index;
    this.#undo.rollBackTo(append.position);
    const { clock, retryDelayMs } = this.#options;
    this.#retryNotBeforeMs = clock.monotonic() + retryDelayMs;
    this.#state.onRollback(clock.monotonic());
    this.#scheduleTimer();
    const failure = new CoordinatorError(
      'UNAVAILABLE',
      `failed to persist the coordinator records: ${cause.message}`,
      { cause },
    );
    const dependents = [...this.#waiting].filter(([id]) => id >= append.firstDependent);
    for (const [id, waiter] of dependents) {
      this.#waiting.delete(id);
      waiter.reject(failure);
    }
  }

  #send(replies: readonly Reply[]): void {
    for (const { to, response } of replies) {
      const waiter = this.#waiting.get(to);
      assert(waiter !== undefined, 'a request must receive exactly one reply');
      this.#waiting.delete(to);
      waiter.resolve(response);
    }
  }

  /**
   * Executes a decision that no request triggered. Returns false if the caller must back off before writing
   * again.
   */
  #runInternalDecision(decide: (context: DecisionContext) => Decision<Change>): boolean {
    const id = ++this.#lastReplyId;
    try {
      this.#execute(decide(this.#context(id)), id);
      return true;
    } catch (error) {
      this.#options.onError(error);
      const isLogFailure = error instanceof CoordinatorError && error.code !== 'TOO_LARGE';
      if (!isLogFailure && this.#state.postponeDeadline?.(this.#context(id)) === true) return true;
      this.#retryNotBeforeMs = this.#options.clock.monotonic() + this.#options.retryDelayMs;
      return false;
    }
  }

  /** Sets the timer to the state's earliest deadline. */
  #scheduleTimer(): void {
    if (this.#status !== 'active') return;
    const deadline = this.#state.nextDeadline();
    this.#timer.setTo(deadline === undefined ? Infinity : Math.max(deadline, this.#retryNotBeforeMs));
  }

  #expire(): void {
    if (this.#status !== 'active') return;
    for (;;) {
      const now = this.#options.clock.monotonic();
      const deadline = this.#state.nextDeadline();
      if (deadline === undefined || deadline > now || this.#retryNotBeforeMs > now) break;
      if (!this.#runInternalDecision((context) => this.#state.expire(context))) break;
    }
    this.#scheduleTimer();
  }
}

/**
 * Groups a decision's records into batches. Only a `splittable` decision can produce more than one batch.
 * @throws CoordinatorError TOO_LARGE if records that must be atomic do not fit in one batch
 */
function splitIntoBatches(
  { records, splittable, effects = [] }: Pick<Decision<never>, 'records' | 'splittable' | 'effects'>,
  maxBatchBytes: number,
): readonly (readonly CoordinatorRecord[])[] {
  if (records.length === 0) return [];
  const size = batchSizeBound(records);
  if (size <= maxBatchBytes) return [records];
  const tooLarge = (): CoordinatorError =>
    new CoordinatorError(
      'TOO_LARGE',
      `${records.length} records totaling ${size} bytes exceed the maximum batch size of ${maxBatchBytes} bytes`,
    );
  if (splittable !== true) throw tooLarge();
  assert(effects.length === 0, 'a splittable decision must put its effects in parts');
  const batches: CoordinatorRecord[][] = [];
  let remainingBytes = 0;
  for (const record of records) {
    if (recordSizeBound(record) > remainingBytes) {
      batches.push([]);
      remainingBytes = maxBatchBytes - batchSizeBound([]);
      if (recordSizeBound(record) > remainingBytes) throw tooLarge();
    }
    batches.at(-1)?.push(record);
    remainingBytes -= recordSizeBound(record);
  }
  return batches;
}

/**
 * Holds requests for a limited time while the coordinator loads its state. If they failed immediately, the
 * application would see the error, because most clients stop retrying after about 300 ms.
 */
export class DeferredRequests {
  readonly #max: number;
  /** Undefined when requests are not being deferred. */
  #timeout: { readonly clock: Clock; readonly ms: number } | undefined;
  /** Set while any request is held. */
  #timer: Timer | undefined;
  #waiting: (() => void)[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  /**
   * Starts deferring requests. Each request is held for at most `ms` milliseconds. Does nothing if `ms` is 0.
   */
  begin(clock: Clock, ms: number): void {
    if (ms > 0) this.#timeout = { clock, ms };
  }

  /**
   * Holds a request, and calls `submit` when loading ends or the wait times out. Returns undefined if
   * requests are not being deferred or the queue is full.
   */
  hold<Response>(submit: () => Promise<Response>): Promise<Response> | undefined {
    const timeout = this.#timeout;
    if (timeout === undefined || this.#waiting.length >= this.#max) return undefined;
    this.#timer ??= timeout.clock.setTimer(timeout.ms, () => {
      // end() resubmits the held requests, which now fail with LOADING. Restoring `#timeout` lets the next
      // request start a new wait.
      this.end();
      this.#timeout = timeout;
    });
    return new Promise((resolve) => this.#waiting.push(() => resolve(submit())));
  }

  end(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timeout = undefined;
    for (const resume of this.#waiting.splice(0)) resume();
  }
}

/** Creates a decision that appends `records`, if any, and responds to the current request. */
export function respondWith(
  context: DecisionContext,
  response: unknown,
  records: readonly CoordinatorRecord[] = [],
): Decision<never> {
  return { records, changes: [], replies: [{ to: context.reply, response }] };
}
