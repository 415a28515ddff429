// An immutable collection of a classic group's members.
//
// Every join, sync and leave creates a new collection, so a rebalance of n members creates about 3n of them.
// Structural sharing avoids an O(n) copy each time:
//
//   base      an immutable Map that many collections share
//   changes   a small overlay, copied on each update and merged into a new base when it grows
//
// Aggregates that the protocol needs often, such as the number of waiting members, are updated incrementally.
import type { ClassicMember } from './classic-member.ts';
import { memberBytes } from './member-memory.ts';

/** The overlay is merged when its size exceeds both this value and the square root of the base's size. */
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

export class GroupMembers {
  static readonly EMPTY = new GroupMembers(new Map(), new Map(), 0, {
    awaitingJoin: 0,
    supporters: new Map(),
    instances: new Map(),
    bytes: 0,
  });

  readonly size: number;
  readonly #base: ReadonlyMap<string, ClassicMember>;
  /** An undefined value marks a removed member. */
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
    // Keep a removal marker only for members of the base. Otherwise a rejoining member would get its old
    // position.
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
