// Tracks the current JoinGroup or SyncGroup attempt and decides when to resend it.
//
//            ┌─────────────────── no response: 4 s, 8 s, … 30 s ───────────────────┐
//            v                                                                     │
//   none ──send──> in flight ──response──> none                                    │
//            ^         │  └── a heartbeat shows that the group has moved on: 1 s ──┘
//            │         v retriable error
//            └──── backing off
//
// The coordinator delays JoinGroup and SyncGroup responses while it waits for other members, so a slow
// response is normal. However, a member that keeps waiting on a dead connection would block the whole group.
// Resending on a new connection is harmless, because the coordinator responds to a duplicate with the group's
// current state.
//
// The member's reaction to an error of JoinGroup or SyncGroup:
//
//   error code               resets                     rejoins
//   UNKNOWN_MEMBER_ID        member id and generation   after a backoff
//   ILLEGAL_GENERATION       generation                 after a backoff
//   REBALANCE_IN_PROGRESS    nothing                    immediately
//   UNSUPPORTED_VERSION      nothing                    after a backoff
//   other retriable errors   nothing                    after a backoff
//   all others               nothing                    never (fatal)
//
// Invariants:
// - Only the response to the latest attempt is used.
// - The resend interval grows, so even a long rebalance causes only a few reconnects.

import { ErrorCode } from '@moldau/protocol';
import { isRetriableGroupError } from '../group-requests.ts';

/**
 * The delay before the first resend. It exceeds group.initial.rebalance.delay.ms (3 s by default), which
 * delays the first rebalance of every new group.
 */
const INITIAL_RESEND_MS = 4_000;
const MAX_RESEND_MS = 30_000;

/**
 * How long to keep waiting for a JoinGroup or SyncGroup response after a heartbeat has shown that the
 * coordinator already sent that response.
 */
const IN_TRANSIT_GRACE_MS = 1_000;

export class JoinRetry {
  readonly #backoff: (failures: number) => number;
  #attempt = 0;
  #sendAt = Infinity;
  #resendDelay = INITIAL_RESEND_MS;
  #resendAt = Infinity;
  #overdue = false;
  #failures = 0;
  /**
   * The number of failures since the coordinator last responded to a heartbeat. It determines the backoff.
   */
  #backoffFailures = 0;
  #reason = '';

  /** @param backoff returns the delay in ms for a number of consecutive failures */
  constructor(backoff: (failures: number) => number) {
    this.#backoff = backoff;
  }

  get attempt(): number {
    return this.#attempt;
  }

  /** The number of consecutive failures and the reason for the last failure. */
  get failures(): { readonly count: number; readonly reason: string } {
    return { count: this.#failures, reason: this.#reason };
  }

  /** Monotonic time of the next send or resend, in ms. */
  get due(): number {
    return Math.min(this.#sendAt, this.#resendAt);
  }

  /**
   * Whether a heartbeat has shown that the coordinator already sent the JoinGroup or SyncGroup response,
   * although that response has not arrived.
   */
  get overdue(): boolean {
    return this.#overdue;
  }

  /** Cancels the current attempt and any scheduled retry. */
  cancel(): void {
    this.#attempt++;
    this.#overdue = false;
    this.#sendAt = Infinity;
    this.#resendAt = Infinity;
    this.#resendDelay = INITIAL_RESEND_MS;
  }

  /**
   * Starts an attempt and returns its number.
   *
   * @param mayBlock whether the coordinator can delay the response while it waits for other members
   */
  startAttempt(now: number, mayBlock: boolean): number {
    // If the previous attempt timed out, wait longer for this one.
    if (now >= this.#resendAt) this.#resendDelay = Math.min(2 * this.#resendDelay, MAX_RESEND_MS);
    this.#sendAt = Infinity;
    this.#overdue = false;
    this.#resendAt = mayBlock ? now + this.#resendDelay : Infinity;
    return ++this.#attempt;
  }

  /** Completes the current attempt. Returns false if `attempt` is stale. */
  tryComplete(attempt: number): boolean {
    if (attempt !== this.#attempt) return false;
    this.#resendDelay = INITIAL_RESEND_MS;
    this.#resendAt = Infinity;
    this.#overdue = false;
    return true;
  }

  /** Schedules a retry after a backoff. */
  scheduleRetry(now: number, reason: string): void {
    this.cancel();
    this.#failures++;
    this.#reason = reason;
    this.#sendAt = now + this.#backoff(++this.#backoffFailures);
  }

  /**
   * Shortens the wait for the response, because a heartbeat has shown that the coordinator already responded.
   * The response is either in transit or lost.
   */
  markOverdue(now: number): void {
    if (this.#resendAt === Infinity || this.#overdue) return;
    this.#overdue = true;
    this.#resendAt = Math.min(this.#resendAt, now + IN_TRANSIT_GRACE_MS);
  }

  resetBackoff(): void {
    this.#backoffFailures = 0;
  }

  /** Resets the failure count after a successful join. */
  succeeded(): void {
    this.#failures = 0;
  }
}

export interface JoinErrorAction {
  readonly resets: 'id' | 'generation' | 'nothing';
  readonly rejoins: 'immediately' | 'later' | 'never';
  /** The `reason` to send in the next JoinGroup. If undefined, the previous reason is kept. */
  readonly reason?: string;
}

/** Maps a JoinGroup or SyncGroup error code to the member's reaction. */
export function classifyJoinError(code: number): JoinErrorAction {
  switch (code) {
    case ErrorCode.UNKNOWN_MEMBER_ID:
      return { resets: 'id', rejoins: 'later', reason: 'the member id is unknown to the coordinator' };
    case ErrorCode.ILLEGAL_GENERATION:
      return { resets: 'generation', rejoins: 'later', reason: 'the generation is stale' };
    case ErrorCode.REBALANCE_IN_PROGRESS:
      return { resets: 'nothing', rejoins: 'immediately', reason: 'the group started another rebalance' };
    // During a rolling upgrade, the coordinator might support this request version on a later attempt.
    case ErrorCode.UNSUPPORTED_VERSION:
      return { resets: 'nothing', rejoins: 'later' };
    default:
      return { resets: 'nothing', rejoins: isRetriableGroupError(code) ? 'later' : 'never' };
  }
}
