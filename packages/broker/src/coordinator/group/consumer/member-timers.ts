// When time next matters to the members of consumer groups. Kept beside the groups and not in them: a heartbeat must not be a change of the group, and
// that a member was heard of stays true even when the records around it are discarded.
//
//   session      the member is silent: it is taken for gone
//   revocation   it does not let go of what it is to give up
//   join, sync   it speaks the classic protocol, and does not join again, or does not fetch its assignment
//   delay        of a group, without a member's name: so long its first members wait for others
//
// A group's entry in the queue is a lower bound: heartbeats only move sessions later, so the queue is looked at again when the bound is reached.
import { DeadlineQueue } from '../../deadline-queue.ts';

export type TimerKind = 'session' | 'revocation' | 'join' | 'sync' | 'delay';

export interface TimerStart {
  readonly memberId: string;
  readonly kind: TimerKind;
  /** Undefined: it is over. */
  readonly timeoutMs: number | undefined;
  /** Only if there is none. */
  readonly unlessRunning?: boolean;
}

export class MemberTimers {
  /** By group, then by kind and member: when it ends, monotonic milliseconds. */
  readonly #ends = new Map<string, Map<string, number>>();
  readonly #queue = new DeadlineQueue<string>();
  /** What `ended` has told last. */
  #told: ReadonlySet<string> = new Set();

  earliest(): { readonly key: string; readonly atMs: number } | undefined {
    return this.#queue.earliest();
  }

  start(groupId: string, timers: readonly TimerStart[], nowMs: number): void {
    for (const { memberId, kind, timeoutMs, unlessRunning } of timers) {
      let ends = this.#ends.get(groupId);
      const key = `${kind} ${memberId}`;
      if (timeoutMs === undefined) {
        ends?.delete(key);
        continue;
      }
      if (unlessRunning === true && ends?.has(key) === true) continue;
      if (ends === undefined) this.#ends.set(groupId, (ends = new Map()));
      const atMs = nowMs + timeoutMs;
      ends.set(key, atMs);
      const bound = this.#queue.get(groupId);
      if (bound === undefined || atMs < bound) this.#queue.set(groupId, atMs);
    }
  }

  /** When the group is looked at next; undefined: nothing runs. No timer of it ends before. */
  nextLook(groupId: string): number | undefined {
    return this.#queue.get(groupId);
  }

  isRunning(groupId: string, memberId: string, kind: TimerKind): boolean {
    return this.#ends.get(groupId)?.has(`${kind} ${memberId}`) ?? false;
  }

  /** What is over by now, or a part of it: the rest comes after `settle`. */
  ended(groupId: string, nowMs: number): { readonly memberId: string; readonly kind: TimerKind }[] {
    const over = [...(this.#ends.get(groupId) ?? [])].filter(([, atMs]) => atMs <= nowMs);
    const keys = over.slice(0, MOST_AT_ONCE).map(([key]) => key);
    this.#told = new Set(keys);
    return keys.map((key) => ({
      memberId: memberOf(key),
      kind: key.slice(0, key.indexOf(' ')) as TimerKind,
    }));
  }

  /** The group that is due has to wait, for others' sake. False: none is due. */
  putOff(nowMs: number): boolean {
    const due = this.earliest();
    if (due === undefined || due.atMs > nowMs) return false;
    this.#queue.set(due.key, nowMs + PUT_OFF_MS);
    return true;
  }

  /** What `ended` has told has been dealt with: forgets it and members that are gone, and finds when the group is to be looked at next. */
  settle(groupId: string, nowMs: number, isMember: (memberId: string) => boolean): void {
    const ends = this.#ends.get(groupId);
    let next = Infinity;
    for (const [key, atMs] of ends ?? []) {
      const isDone = atMs <= nowMs && this.#told.has(key);
      if (isDone || !isMember(memberOf(key))) ends?.delete(key);
      else next = Math.min(next, atMs);
    }
    if (next === Infinity) this.forget(groupId);
    else this.#queue.set(groupId, next);
  }

  forget(groupId: string): void {
    this.#ends.delete(groupId);
    this.#queue.delete(groupId);
  }
}

/** Members of a group whose time is over that are dealt with together: all that is stored of them has to fit into one batch. */
const MOST_AT_ONCE = 500;
/** Until a group is looked at again of which something could not be stored. */
export const PUT_OFF_MS = 60_000;

const memberOf = (key: string): string => key.slice(key.indexOf(' ') + 1);
