// The state, serialization and storage that share groups (KIP-932) and streams groups (KIP-1071) have in
// common. A group is an immutable value. Elsewhere, "modern group" means any non-classic group and so
// includes consumer groups (KIP-848). Consumer groups do not use this module, and are implemented in
// `consumer/`.
//
// A group is stored as several records of `__consumer_offsets`, and an update writes only the records whose
// values changed.
//
//   per member   metadata | target assignment | current assignment
//   per group    group epoch | target assignment epoch | records specific to the group type
//
// Invariants:
// - A tombstone never recreates a deleted group.
// - The tombstone for the group epoch record deletes the group.
import { type Codec, Reader } from '@moldau/protocol';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import { type UndoLog, UndoMap } from '../runtime/undo-log.ts';
import {
  computeGrowth,
  type MemberMemory,
  type MemoryGrowth,
  NO_GROWTH,
  NO_MEMBERS,
} from './member-memory.ts';
import type { TargetPartitions } from './member-partitions.ts';
import { MemberTimers, type TimerStart } from './member-timers.ts';
import { decodeValue, encode } from '../runtime/record-codec.ts';

export interface ModernGroup<Member> {
  readonly groupId: string;
  readonly groupEpoch: number;
  /** Hash of the metadata of the group's topics, as of `groupEpoch`. */
  readonly metadataHash: bigint;
  readonly assignmentEpoch: number;
  /**
   * When the target assignment was computed, in milliseconds since the Unix epoch. 0 for a new or emptied
   * group, whose next assignment does not wait for the assignment interval.
   */
  readonly assignedAtMs: number;
  readonly members: ReadonlyMap<string, Member>;
  /** The target assignment of each member. */
  readonly targets: ReadonlyMap<string, TargetPartitions>;
}

/** The initial fields of a new group. */
export const NEW_MODERN_GROUP = {
  groupEpoch: 1,
  metadataHash: 0n,
  assignmentEpoch: 1,
  assignedAtMs: 0,
  members: new Map<string, never>(),
  targets: new Map<string, never>(),
};

/** Removes members and bumps the group epoch, so that their partitions are reassigned. */
export function withoutMembers<Group extends ModernGroup<unknown>>(
  group: Group,
  memberIds: readonly string[],
): Group {
  const members = new Map(group.members);
  const targets = new Map(group.targets);
  for (const memberId of memberIds) {
    members.delete(memberId);
    targets.delete(memberId);
  }
  const groupEpoch = group.groupEpoch + 1;
  // An empty group has nothing to assign, so its target assignment is up to date. The next member to join is
  // assigned without waiting for the assignment interval.
  const assignment = members.size === 0 ? { assignmentEpoch: groupEpoch, assignedAtMs: 0 } : {};
  return { ...group, members, targets, groupEpoch, ...assignment };
}

/** The version of every key and value. */
const VERSION = 0;

/** The codec for one record type, which stores some fields of a group or member. */
export interface RecordType<State> {
  readonly type: number;
  readonly encodeKey: (keyFields: Partial<RecordKey>) => Uint8Array;
  readonly readKey: (reader: Reader) => RecordKey;
  readonly write: (source: State) => Uint8Array;
  readonly read: (value: Uint8Array) => Partial<State>;
}

export interface RecordKey {
  readonly groupId: string;
  /** Empty for a group-level record. */
  readonly memberId: string;
}

export const defineRecordType = <State, Key, Value>(
  type: number,
  key: Codec<Key>,
  value: Codec<Value>,
  {
    write,
    read,
  }: { readonly write: (source: State) => Value; readonly read: (value: Value) => Partial<State> },
): RecordType<State> => ({
  type,
  encodeKey: (keyFields) => encode(key, type, VERSION, keyFields as Key),
  readKey: (reader) => ({ groupId: '', memberId: '', ...key.decode(reader, VERSION) }),
  write: (source) => encode(value, VERSION, VERSION, write(source)),
  read: (bytes) => read(decodeValue(value, bytes)),
});

/** The target assignment epoch record, which has the same fields for every group type. */
export const defineTargetEpochRecord = <Key>(
  type: number,
  key: Codec<Key>,
  value: Codec<{ assignmentEpoch: number; assignmentTimestamp: number }>,
): RecordType<Pick<ModernGroup<never>, 'assignmentEpoch' | 'assignedAtMs'>> =>
  defineRecordType(type, key, value, {
    write: ({ assignmentEpoch, assignedAtMs: assignmentTimestamp }) => ({
      assignmentEpoch,
      assignmentTimestamp,
    }),
    read: ({ assignmentEpoch, assignmentTimestamp: assignedAtMs }) => ({ assignmentEpoch, assignedAtMs }),
  });

/** A member's target assignment. */
export interface Target {
  readonly target: TargetPartitions;
}

/** A decoded record, as an update to one group. */
export interface GroupUpdate<Group> {
  readonly groupId: string;
  /**
   * Returns the updated group. Undefined, as the argument or the result, means that the group does not exist.
   */
  apply(group: Group | undefined): Group | undefined;
}

export interface ModernGroupSerdeOptions<Member, Group> {
  readonly newGroup: (groupId: string) => Group;
  readonly newMember: (memberId: string) => Member;
  readonly metadata: RecordType<Member>;
  readonly target: RecordType<Target>;
  readonly assignment: RecordType<Member>;
  readonly epoch: RecordType<Group>;
  /** The remaining group-level record types. */
  readonly others: readonly RecordType<Group>[];
}

export class ModernGroupSerde<Member, Group extends ModernGroup<Member>> {
  readonly #options: ModernGroupSerdeOptions<Member, Group>;

  constructor(options: ModernGroupSerdeOptions<Member, Group>) {
    this.#options = options;
  }

