// The rate limits of the share groups that this broker coordinates, without clock or I/O. A partition leader
// takes one permit for each record that it delivers.
//
// A permit becomes free one window after it was taken. That time is rounded up to a hundredth of the window,
// so a group needs about a hundred counters at any rate.
//
// Invariants:
// - No window contains more than `records` permits that were taken and not returned.
// - Brokers that were denied get permits in turn, so that no partition starves.
import assert from 'node:assert';
import type { ShareGroupConfig } from '../config/definitions/group-configs.ts';

const STEPS_PER_WINDOW = 100;
/** A denied broker asks at least this often, because permits can be returned and the limit can be raised. */
export const MAX_PERMIT_RETRY_MS = 1000;
const NEXT_TURN_MS = 10;
/** Unused permits usually come back this soon after their grant, so a denied broker asks again then. */
const RETURN_DELAY_MS = 50;
/** A broker loses its turn if it asks this much later than its `retryAfterMs`. */
const TURN_TIMEOUT_MS = 100;
const EVICTION_INTERVAL_MS = 60_000;

export interface PermitGrant {
  readonly permits: number;
  /** Identifies the grant when unused permits are returned. */
  readonly grantId: number;
  /** When to ask again if `permits` is 0. */
  readonly retryAfterMs: number;
}

interface GroupWindow {
  /** The permits in use, by the time at which they were taken, rounded up. That time is the grant ID. */
  readonly taken: Map<number, number>;
  /** The denied brokers in order, with the time at which each loses its turn. */
  readonly turns: Map<number, number>;
  lastGrantMs: number;
}

export class ShareRateLimits {
  readonly #getLimit: (groupId: string) => ShareGroupConfig['rateLimit'];
  readonly #groups = new Map<string, GroupWindow>();
  #nextEvictionMs = 0;

  constructor(getLimit: (groupId: string) => ShareGroupConfig['rateLimit']) {
    this.#getLimit = getLimit;
  }

  take(groupId: string, brokerId: number, wanted: number, nowMs: number): PermitGrant {
    const { records, windowMs } = this.#getLimit(groupId);
    if (records === undefined) return { permits: wanted, grantId: 0, retryAfterMs: 0 };
    this.#evictIdleGroups(nowMs);
    const window: GroupWindow = this.#groups.get(groupId) ?? {
      taken: new Map(),
      turns: new Map(),
      lastGrantMs: -Infinity,
    };
    this.#groups.set(groupId, window);
    expire(window, windowMs, nowMs);
    const { taken, turns } = window;
    const free = taken.values().reduce((rest, permits) => rest - permits, records);
    const [nextBrokerId = brokerId] = turns.keys();
    if (free <= 0 || nextBrokerId !== brokerId) {
      const waitMs = free > 0 ? NEXT_TURN_MS : Math.min(...taken.keys()) + windowMs - nowMs;
      assert(waitMs > 0, 'an expired permit is still in use');
      const maxWaitMs = nowMs < window.lastGrantMs + RETURN_DELAY_MS ? RETURN_DELAY_MS : MAX_PERMIT_RETRY_MS;
      const retryAfterMs = Math.min(Math.ceil(waitMs), maxWaitMs);
      turns.set(brokerId, nowMs + retryAfterMs + TURN_TIMEOUT_MS);
      return { permits: 0, grantId: 0, retryAfterMs };
    }
    turns.delete(brokerId);
    window.lastGrantMs = nowMs;
    const permits = Math.min(wanted, free);
    const stepMs = Math.ceil(windowMs / STEPS_PER_WINDOW);
    const grantId = Math.ceil(nowMs / stepMs) * stepMs;
    taken.set(grantId, (taken.get(grantId) ?? 0) + permits);
    return { permits, grantId, retryAfterMs: 0 };
  }

  /** Frees permits for which no record was delivered. */
  release(groupId: string, grantId: number, unused: number): void {
    const taken = this.#groups.get(groupId)?.taken;
    const used = (taken?.get(grantId) ?? 0) - unused;
    if (used > 0) taken?.set(grantId, used);
    else taken?.delete(grantId);
  }

  #evictIdleGroups(nowMs: number): void {
    if (nowMs < this.#nextEvictionMs) return;
    this.#nextEvictionMs = nowMs + EVICTION_INTERVAL_MS;
    for (const [groupId, window] of this.#groups) {
      expire(window, this.#getLimit(groupId).windowMs, nowMs);
      if (window.taken.size === 0 && window.turns.size === 0) this.#groups.delete(groupId);
    }
  }
}

function expire({ taken, turns }: GroupWindow, windowMs: number, nowMs: number): void {
  for (const takenMs of taken.keys()) if (takenMs + windowMs <= nowMs) taken.delete(takenMs);
  for (const [brokerId, endMs] of turns) if (endMs <= nowMs) turns.delete(brokerId);
}
