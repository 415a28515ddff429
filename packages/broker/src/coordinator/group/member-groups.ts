import type { CoordinatorRecord } from '../coordinator-log.ts';
import { UndoMap, type UndoLog } from '../undo-log.ts';
import { MemberTimers, type TimerStart } from './consumer/member-timers.ts';
import type { ModernGroupSerde } from './group-format.ts';
import type { ModernGroup } from './member-group.ts';
import { computeGrowth, NO_GROWTH, NO_MEMBERS, type MemoryGrowth, type MemberMemory } from './member-memory.ts';

/** An in-memory change to a group that has no record. */
export interface ModernGroupChange<Group> {
  readonly groupId: string;
  /** Fields of the group that are not persisted. */
  readonly transient?: Partial<Group>;
  readonly timers: readonly TimerStart[];
  readonly nowMs: number;
  /** True if all deadlines up to `nowMs` have been handled. */
  readonly deadlinesHandled?: boolean;
}

/**
 * Holds all share groups, or all streams groups, of one `__consumer_offsets` partition, with their timers and
 * memory usage.
 */
export class ModernGroupStore<Member, Group extends ModernGroup<Member>> {
  readonly timers = new MemberTimers();
  readonly #serde: ModernGroupSerde<Member, Group>;
  readonly #groups: UndoMap<string, Group>;
  readonly #estimateBytes: (group: Group) => number;
  #memberCount = 0;
  #bytes = 0;
  #idBytes = 0;

  /** @param estimateBytes estimates the memory used by a group and its members */
  constructor(undo: UndoLog, serde: ModernGroupSerde<Member, Group>, estimateBytes: (group: Group) => number) {
    this.#estimateBytes = estimateBytes;
    this.#serde = serde;
    this.#groups = new UndoMap(undo, (before, after) => {
      const [oldMemory, newMemory] = [this.#measure(before), this.#measure(after)];
      this.#memberCount += newMemory.members - oldMemory.members;
      this.#bytes += newMemory.bytes - oldMemory.bytes;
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
  growthTo(after: Group): MemoryGrowth {
    const before = this.#groups.get(after.groupId);
    return before === after ? NO_GROWTH : computeGrowth(this.#measure(before), this.#measure(after));
  }

  /**
   * State left by departed members counts as one member. Otherwise a client could get a full fair share each
   * time it joins and leaves.
   */
  #measure(group: Group | undefined): MemberMemory {
    const bytes = group === undefined ? 0 : this.#estimateBytes(group);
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
    const update = this.#serde.read(record);
    if (update === undefined) return undefined;
    const { groupId } = update;
    const before = this.#groups.get(groupId);
    const group = update.apply(before);
    if (group === undefined) {
      if (this.#groups.delete(groupId)) this.timers.remove(groupId);
      return undefined;
    }
    this.#groups.set(groupId, group);
    return before === undefined ? groupId : undefined;
  }

  applyChange({ groupId, transient, timers, nowMs, deadlinesHandled }: ModernGroupChange<Group>): void {
    const group = this.#groups.get(groupId);
    if (group === undefined) {
      this.timers.remove(groupId);
      return;
    }
    if (transient !== undefined) this.#groups.set(groupId, { ...group, ...transient });
    this.timers.start(groupId, timers, nowMs);
    // Group-level timers use the empty member ID.
    const isKnown = (memberId: string): boolean => memberId === '' || group.members.has(memberId);
    if (deadlinesHandled === true) this.timers.reschedule(groupId, nowMs, isKnown);
  }

  /** Starts the timers of members that have none, after loading or after a rollback restored them. */
  restoreTimers(nowMs: number, createTimers: (groupId: string, member: Member) => readonly TimerStart[]): void {
    for (const { groupId, members } of this.#groups.values()) {
      const timers = [...members.values()].flatMap((member) => createTimers(groupId, member));
      this.timers.start(
        groupId,
        timers.map((timer) => ({ ...timer, unlessRunning: true })),
        nowMs,
      );
    }
  }
}
