// The immutable state of a classic group (JoinGroup, SyncGroup, Heartbeat, LeaveGroup) and its members.
//
//           first member joins                    all joined, or timeout
//   Empty ---------------------> PreparingRebalance ------------------> CompletingRebalance
//     ^                            |      ^    ^                           |       |
//     |      no members left       |      |    +---- membership change ----+       | leader's SyncGroup
//     +----------------------------+      |                                        v
//                                         +--------- membership change -------- Stable
//
// Kafka's Dead state is represented by the absence of the group.
//
// The group is written as a GroupMetadataValue when it becomes Empty or Stable. The record holds the
// generation, protocol, leader, and each member's subscription and assignment. PreparingRebalance is also
// stored when a member leaves and others remain. Pending joins, unselected protocols and deadlines exist only
// in memory. After a restart, members of the last stable generation continue without rejoining, and members
// that were rebalancing retry.
//
// Every join, sync and leave creates a new GroupMembers, so a rebalance of n members creates about 3n of
// them. Structural sharing avoids an O(n) copy each time:
//
//   base      an immutable Map that many collections share
//   changes   a small overlay, copied on each update and merged into a new base when it grows
//
// The coordinator needs the members' subscribed topics only to decide which offsets may be deleted. It reads
// just the prefix that all versions of ConsumerProtocolSubscription share, so it also accepts future
// versions:
//
//   version int16 | topic count int32 | per topic: length int16, UTF-8 | fields of later versions
//
// Members can send arbitrary bytes. If the metadata cannot be parsed, the topics are treated as unknown.
//
// Invariants:
// - The leader is a member, unless the group has no members.
// - A member ID is either pending or joined, never both. An instance ID belongs to one member.
// - Members await a join only in PreparingRebalance, and await a sync only in CompletingRebalance.
// - Each completed join phase increments the generation by one.
import { MAX_NAME_LENGTH } from '@moldau/protocol';
import type { ReplyId } from '../../runtime/coordinator-runtime.ts';
import { memberBytes } from '../member-memory.ts';
import { PackedNames } from './packed-names.ts';

/** A protocol that a member supports. The metadata is opaque to the coordinator. */
export interface MemberProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

export interface ClassicMember {
  readonly memberId: string;
  /** The instance ID of a static member (KIP-345), or null for a dynamic member. */
  readonly groupInstanceId: string | null;
  readonly clientId: string;
  /** The client's address in Kafka's format, for example `/127.0.0.1`. */
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  readonly sessionTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
  readonly assignment: Uint8Array;
  /**
   * True until the member completes its first join phase. Unlike an established member, a new member is
   * removed when its session expires, even while its JoinGroup is pending.
   */
  readonly isNew: boolean;
  /**
   * The ID of the member's pending JoinGroup request, if any. The request waits for the join phase to
   * complete.
   */
  readonly awaitingJoin: ReplyId | undefined;
  /**
   * The ID of the member's pending SyncGroup request, if any. The request waits for the leader's assignment.
   */
  readonly awaitingSync: ReplyId | undefined;
}

/**
 * The overlay of changes is merged into a new base map when the overlay's size exceeds both this value and
 * the square root of the base's size.
 */
const MIN_CHANGES_TO_MERGE = 16;

interface Counts {
  /** The number of members with a pending JoinGroup. */
  readonly awaitingJoin: number;
  /** The number of members that support each protocol. */
  readonly supporters: ReadonlyMap<string, number>;
  /** Member ids by instance id. */
  readonly instances: ReadonlyMap<string, string>;
  /** Estimated memory used by the members. */
  readonly bytes: number;
}

type Changes = ReadonlyMap<string, ClassicMember | undefined>;

/**
 * An immutable collection of a classic group's members. Aggregates that the protocol needs often, such as the
 * number of waiting members, are updated incrementally.
 */
export class GroupMembers {
  static readonly EMPTY = new GroupMembers(new Map(), new Map(), 0, {
    awaitingJoin: 0,
    supporters: new Map(),
    instances: new Map(),
    bytes: 0,
  });

  readonly size: number;
  readonly #base: ReadonlyMap<string, ClassicMember>;
  /** The overlay on `#base`, by member ID. An undefined value marks a removed member. */
  readonly #changes: Changes;
  readonly #counts: Counts;

  private constructor(
    base: ReadonlyMap<string, ClassicMember>,
    changes: Changes,
    size: number,
    counts: Counts,
  ) {
    this.#base = base;
    this.#changes = changes;
    this.size = size;
    this.#counts = counts;
  }

