// What the members of groups take in memory, as estimates: a protocol of four bytes on the wire becomes an object with a name, a buffer and places in
// two tables.
//
// Members stay as long as they say, so all of them together have a limit. Beyond it whoever asks for more than an equal share is turned away, and ordinary
// members still come in: what that adds grows with the logarithm of their number.
//
// Must stay true: room is asked for what a decision would add, not for what its request has: a heartbeat of 100 bytes may be given 10,000 partitions.
import type { ClassicGroup } from './classic-group.ts';
import type { MemberProtocol } from './classic-member.ts';

const MEMBER_BYTES = 1500;
const PROTOCOL_BYTES = 400;
/** An id that was given out to somebody who has not come back with it. */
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

const KNOWN_PENDING = new WeakMap<object, number>();

/** Each begins with what its client calls itself. */
function pendingBytes(memberIds: ReadonlySet<string>): number {
  if (memberIds.size === 0) return 0;
  let bytes = KNOWN_PENDING.get(memberIds);
  if (bytes === undefined) {
    bytes = memberIds.size * PENDING_MEMBER_BYTES;
    for (const { length } of memberIds) bytes += length;
    KNOWN_PENDING.set(memberIds, bytes);
  }
  return bytes;
}

/** Members, and what they take. */
export interface MemberMemory {
  readonly members: number;
  readonly bytes: number;
}

export const NO_MEMBERS: MemberMemory = { members: 0, bytes: 0 };

export function memoryOfClassic(group: ClassicGroup | undefined): MemberMemory {
  if (group === undefined) return NO_MEMBERS;
  const { members, pendingJoin, subscribedTopics } = group;
  return {
    members: members.size + pendingJoin.size,
    bytes: members.bytes + pendingBytes(pendingJoin) + (subscribedTopics?.bytes ?? 0),
  };
}

/** What a decision would add. */
export interface Growth {
  readonly bytes: number;
  /** What a member would have then, which is to be its share at most: many small steps lead no further than one. */
  readonly ofMember: number;
  /** It lets somebody in. */
  readonly admits: boolean;
}

export const NO_GROWTH: Growth = { bytes: 0, ofMember: 0, admits: false };

/** Of one group. */
export function growthOf(before: MemberMemory, after: MemberMemory): Growth {
  const bytes = after.bytes - before.bytes;
  const ofMember = Math.max(bytes, after.bytes / Math.max(1, after.members));
  return { bytes, ofMember, admits: after.members > before.members };
}

/** A flood of new members brings an equal share down to the least that a member takes. Those that were there must get through a rebalance all the same. */
const SHARES_OF_KNOWN = 4;

export function hasRoomFor(
  { bytes, ofMember, admits }: Growth,
  held: MemberMemory,
  maxBytes: number,
): boolean {
  const share = maxBytes / (held.members + 1);
  return held.bytes + bytes <= maxBytes || ofMember <= (admits ? share : SHARES_OF_KNOWN * share);
}

const TEXT_BYTES = 60;
const KNOWN_TEXTS = new WeakMap<object, number>();

/** All that a member says of itself (a request, or what is kept of it): texts, and lists of texts or of objects with texts. It is not changed later. */
export function textBytes(said: object): number {
  let bytes = KNOWN_TEXTS.get(said);
  if (bytes === undefined) {
    bytes = 0;
    for (const value of Object.values(said) as unknown[])
      if (typeof value === 'string') bytes += value.length;
      else if (Array.isArray(value))
        for (const one of value as readonly unknown[]) {
          const texts = typeof one === 'object' && one !== null ? Object.values(one) : [one];
          for (const text of texts) bytes += typeof text === 'string' ? TEXT_BYTES + text.length : 0;
        }
    KNOWN_TEXTS.set(said, bytes);
  }
  return bytes;
}
