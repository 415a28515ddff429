// All groups of one kind of one partition of `__consumer_offsets`, where each group is a value (MemberGroup): what their records say, what changes without a
// record, and when something is due.
import type { CoordinatorRecord } from '../coordinator-log.ts';
import { UndoMap, type UndoLog } from '../undo-log.ts';
import { MemberTimers, type TimerStart } from './consumer/member-timers.ts';
import type { GroupFormat } from './group-format.ts';
import type { MemberGroup } from './member-group.ts';
import { growthOf, NO_GROWTH, NO_MEMBERS, type Growth, type MemberMemory } from './member-memory.ts';

/** What changes of a group without a record. */
export interface MemberGroupChange<Group> {
  readonly groupId: string;
  /** Parts of the group that no record holds. */
  readonly unstored?: Partial<Group>;
  readonly timers: readonly TimerStart[];
  readonly nowMs: number;
  /** What was due by `nowMs` has been dealt with. */
  readonly settled?: boolean;
}

export class MemberGroups<Member, Group extends MemberGroup<Member>> {
  readonly timers = new MemberTimers();
  readonly #format: GroupFormat<Member, Group>;
  readonly #groups: UndoMap<string, Group>;
  readonly #bytesOf: (group: Group) => number;
  #memberCount = 0;
  #bytes = 0;
  #idBytes = 0;

  /** @param bytesOf members with all that their group knows, as an estimate */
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

  /** Of the names of the groups. */
  get idBytes(): number {
    return this.#idBytes;
  }

  /** What the group would take more in memory. */
  growthTo(after: Group): Growth {
    const before = this.#groups.get(after.groupId);
    return before === after ? NO_GROWTH : growthOf(this.#memoryOf(before), this.#memoryOf(after));
  }

  /** What members have left behind counts as one of them: otherwise each who came and went would find a whole share. */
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

  /** What a record says is so from now on. Returns the id of a group that it made. */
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
    // Timers of the group itself are under no member's name.
    const isKnown = (memberId: string): boolean => memberId === '' || group.members.has(memberId);
    if (settled === true) this.timers.settle(groupId, nowMs, isKnown);
  }

  /** Timers for all members that have none: after a start, and after a roll back brought members back. */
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