  /**
   * Returns the records that turn `before` into `after`. `before` is undefined for a new group, and `after`
   * is undefined for a deleted group.
   */
  diff(groupId: string, before: Group | undefined, after: Group | undefined): CoordinatorRecord[] {
    const { newGroup, metadata, target, assignment, epoch, others } = this.#options;
    const oldGroup = before ?? newGroup(groupId);
    const updatedGroup = after ?? newGroup(groupId);
    const records: CoordinatorRecord[] = [];
    for (const memberId of oldGroup.members.keys()) {
      if (updatedGroup.members.has(memberId)) continue;
      for (const recordType of [assignment, target, metadata])
        records.push({ key: recordType.encodeKey({ groupId, memberId }), value: null });
    }
    if (after === undefined) {
      for (const recordType of [...others, epoch])
        records.push({ key: recordType.encodeKey({ groupId }), value: null });
      return records;
    }
    for (const [memberId, member] of updatedGroup.members)
      records.push(
        ...recordIfChanged(metadata, { groupId, memberId }, oldGroup.members.get(memberId), member),
      );
    for (const recordType of [epoch, ...others])
      records.push(...recordIfChanged(recordType, { groupId }, before, updatedGroup));
    for (const [memberId, to] of updatedGroup.targets) {
      const from = oldGroup.targets.get(memberId);
      if (from !== to)
        records.push(
          ...recordIfChanged(
            target,
            { groupId, memberId },
            from === undefined ? undefined : { target: from },
            {
              target: to,
            },
          ),
        );
    }
    for (const [memberId, member] of updatedGroup.members)
      records.push(
        ...recordIfChanged(assignment, { groupId, memberId }, oldGroup.members.get(memberId), member),
      );
    return records;
  }

  /**
   * Decodes a record. Returns undefined if it belongs to another group type.
   * @throws DecodeError if the record is malformed
   */
  read({ key, value }: CoordinatorRecord): GroupUpdate<Group> | undefined {
    const reader = new Reader(key);
    const type = reader.int16('type');
    const { metadata, target, assignment, epoch, others } = this.#options;
    for (const recordType of [metadata, assignment])
      if (recordType.type === type) return this.#memberUpdate(recordType, recordType.readKey(reader), value);
    if (target.type === type) return this.#targetUpdate(target.readKey(reader), value);
    const groupRecordType = [epoch, ...others].find((other) => other.type === type);
    if (groupRecordType === undefined) return undefined;
    const { groupId } = groupRecordType.readKey(reader);
    const read = value === null ? undefined : groupRecordType.read(value);
    const isDeletion = groupRecordType === epoch && value === null;
    return { groupId, apply: (group) => (isDeletion ? undefined : this.#update(group, groupId, read)) };
  }

  #update(group: Group | undefined, groupId: string, change: Partial<Group> | undefined): Group | undefined {
    return change === undefined ? group : { ...(group ?? this.#options.newGroup(groupId)), ...change };
  }

  #memberUpdate(
    recordType: RecordType<Member>,
    { groupId, memberId }: RecordKey,
    value: Uint8Array | null,
  ): GroupUpdate<Group> {
    const fields = value === null ? undefined : recordType.read(value);
    return {
      groupId,
      apply: (group) => {
        if (group === undefined && fields === undefined) return undefined;
        const members = new Map(group?.members);
        // A removed member has one tombstone for each of its records. The first tombstone removes the member.
        if (fields === undefined) members.delete(memberId);
        else
          members.set(memberId, {
            ...(members.get(memberId) ?? this.#options.newMember(memberId)),
            ...fields,
          });
        return this.#update(group, groupId, { members } as unknown as Partial<Group>);
      },
    };
  }

  #targetUpdate({ groupId, memberId }: RecordKey, value: Uint8Array | null): GroupUpdate<Group> {
    const target = value === null ? undefined : this.#options.target.read(value).target;
    return {
      groupId,
      apply: (group) => {
        if (group === undefined && target === undefined) return undefined;
        const targets = new Map(group?.targets);
        if (target === undefined) targets.delete(memberId);
        else targets.set(memberId, target);
        return this.#update(group, groupId, { targets } as unknown as Partial<Group>);
      },
    };
  }
}

/**
 * Returns a list with the record for `after`, or an empty list if `before` and `after` serialize to the same
 * value.
 */
function recordIfChanged<State>(
  { encodeKey, write }: RecordType<State>,
  keyFields: Partial<RecordKey>,
  before: State | undefined,
  after: State,
): CoordinatorRecord[] {
  if (before === after) return [];
  const value = write(after);
  if (before !== undefined && Buffer.compare(write(before), value) === 0) return [];
  return [{ key: encodeKey(keyFields), value }];
}

/** A change to a group that is kept only in memory and writes no record. */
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
  /** Called when a record increases a group's epoch. */
  onEpochBump: () => void = () => {};

  /** @param estimateBytes estimates the memory used by a group and its members */
  constructor(
    undo: UndoLog,
    serde: ModernGroupSerde<Member, Group>,
    estimateBytes: (group: Group) => number,
  ) {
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
   * Returns the group's member count and estimated size, for the memory limit on members. An empty group that
   * still holds state counts as one member, so that a client cannot accumulate memory by repeatedly joining
   * and leaving.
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
    if (group.groupEpoch > (before ?? NEW_MODERN_GROUP).groupEpoch) this.onEpochBump();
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

  /**
   * Starts each member timer that is not already running. Call this after loading, or after a rollback has
   * restored members.
   */
  restoreTimers(
    nowMs: number,
    createTimers: (groupId: string, member: Member) => readonly TimerStart[],
  ): void {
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
