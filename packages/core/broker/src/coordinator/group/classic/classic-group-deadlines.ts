// Tracks the session, join and sync deadlines of classic groups.
//
// Session deadlines are stored here and not in the immutable group object, for two reasons. A heartbeat
// should not have to copy the group. A heartbeat must also stay in effect when a failed write rolls the group
// back.
//
// A priority queue holds one time per group, at which that group's deadlines are checked next. Heartbeats
// only move session deadlines later, so the queued time may be earlier than the group's next deadline. The
// queued time is recomputed when it becomes due, not on every heartbeat.
import { PriorityQueue } from '@moldau/primitives';
import type { ClassicGroup } from './classic-group.ts';
import { POSTPONE_MS } from '../member-timers.ts';
import type { SessionStart } from './classic-group-transition.ts';

export class ClassicGroupDeadlines {
  /** Session deadlines in monotonic milliseconds, by group ID and then by member ID (joined or pending). */
  readonly #sessions = new Map<string, Map<string, number>>();
  readonly #queue = new PriorityQueue<string>();

  earliest(): { readonly key: string; readonly atMs: number } | undefined {
    const next = this.#queue.peek();
    return next && { key: next.key, atMs: next.priority };
  }

  startSessions(groupId: string, sessions: readonly SessionStart[], nowMs: number): void {
    if (sessions.length === 0) return;
    let deadlines = this.#sessions.get(groupId);
    if (deadlines === undefined) this.#sessions.set(groupId, (deadlines = new Map()));
    for (const { memberId, timeoutMs } of sessions) {
      const atMs = nowMs + timeoutMs;
      deadlines.set(memberId, atMs);
      this.#scheduleNoLaterThan(groupId, atMs);
    }
  }

  /** Schedules the group's join and sync deadlines after the group has changed. */
  onGroupChanged(group: ClassicGroup): void {
    if (group.joinDeadline !== undefined) this.#scheduleNoLaterThan(group.groupId, group.joinDeadline.atMs);
    if (group.syncDeadlineMs !== undefined) this.#scheduleNoLaterThan(group.groupId, group.syncDeadlineMs);
  }

  /** Returns the IDs of the members whose sessions have expired. */
  expiredSessions(groupId: string, nowMs: number): string[] {
    return [...(this.#sessions.get(groupId) ?? [])]
      .filter(([, atMs]) => atMs <= nowMs)
      .map(([memberId]) => memberId);
  }

  /**
   * Drops the session deadlines that have passed or whose member has left the group. Then schedules the
   * group's next deadline, if it has one.
   */
  reschedule(group: ClassicGroup, nowMs: number): void {
    const sessions = this.#sessions.get(group.groupId);
    let next = Math.min(group.joinDeadline?.atMs ?? Infinity, group.syncDeadlineMs ?? Infinity);
    for (const [memberId, atMs] of sessions ?? []) {
      const known = group.members.has(memberId) || group.pendingJoin.has(memberId);
      if (!known || atMs <= nowMs) sessions?.delete(memberId);
      else next = Math.min(next, atMs);
    }
    if (sessions?.size === 0) this.#sessions.delete(group.groupId);
    if (next === Infinity) this.#queue.delete(group.groupId);
    else this.#queue.set(group.groupId, next);
  }

  /**
   * Starts a session for each member that lacks one, such as a member restored by a rollback. Also schedules
   * the group's join and sync deadlines.
   */
  restore(group: ClassicGroup, nowMs: number): void {
    const sessions = this.#sessions.get(group.groupId);
    const missing: SessionStart[] = [];
    for (const member of group.members.values()) {
      if (sessions?.has(member.memberId) !== true)
        missing.push({ memberId: member.memberId, timeoutMs: member.sessionTimeoutMs });
    }
    this.startSessions(group.groupId, missing, nowMs);
    this.onGroupChanged(group);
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

  remove(groupId: string): void {
    this.#sessions.delete(groupId);
    this.#queue.delete(groupId);
  }

  #scheduleNoLaterThan(groupId: string, atMs: number): void {
    const bound = this.#queue.get(groupId);
    if (bound === undefined || atMs < bound) this.#queue.set(groupId, atMs);
  }
}
