import type { CoordinatorRecord } from '../coordinator-log.ts';
import { UndoMap, type UndoLog } from '../undo-log.ts';
import { MemberTimers, type TimerStart } from './consumer/member-timers.ts';
import type { GroupFormat } from './group-format.ts';
import type { MemberGroup } from './member-group.ts';
import { growthOf, NO_GROWTH, NO_MEMBERS, type Growth, type MemberMemory } from './member-memory.ts';

/** An in-memory change to a group that has no record. */
export interface MemberGroupChange<Group> {
  readonly groupId: string;
  /** Fields of the group that are not persisted. */
  readonly unstored?: Partial<Group>;
  readonly timers: readonly TimerStart[];
  readonly nowMs: number;
  /** True if all deadlines up to `nowMs` have been handled. */
  readonly settled?: boolean;
}

/**
 * Holds all share groups, or all streams groups, of one `__consumer_offsets` partition, with their timers and
 * memory usage.
 */
export class MemberGroups<Member, Group extends MemberGroup<Member>> {
  readonly timers = new MemberTimers();
  readonly #format: GroupFormat<Member, Group>;
  readonly #groups: UndoMap<string, Group>;
  readonly #bytesOf: (group: Group) => number;
  #memberCount = 0;
  #bytes = 0;
  #idBytes = 0;

  /** @param estimateBytes estimates the memory used by a group and its members */
  constructor(undo: UndoLog, format: GroupFormat<Member, Group>, bytesOf: (group: Group) => number) {
    this.#bytesOf = bytesOf;
    this.#format = format;
    this.#groups = new UndoMap(undo, (before, after) => {
      const [was, is] = [this.#memoryOf(before), this.#memoryOf(after)];
      this.#memberCount += is.members - was.members;
      this.#bytes += is.bytes - was.bytes;
      this.#idBytes += (after?.groupId.length ?? 0) - (before?.groupId.length ?? 0);
    });
  }

  get size(): number {
    return this.#groups.size;
  }

  get memberCount(): number {
    return this.#memberCount;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Total length of the group IDs. */
  get idBytes(): number {
    return this.#idBytes;
  }

  /** Returns the additional memory needed to replace the stored group with `after`. */
  growthTo(after: Group): Growth {
    const before = this.#groups.get(after.groupId);
    return before === after ? NO_GROWTH : growthOf(this.#memoryOf(before), this.#memoryOf(after));
  }

  /**
   * State left by departed members counts as one member. Otherwise a client could get a full fair share each
   * time it joins and leaves.
   */
  #memoryOf(group: Group | undefined): MemberMemory {
    const bytes = group === undefined ? 0 : this.#bytesOf(group);
    return group === undefined || bytes === 0
      ? NO_MEMBERS
      : { members: Math.max(1, group.members.size), bytes };
  }

  get(groupId: string): Group | undefined {
    return this.#groups.get(groupId);
  }

  values(): Iterable<Group> {
    return this.#groups.values();
  }

  /** Applies a record. Returns the group ID if the record created a group. */
  apply(record: CoordinatorRecord): string | undefined {
    const read = this.#format.read(record);
    if (read === undefined) return undefined;
    const { groupId } = read;
    const before = this.#groups.get(groupId);
    const group = read.apply(before);
    if (group === undefined) {
      if (this.#groups.delete(groupId)) this.timers.forget(groupId);
      return undefined;
    }
    this.#groups.set(groupId, group);
    return before === undefined ? groupId : undefined;
  }

  applyChange({ groupId, unstored, timers, nowMs, settled }: MemberGroupChange<Group>): void {
    const group = this.#groups.get(groupId);
    if (group === undefined) {
      this.timers.forget(groupId);
      return;
    }
    if (unstored !== undefined) this.#groups.set(groupId, { ...group, ...unstored });
    this.timers.start(groupId, timers, nowMs);
    // Group-level timers use the empty member ID.
    const isKnown = (memberId: string): boolean => memberId === '' || group.members.has(memberId);
    if (settled === true) this.timers.settle(groupId, nowMs, isKnown);
  }

  /** Starts the timers of members that have none, after loading or after a rollback restored them. */
  restoreTimers(nowMs: number, timersOf: (groupId: string, member: Member) => readonly TimerStart[]): void {
    for (const { groupId, members } of this.#groups.values()) {
      const timers = [...members.values()].flatMap((member) => timersOf(groupId, member));
      this.timers.start(
        groupId,
        timers.map((timer) => ({ ...timer, unlessRunning: true })),
        nowMs,
      );
    }
  }
}
