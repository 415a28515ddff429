// A section is one partition's contribution to a commit: a run of batches from its tail that becomes one row.
import type { Tail } from '../tail.ts';

/** The view of a partition that the group commit needs. */
export interface CommitMember {
  readonly logId: number;
  readonly leaderEpoch: number;
  claim: number;
  readonly tail: Tail;
  /** Total size of the batches from `tail.taken` on. */
  untakenBytes: number;
  /** True while the partition is in the pending queue. */
  waiting: boolean;
  /** The number of in-flight uploads that contain its batches. Later batches must not overtake them. */
  uploads: number;
  /** True once the log is fenced or closed. Its pending batches are not committed. */
  readonly inactive: boolean;
  /** Called when all batches below tail index `upTo` are committed. */
  committed(upTo: number): void;
  /** Called when the partition has another leader. */
  fenced(): void;
}

export interface Section {
  readonly member: CommitMember;
  /** `from` and `upTo` are tail indexes. */
  readonly from: number;
  readonly upTo: number;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly maxTimestamp: number;
  readonly buffers: readonly Uint8Array[];
  readonly length: number;
}

/** Takes pending batches up to `maxBytes`, but at least one. The partition must have a pending batch. */
export function takeSection(member: CommitMember, maxBytes: number): Section {
  const { tail } = member;
  const from = tail.taken;
  const buffers: Uint8Array[] = [];
  let length = 0;
  let maxTimestamp = -1;
  let upTo = from;
  for (; upTo < tail.end; upTo++) {
    const batch = tail.at(upTo);
    if (upTo > from && length + batch.bytes.length > maxBytes) break;
    buffers.push(batch.bytes);
    length += batch.bytes.length;
    if (batch.maxTimestamp > maxTimestamp) maxTimestamp = batch.maxTimestamp;
  }
  tail.taken = upTo;
  member.untakenBytes -= length;
  return {
    member,
    from,
    upTo,
    baseOffset: tail.at(from).baseOffset,
    nextOffset: tail.at(upTo - 1).lastOffset + 1,
    maxTimestamp,
    buffers,
    length,
  };
}