  static of(members: Iterable<ClassicMember>): GroupMembers {
    const base = new Map<string, ClassicMember>();
    for (const member of members) base.set(member.memberId, member);
    return new GroupMembers(base, new Map(), base.size, countMembers(base.values()));
  }

  /** The number of members with a pending JoinGroup. */
  get awaitingJoin(): number {
    return this.#counts.awaitingJoin;
  }

  /** Estimated memory used by the members. */
  get bytes(): number {
    return this.#counts.bytes;
  }

  get(memberId: string): ClassicMember | undefined {
    return this.#changes.has(memberId) ? this.#changes.get(memberId) : this.#base.get(memberId);
  }

  has(memberId: string): boolean {
    return this.get(memberId) !== undefined;
  }

  /** Returns the static member with this instance ID. */
  getByInstanceId(groupInstanceId: string): ClassicMember | undefined {
    const memberId = this.#counts.instances.get(groupInstanceId);
    return memberId === undefined ? undefined : this.get(memberId);
  }

  /** How many members support the protocol. */
  countSupporting(protocolName: string): number {
    return this.#counts.supporters.get(protocolName) ?? 0;
  }

  /** Iterates in join order. */
  *values(): Generator<ClassicMember, undefined> {
    for (const [memberId, member] of this.#base) {
      const current = this.#changes.has(memberId) ? this.#changes.get(memberId) : member;
      if (current !== undefined) yield current;
    }
    for (const [memberId, member] of this.#changes)
      if (member !== undefined && !this.#base.has(memberId)) yield member;
  }

  /** Returns a collection with the member added or replaced. */
  with(member: ClassicMember): GroupMembers {
    const before = this.get(member.memberId);
    const counts = recount(this.#counts, before, member);
    return this.#next(
      new Map(this.#changes).set(member.memberId, member),
      this.size + (before === undefined ? 1 : 0),
      counts,
    );
  }

  without(memberId: string): GroupMembers {
    const before = this.get(memberId);
    if (before === undefined) return this;
    const changes = new Map(this.#changes);
    // If the member is in the base, mark it as removed in the overlay. If it is only in the overlay, delete
    // its entry instead. A leftover entry would give the member its old position in the join order if it
    // rejoined.
    if (this.#base.has(memberId)) changes.set(memberId, undefined);
    else changes.delete(memberId);
    return this.#next(changes, this.size - 1, recount(this.#counts, before, undefined));
  }

  /** Removes several members in one pass. Repeated `without` calls would copy the aggregates each time. */
  withoutAll(memberIds: ReadonlySet<string>): GroupMembers {
    const [first, second] = memberIds.values().filter((memberId) => this.has(memberId));
    if (second === undefined) return first === undefined ? this : this.without(first);
    return GroupMembers.of(this.values().filter(({ memberId }) => !memberIds.has(memberId)));
  }

  map(change: (member: ClassicMember) => ClassicMember): GroupMembers {
    return GroupMembers.of(this.values().map(change));
  }

  #next(changes: Changes, size: number, counts: Counts): GroupMembers {
    const next = new GroupMembers(this.#base, changes, size, counts);
    if (changes.size <= MIN_CHANGES_TO_MERGE || changes.size ** 2 <= this.#base.size) return next;
    const base = new Map(next.values().map((member) => [member.memberId, member]));
    return new GroupMembers(base, new Map(), size, counts);
  }
}

function countMembers(members: Iterable<ClassicMember>): Counts {
  let awaitingJoin = 0;
  let bytes = 0;
  const supporters = new Map<string, number>();
  const instances = new Map<string, string>();
  for (const member of members) {
    if (member.awaitingJoin !== undefined) awaitingJoin++;
    bytes += memberBytes(member);
    for (const name of protocolNames(member)) supporters.set(name, (supporters.get(name) ?? 0) + 1);
    if (member.groupInstanceId !== null) instances.set(member.groupInstanceId, member.memberId);
  }
  return { awaitingJoin, supporters, instances, bytes };
}

/** Updates the aggregates when `after` replaces `before`. Either may be undefined. */
function recount(
  counts: Counts,
  before: ClassicMember | undefined,
  after: ClassicMember | undefined,
): Counts {
  const waiting = (member: ClassicMember | undefined): number => (member?.awaitingJoin === undefined ? 0 : 1);
  const awaitingJoin = counts.awaitingJoin - waiting(before) + waiting(after);
  const size = (member: ClassicMember | undefined): number =>
    member === undefined ? 0 : memberBytes(member);
  const bytes = counts.bytes - size(before) + size(after);
  let { supporters, instances } = counts;
  if (before?.protocols !== after?.protocols) {
    const next = new Map(supporters);
    for (const name of protocolNames(before)) next.set(name, (next.get(name) ?? 0) - 1);
    for (const name of protocolNames(after)) next.set(name, (next.get(name) ?? 0) + 1);
    for (const [name, number] of next) if (number === 0) next.delete(name);
    supporters = next;
  }
  const oldInstanceId = before?.groupInstanceId ?? null;
  const newInstanceId = after?.groupInstanceId ?? null;
  if (oldInstanceId !== newInstanceId) {
    const next = new Map(instances);
    if (oldInstanceId !== null) next.delete(oldInstanceId);
    if (newInstanceId !== null && after !== undefined) next.set(newInstanceId, after.memberId);
    instances = next;
  }
  return { awaitingJoin, supporters, instances, bytes };
}

const protocolNames = (member: ClassicMember | undefined): ReadonlySet<string> =>
  new Set(member?.protocols.map(({ name }) => name));

export type ClassicGroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable';

/** When the join phase ends. Times are monotonic milliseconds. */
type JoinDeadline =
  /**
   * The deadline of an empty group's first rebalance. While new members keep joining, the deadline is
   * extended by `delayMs` at a time, for at most `remainingMs` in total.
   */
  | {
      readonly kind: 'initial';
      readonly atMs: number;
      readonly delayMs: number;
      readonly remainingMs: number;
    }
  | { readonly kind: 'rebalance'; readonly atMs: number };

export interface ClassicGroup {
  readonly groupId: string;
  readonly state: ClassicGroupState;
  /**
   * When the group entered its current state, in milliseconds since the Unix epoch. -1 if the group was
   * loaded from a record version without this timestamp.
   */
  readonly stateTimestampMs: number;
  readonly generationId: number;
  /**
   * The protocol type, for example `consumer` or `connect`. Null if the group only has committed offsets and
   * no member has ever joined.
   */
  readonly protocolType: string | null;
  readonly protocolName: string | null;
  readonly leaderId: string | null;
  readonly members: GroupMembers;
  /** Member IDs that were issued (KIP-394) but not yet used to join. */
  readonly pendingJoin: ReadonlySet<string>;
  /** Members that have not fetched their assignment in this generation. */
  readonly pendingSync: ReadonlySet<string>;
  /** True if the group was empty when this join phase began. */
  readonly initialRebalance: boolean;
  /** True if a member has joined since the initial rebalance delay was started or last extended. */
  readonly newMemberAdded: boolean;
  readonly joinDeadline: JoinDeadline | undefined;
  /**
   * The time at which the members that are still in `pendingSync` are removed from the group, in monotonic
   * milliseconds.
   */
  readonly syncDeadlineMs: number | undefined;
  /** The topics that the members of a `consumer` group subscribe to. Undefined if unknown. */
  readonly subscribedTopics: PackedNames | undefined;
}

export const NO_ASSIGNMENT: Uint8Array = new Uint8Array(0);
const NO_MEMBER_IDS: ReadonlySet<string> = new Set();

/** Creates a group without members, for a first join or a first offset commit. */
export function emptyGroup(groupId: string, nowMs: number): ClassicGroup {
  return {
    groupId,
    state: 'Empty',
    stateTimestampMs: nowMs,
    generationId: 0,
    protocolType: null,
    protocolName: null,
    leaderId: null,
    members: GroupMembers.EMPTY,
    pendingJoin: NO_MEMBER_IDS,
    pendingSync: NO_MEMBER_IDS,
    initialRebalance: false,
    newMemberAdded: false,
    joinDeadline: undefined,
    syncDeadlineMs: undefined,
    subscribedTopics: undefined,
  };
}

export type MembershipError = 'UNKNOWN_MEMBER_ID' | 'FENCED_INSTANCE_ID';

/** Looks up a member. Returns FENCED_INSTANCE_ID if the instance ID now belongs to another member. */
export function findMember(
  group: ClassicGroup,
  memberId: string,
  groupInstanceId: string | null,
): ClassicMember | MembershipError {
  if (groupInstanceId !== null) {
    const instanceOwner = group.members.getByInstanceId(groupInstanceId);
    if (instanceOwner === undefined) return 'UNKNOWN_MEMBER_ID';
    if (instanceOwner.memberId !== memberId) return 'FENCED_INSTANCE_ID';
    return instanceOwner;
  }
  return group.members.get(memberId) ?? 'UNKNOWN_MEMBER_ID';
}

export const isLeader = (group: ClassicGroup, memberId: string): boolean => group.leaderId === memberId;

/** The largest rebalance timeout of all members. */
export function rebalanceTimeoutMs(group: ClassicGroup): number {
  let largest = 0;
  for (const member of group.members.values()) largest = Math.max(largest, member.rebalanceTimeoutMs);
  return largest;
}

/** True if every member has rejoined and every issued member ID has been used. */
export const allMembersJoined = (group: ClassicGroup): boolean =>
  group.pendingJoin.size === 0 && group.members.awaitingJoin === group.members.size;

/** Whether a member with these protocols is compatible with the current members. */
export function supportsProtocols(
  group: ClassicGroup,
  protocolType: string,
  protocols: readonly MemberProtocol[],
): boolean {
  if (group.state === 'Empty') return protocolType !== '' && protocols.length > 0;
  if (group.protocolType !== protocolType) return false;
  return protocols.some(({ name }) => group.members.countSupporting(name) === group.members.size);
}

/**
 * Selects a protocol that all members support. Each member votes for the first such protocol in its own list,
 * and the protocol with the most votes wins. Returns undefined if the members have no protocol in common.
 */
export function selectProtocol(group: ClassicGroup): string | undefined {
  const members = [...group.members.values()];
  const votes = new Map<string, number>();
  for (const { name } of members[0]?.protocols ?? [])
    if (group.members.countSupporting(name) === group.members.size) votes.set(name, 0);
  for (const member of members) {
    const choice = member.protocols.find(({ name }) => votes.has(name));
    if (choice !== undefined) votes.set(choice.name, (votes.get(choice.name) ?? 0) + 1);
  }
  let selected: string | undefined;
  for (const [name, count] of votes)
    if (selected === undefined || count > (votes.get(selected) ?? 0)) selected = name;
  return selected;
}

/**
 * Returns the member's metadata for the protocol, or empty bytes if the member does not support that
 * protocol.
 */
export const memberMetadata = (member: ClassicMember, protocolName: string | null): Uint8Array =>
  member.protocols.find(({ name }) => name === protocolName)?.metadata ?? NO_ASSIGNMENT;

/** Returns true if both lists have the same protocol names and metadata, in the same order of preference. */
export function sameProtocols(left: readonly MemberProtocol[], right: readonly MemberProtocol[]): boolean {
  return (
    left.length === right.length &&
    left.every((protocol, index) => {
      const other = right[index];
      return (
        other !== undefined && other.name === protocol.name && sameBytes(other.metadata, protocol.metadata)
      );
    })
  );
}

function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index]);
}

export const CONSUMER_PROTOCOL_TYPE = 'consumer';

const utf8 = new TextDecoder('utf-8', { fatal: true });

/** Returns the topics of one subscription, or undefined if the metadata is malformed. */
export function parseSubscribedTopics(metadata: Uint8Array): string[] | undefined {
  const view = new DataView(metadata.buffer, metadata.byteOffset, metadata.byteLength);
  if (metadata.byteLength < 6 || view.getInt16(0) < 0) return undefined;
  const count = view.getInt32(2);
  let position = 6;
  if (count < 0 || count > (metadata.byteLength - position) / 2) return undefined;
  const topics: string[] = [];
  for (let remaining = count; remaining > 0; remaining--) {
    if (position + 2 > metadata.byteLength) return undefined;
    const length = view.getInt16(position);
    position += 2;
    if (length < 0 || length > MAX_NAME_LENGTH || position + length > metadata.byteLength) return undefined;
    try {
      topics.push(utf8.decode(metadata.subarray(position, position + length)));
    } catch {
      return undefined;
    }
    position += length;
  }
  return topics;
}

/**
 * Returns the topics that any member subscribes to. Returns undefined if the protocol type is not `consumer`
 * or if a member's subscription cannot be parsed.
 */
export function computeSubscribedTopics(group: ClassicGroup): PackedNames | undefined {
  if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return undefined;
  const topics = new Set<string>();
  if (group.members.size === 0) return new PackedNames(topics);
  if (group.protocolName === null) return undefined;
  for (const member of group.members.values()) {
    const memberTopics = parseSubscribedTopics(memberMetadata(member, group.protocolName));
    if (memberTopics === undefined) return undefined;
    for (const topic of memberTopics) topics.add(topic);
  }
  return new PackedNames(topics);
}

/**
 * Returns true if the group subscribes to the topic. A `consumer` group whose subscriptions are unknown
 * counts as subscribed to every topic.
 */
export const isSubscribedTo = (group: ClassicGroup, topic: string): boolean =>
  group.subscribedTopics === undefined
    ? group.protocolType === CONSUMER_PROTOCOL_TYPE
    : group.subscribedTopics.has(topic);
