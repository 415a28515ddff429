// Estimates and limits the memory used by group members. Heap usage is much larger than wire size. For
// example, a protocol entry that takes four bytes in a JoinGroup request becomes an object, a string, a
// buffer and two map entries.
//
// Clients choose their own session timeouts, so session expiry alone does not bound the memory. All members
// therefore share one memory limit. Above the limit, a new member is rejected if it needs more than a fair
// share, which is the limit divided by the number of members. Members that need less are still admitted. The
// total can therefore exceed the limit, but the excess grows only logarithmically with the number of members.
//
// Invariant: the limit is checked against the memory that a request adds to the coordinator's state, not
// against the request size. A 100-byte heartbeat can cause a member to be assigned 10,000 partitions.

// These types are declared here instead of imported, because classic-group.ts imports this module.
interface MemberProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

interface ClassicGroup {
  readonly members: { readonly size: number; readonly bytes: number };
  readonly pendingJoin: ReadonlySet<string>;
  readonly subscribedTopics: { readonly bytes: number } | undefined;
}

const MEMBER_BYTES = 1500;
const PROTOCOL_BYTES = 400;
/** Estimated size of a member ID that was issued but not yet used. */
const PENDING_MEMBER_BYTES = 300;

export function protocolBytes(protocols: readonly MemberProtocol[]): number {
  let bytes = protocols.length * PROTOCOL_BYTES;
  for (const { name, metadata } of protocols) bytes += name.length + metadata.byteLength;
  return bytes;
}

export function memberBytes(member: {
  readonly protocols: readonly MemberProtocol[];
  readonly assignment?: Uint8Array;
  readonly memberId?: string;
  readonly groupInstanceId?: string | null;
  readonly clientId?: string;
}): number {
  const { memberId, groupInstanceId, clientId, protocols, assignment } = member;
  const idBytes = (memberId?.length ?? 0) + (groupInstanceId?.length ?? 0) + (clientId?.length ?? 0);
  return MEMBER_BYTES + idBytes + protocolBytes(protocols) + (assignment?.byteLength ?? 0);
}

const PENDING_BYTES_CACHE = new WeakMap<object, number>();

/**
 * Estimates the memory of pending member IDs. The estimate includes the length of each ID, because an ID
 * starts with the client ID, whose length the client chooses.
 */
function pendingBytes(memberIds: ReadonlySet<string>): number {
  if (memberIds.size === 0) return 0;
  let bytes = PENDING_BYTES_CACHE.get(memberIds);
  if (bytes === undefined) {
    bytes = memberIds.size * PENDING_MEMBER_BYTES;
    for (const { length } of memberIds) bytes += length;
    PENDING_BYTES_CACHE.set(memberIds, bytes);
  }
  return bytes;
}

/** A member count and the memory that those members use. */
export interface MemberMemory {
  readonly members: number;
  readonly bytes: number;
}

export const NO_MEMBERS: MemberMemory = { members: 0, bytes: 0 };

export function classicGroupMemory(group: ClassicGroup | undefined): MemberMemory {
  if (group === undefined) return NO_MEMBERS;
  const { members, pendingJoin, subscribedTopics } = group;
  return {
    members: members.size + pendingJoin.size,
    bytes: members.bytes + pendingBytes(pendingJoin) + (subscribedTopics?.bytes ?? 0),
  };
}

/** The memory that a change to a group would add. */
export interface MemoryGrowth {
  readonly bytes: number;
  /**
   * The size that is compared with the fair share (the memory limit divided by the number of members).
   * `computeGrowth` uses the group's average memory per member after the change, or `bytes` if that is
   * larger. Memory that is already in use is included, so that a member cannot exceed its fair share in many
   * small steps.
   */
  readonly bytesPerMember: number;
  /** True if the change adds a member. */
  readonly addsMember: boolean;
}

export const NO_GROWTH: MemoryGrowth = { bytes: 0, bytesPerMember: 0, addsMember: false };

/** Computes the memory growth of one group from its usage before and after a change. */
export function computeGrowth(before: MemberMemory, after: MemberMemory): MemoryGrowth {
  const bytes = after.bytes - before.bytes;
  const bytesPerMember = Math.max(bytes, after.bytes / Math.max(1, after.members));
  return { bytes, bytesPerMember, addsMember: after.members > before.members };
}

/**
 * A change that adds no member may use up to this many times the fair share. A flood of new members shrinks
 * the fair share to the size of the smallest possible member, but existing members must still be able to
 * rebalance.
 */
const EXISTING_MEMBER_SHARE_FACTOR = 4;

export function fitsMemoryLimit(
  { bytes, bytesPerMember, addsMember }: MemoryGrowth,
  used: MemberMemory,
  maxBytes: number,
): boolean {
  const fairShare = maxBytes / (used.members + 1);
  return (
    used.bytes + bytes <= maxBytes ||
    bytesPerMember <= (addsMember ? fairShare : EXISTING_MEMBER_SHARE_FACTOR * fairShare)
  );
}

const TEXT_BYTES = 60;
const TEXT_BYTES_CACHE = new WeakMap<object, number>();

/**
 * Estimates the memory used by an object's strings, string arrays and arrays of objects with strings. The
 * result is cached, so the object must not change afterwards.
 */
export function textBytes(fields: object): number {
  let bytes = TEXT_BYTES_CACHE.get(fields);
  if (bytes === undefined) {
    bytes = 0;
    for (const value of Object.values(fields) as unknown[])
      if (typeof value === 'string') bytes += value.length;
      else if (Array.isArray(value))
        for (const item of value as readonly unknown[]) {
          const texts = typeof item === 'object' && item !== null ? Object.values(item) : [item];
          for (const text of texts) bytes += typeof text === 'string' ? TEXT_BYTES + text.length : 0;
        }
    TEXT_BYTES_CACHE.set(fields, bytes);
  }
  return bytes;
}
