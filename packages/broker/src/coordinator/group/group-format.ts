// Serializes share groups and streams groups to `__consumer_offsets`. A group is stored as several records,
// and an update writes only the records whose values changed.
//
//   per member   metadata | target assignment | current assignment
//   per group    group epoch | target assignment epoch | records specific to the group type
//
// Invariants:
// - A tombstone never recreates a deleted group.
// - The tombstone for the group epoch record deletes the group.
import type { Codec } from '@moldau/protocol/codec.ts';
import { Reader } from '@moldau/protocol/reader.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { TargetPartitions } from './consumer/member-partitions.ts';
import type { MemberGroup } from './member-group.ts';
import { decodeValue, encode } from './record-codec.ts';

/** The version of every key and value. */
const VERSION = 0;

/** The codec for one record type, which stores some fields of a group or member. */
export interface Part<Of> {
  readonly type: number;
  readonly keyOf: (names: Partial<PartKey>) => Uint8Array;
  readonly readKey: (reader: Reader) => PartKey;
  readonly write: (of: Of) => Uint8Array;
  readonly read: (value: Uint8Array) => Partial<Of>;
}

export interface PartKey {
  readonly groupId: string;
  /** Empty for a group-level record. */
  readonly memberId: string;
}

export const part = <Of, Key, Value>(
  type: number,
  key: Codec<Key>,
  value: Codec<Value>,
  { write, read }: { readonly write: (of: Of) => Value; readonly read: (value: Value) => Partial<Of> },
): Part<Of> => ({
  type,
  keyOf: (names) => encode(key, type, VERSION, names as Key),
  readKey: (reader) => ({ groupId: '', memberId: '', ...key.decode(reader, VERSION) }),
  write: (of) => encode(value, VERSION, VERSION, write(of)),
  read: (bytes) => read(decodeValue(value, bytes)),
});

/** The target assignment epoch record, which has the same fields for every group type. */
export const targetEpochPart = <Key>(
  type: number,
  key: Codec<Key>,
  value: Codec<{ assignmentEpoch: number; assignmentTimestamp: number }>,
): Part<Pick<MemberGroup<never>, 'assignmentEpoch' | 'assignedAtMs'>> =>
  part(type, key, value, {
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
export interface GroupPart<Group> {
  readonly groupId: string;
  /**
   * Returns the updated group. Undefined, as the argument or the result, means that the group does not exist.
   */
  apply(group: Group | undefined): Group | undefined;
}

export interface GroupFormatOptions<Member, Group> {
  readonly newGroup: (groupId: string) => Group;
  readonly newMember: (memberId: string) => Member;
  readonly identity: Part<Member>;
  readonly target: Part<Target>;
  readonly assignment: Part<Member>;
  readonly epoch: Part<Group>;
  /** The remaining group-level record types. */
  readonly others: readonly Part<Group>[];
}

export class GroupFormat<Member, Group extends MemberGroup<Member>> {
  readonly #options: GroupFormatOptions<Member, Group>;

  constructor(options: GroupFormatOptions<Member, Group>) {
    this.#options = options;
  }

  /** Returns the records that turn `before` into `after`. Undefined means that the group does not exist. */
  changes(groupId: string, before: Group | undefined, after: Group | undefined): CoordinatorRecord[] {
    const { newGroup, identity, target, assignment, epoch, others } = this.#options;
    const was = before ?? newGroup(groupId);
    const is = after ?? newGroup(groupId);
    const records: CoordinatorRecord[] = [];
    for (const memberId of was.members.keys()) {
      if (is.members.has(memberId)) continue;
      for (const one of [assignment, target, identity])
        records.push({ key: one.keyOf({ groupId, memberId }), value: null });
    }
    if (after === undefined) {
      for (const one of [...others, epoch]) records.push({ key: one.keyOf({ groupId }), value: null });
      return records;
    }
    for (const [memberId, member] of is.members)
      records.push(...changed(identity, { groupId, memberId }, was.members.get(memberId), member));
    for (const one of [epoch, ...others]) records.push(...changed(one, { groupId }, before, is));
    for (const [memberId, to] of is.targets) {
      const from = was.targets.get(memberId);
      if (from !== to)
        records.push(
          ...changed(target, { groupId, memberId }, from === undefined ? undefined : { target: from }, {
            target: to,
          }),
        );
    }
    for (const [memberId, member] of is.members)
      records.push(...changed(assignment, { groupId, memberId }, was.members.get(memberId), member));
    return records;
  }

  /**
   * Decodes a record. Returns undefined if it belongs to another group type.
   * @throws DecodeError if the record is malformed
   */
  read({ key, value }: CoordinatorRecord): GroupPart<Group> | undefined {
    const reader = new Reader(key);
    const type = reader.int16('type');
    const { identity, target, assignment, epoch, others } = this.#options;
    for (const one of [identity, assignment])
      if (one.type === type) return this.#memberPart(one, one.readKey(reader), value);
    if (target.type === type) return this.#targetPart(target.readKey(reader), value);
    const ofGroup = [epoch, ...others].find((other) => other.type === type);
    if (ofGroup === undefined) return undefined;
    const { groupId } = ofGroup.readKey(reader);
    const read = value === null ? undefined : ofGroup.read(value);
    const isEnd = ofGroup === epoch && value === null;
    return { groupId, apply: (group) => (isEnd ? undefined : this.#with(group, groupId, read)) };
  }

  #with(group: Group | undefined, groupId: string, change: Partial<Group> | undefined): Group | undefined {
    return change === undefined ? group : { ...(group ?? this.#options.newGroup(groupId)), ...change };
  }

  #memberPart(of: Part<Member>, { groupId, memberId }: PartKey, value: Uint8Array | null): GroupPart<Group> {
    const read = value === null ? undefined : of.read(value);
    return {
      groupId,
      apply: (group) => {
        if (group === undefined && read === undefined) return undefined;
        const members = new Map(group?.members);
        // A removed member has several tombstones. The first one removes it.
        if (read === undefined) members.delete(memberId);
        else
          members.set(memberId, {
            ...(members.get(memberId) ?? this.#options.newMember(memberId)),
            ...read,
          });
        return this.#with(group, groupId, { members } as unknown as Partial<Group>);
      },
    };
  }

  #targetPart({ groupId, memberId }: PartKey, value: Uint8Array | null): GroupPart<Group> {
    const target = value === null ? undefined : this.#options.target.read(value).target;
    return {
      groupId,
      apply: (group) => {
        if (group === undefined && target === undefined) return undefined;
        const targets = new Map(group?.targets);
        if (target === undefined) targets.delete(memberId);
        else targets.set(memberId, target);
        return this.#with(group, groupId, { targets } as unknown as Partial<Group>);
      },
    };
  }
}

/** Returns the record for `after`, or nothing if its serialized value is unchanged. */
function changed<Of>(
  { keyOf, write }: Part<Of>,
  names: Partial<PartKey>,
  before: Of | undefined,
  after: Of,
): CoordinatorRecord[] {
  if (before === after) return [];
  const value = write(after);
  if (before !== undefined && Buffer.compare(write(before), value) === 0) return [];
  return [{ key: keyOf(names), value }];
}
