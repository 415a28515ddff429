// Estimates and limits the memory used by group members. Heap usage is much larger than wire size. For
// example, a four-byte protocol becomes an object, a string, a buffer and two map entries.
//
// Clients choose their own session timeouts, so all members share one memory limit. Above the limit, a member
// that needs more than a fair share is rejected. Ordinary members are still admitted, and the resulting
// overshoot is logarithmic in their number.
//
// Invariant: the limit is checked against what a decision adds, not against the request size. A 100-byte
// heartbeat can be assigned 10,000 partitions.

// Structural types, because the classic group module imports this one.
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
  const names = (memberId?.length ?? 0) + (groupInstanceId?.length ?? 0) + (clientId?.length ?? 0);
  return MEMBER_BYTES + names + protocolBytes(protocols) + (assignment?.byteLength ?? 0);
}

const PENDING_BYTES_CACHE = new WeakMap<object, number>();

/** Counts the length of each ID, because it starts with a client ID of arbitrary length. */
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

/** The memory that a decision would add. */
export interface MemoryGrowth {
  readonly bytes: number;
  /**
   * Per-member usage after the change, which is compared with the fair share. Using the total prevents a
   * member from exceeding its share in many small steps.
   */
  readonly bytesPerMember: number;
  /** True if the decision adds a member. */
  readonly addsMember: boolean;
}

export const NO_GROWTH: MemoryGrowth = { bytes: 0, bytesPerMember: 0, addsMember: false };

/** Computes the growth of one group. */
export function computeGrowth(before: MemberMemory, after: MemberMemory): MemoryGrowth {
  const bytes = after.bytes - before.bytes;
  const bytesPerMember = Math.max(bytes, after.bytes / Math.max(1, after.members));
  return { bytes, bytesPerMember, addsMember: after.members > before.members };
}

/**
 * Existing members may use this multiple of the fair share. A flood of new members shrinks the share to the
 * minimum member size, but existing members must still be able to rebalance.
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
