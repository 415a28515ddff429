// The timers of consumer, share and streams groups. The kinds of timer, and what their expiry means:
//
// - session: the member has not sent a heartbeat in time.
// - revocation: the member has not revoked its partitions in time.
// - join: a member that uses the classic protocol has not rejoined in time.
// - sync: a member that uses the classic protocol has not fetched its assignment in time.
// - delay: the group's initial rebalance delay is over. This timer belongs to the group, so its member ID is
//   the empty string.
//
// Timers are stored outside the groups for two reasons. A heartbeat should not have to modify the group. A
// heartbeat must also extend the session even if a failed write rolls the group's state back.
//
// A priority queue holds one time per group, at which that group's timers are checked next. Heartbeats only
// move session deadlines later, so the queued time may be earlier than the group's next deadline. The queued
// time is recomputed when it becomes due, not on every heartbeat.

import { PriorityQueue } from '@moldau/primitives';

export type TimerKind = 'session' | 'revocation' | 'join' | 'sync' | 'delay';

export interface TimerStart {
  readonly memberId: string;
  readonly kind: TimerKind;
  /** The time until the timer expires. Undefined cancels the timer. */
  readonly timeoutMs: number | undefined;
  /** If true, a running timer is not restarted. */
  readonly unlessRunning?: boolean;
}

export class MemberTimers {
  /** Deadlines in monotonic milliseconds, by group ID and then by timer kind and member ID. */
  readonly #deadlines = new Map<string, Map<string, number>>();
  readonly #queue = new PriorityQueue<string>();
  /** The keys of the timers that the last call to `expired` returned. */
  #lastExpired: ReadonlySet<string> = new Set();

  earliest(): { readonly key: string; readonly atMs: number } | undefined {
    const next = this.#queue.peek();
    return next && { key: next.key, atMs: next.priority };
  }

  start(groupId: string, timers: readonly TimerStart[], nowMs: number): void {
    for (const { memberId, kind, timeoutMs, unlessRunning } of timers) {
      let deadlines = this.#deadlines.get(groupId);
      const key = `${kind} ${memberId}`;
      if (timeoutMs === undefined) {
        deadlines?.delete(key);
        continue;
      }
      if (unlessRunning === true && deadlines?.has(key) === true) continue;
      if (deadlines === undefined) this.#deadlines.set(groupId, (deadlines = new Map()));
      const atMs = nowMs + timeoutMs;
      deadlines.set(key, atMs);
      const bound = this.#queue.get(groupId);
      if (bound === undefined || atMs < bound) this.#queue.set(groupId, atMs);
    }
  }

  /**
   * Returns the monotonic time at which the group's timers are checked next, or undefined if no check is
   * scheduled. That time may be earlier than the group's next deadline.
   */
  nextCheckMs(groupId: string): number | undefined {
    return this.#queue.get(groupId);
  }

  isRunning(groupId: string, memberId: string, kind: TimerKind): boolean {
    return this.#deadlines.get(groupId)?.has(`${kind} ${memberId}`) ?? false;
  }

  /**
   * Returns up to MAX_EXPIRED_PER_BATCH of the group's expired timers, and remembers them so that
   * `reschedule` can drop them. Any further expired timers remain due after `reschedule`.
   */
  expired(groupId: string, nowMs: number): { readonly memberId: string; readonly kind: TimerKind }[] {
    const due = [...(this.#deadlines.get(groupId) ?? [])].filter(([, atMs]) => atMs <= nowMs);
    const keys = due.slice(0, MAX_EXPIRED_PER_BATCH).map(([key]) => key);
    this.#lastExpired = new Set(keys);
    return keys.map((key) => ({
      memberId: parseMemberId(key),
      kind: key.slice(0, key.indexOf(' ')) as TimerKind,
    }));
  }

  /**
   * If the earliest group in the queue is due, postpones that group by `POSTPONE_MS`, so that other groups'
   * deadlines are handled first. Returns false if no group is due.
   */
  postpone(nowMs: number): boolean {
    const due = this.earliest();
    if (due === undefined || due.atMs > nowMs) return false;
    this.#queue.set(due.key, nowMs + POSTPONE_MS);
    return true;
  }

  /**
   * Drops the timers that `expired` returned and those of removed members, then schedules the group's next
   * deadline.
   */
  reschedule(groupId: string, nowMs: number, isMember: (memberId: string) => boolean): void {
    const deadlines = this.#deadlines.get(groupId);
    let next = Infinity;
    for (const [key, atMs] of deadlines ?? []) {
      const isDone = atMs <= nowMs && this.#lastExpired.has(key);
      if (isDone || !isMember(parseMemberId(key))) deadlines?.delete(key);
      else next = Math.min(next, atMs);
    }
    if (next === Infinity) this.remove(groupId);
    else this.#queue.set(groupId, next);
  }

  remove(groupId: string): void {
    this.#deadlines.delete(groupId);
    this.#queue.delete(groupId);
  }
}

/**
 * The maximum number of expired timers handled at a time. The limit exists because the resulting records must
 * fit in one record batch.
 */
const MAX_EXPIRED_PER_BATCH = 500;
/** How long `postpone` delays a group's due timers after handling them failed with a non-retriable error. */
export const POSTPONE_MS = 60_000;

const parseMemberId = (key: string): string => key.slice(key.indexOf(' ') + 1);

/**
 * Returns whether a group must keep its target assignment, because the assignment interval has not elapsed.
 *
 * @param assignedAtMs the stored wall-clock time of the last assignment, or 0. It is in the future after the
 *   clock has jumped back, or if the previous coordinator's clock was ahead. The group does not wait for it.
 */
export function isWithinAssignmentInterval(assignedAtMs: number, intervalMs: number, nowMs: number): boolean {
  return assignedAtMs !== 0 && nowMs >= assignedAtMs && nowMs < assignedAtMs + intervalMs;
}
