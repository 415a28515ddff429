// Verifies a copy whose last batch compaction has removed from the source. It compares the latest earlier
// batch that both logs still have.
//
//   copy     [ a ][ b ][ c ]
//   source   [ a ][ x ]     [ y ]      restored after a, and compacted since; b and x are compared
//
// Invariant: the number of requests is logarithmic in the distance to that batch.
import type { CallOptions } from '@moldau/client/admin';
import { partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { type MirroredLog, MirrorError } from '@moldau/protocol/mirror';
import { batchNextOffset } from '@moldau/protocol/records';
import type { PartitionLeader, Site } from '../site/site.ts';
import { batchIdentity, type BatchIdentity, isSameBatch } from './batch-identity.ts';

/** The copy seldom lacks a batch that the source has, because the source has compacted further. */
const MAX_CANDIDATES = 10;

type ReadBatch = (offset: number) => Promise<Uint8Array | undefined>;

/** Resolves to the offset of a batch that differs, or to undefined if there is no sign of a difference. */
export async function findDifferentBatch(
  log: MirroredLog,
  source: Site,
  at: PartitionLeader,
  call: CallOptions,
): Promise<number | undefined> {
  await log.flush();
  const sourceStart = (await source.offsets([at], 'start', call)).get(partitionKey(at))!;
  if (typeof sourceStart === 'string') throw new MirrorError(ErrorCode.OFFSET_NOT_AVAILABLE, sourceStart);
  const start = Math.max(sourceStart, log.startOffset);
  for (let end = log.endOffset, round = 0; round < MAX_CANDIDATES; round++) {
    const theirs = await findLastBatch((offset) => source.readBatch(at, offset, call), start, end);
    if (theirs === undefined || theirs.baseOffset < start) break;
    const bytes = await log.readBatch(theirs.baseOffset);
    const ours = bytes && batchIdentity(bytes);
    if (ours !== undefined && ours.baseOffset <= theirs.lastOffset)
      return isSameBatch(ours, theirs) ? undefined : theirs.baseOffset;
    end = theirs.baseOffset;
  }
  return undefined;
}

/** Searches backwards in growing steps, and then by bisection. Fillers do not count. */
async function findLastBatch(
  read: ReadBatch,
  start: number,
  end: number,
): Promise<BatchIdentity | undefined> {
  let last: BatchIdentity | undefined;
  // Any later batch than `last` has an offset in `low..high`.
  for (let [low, high, step] = [start, end, 1]; low < high; step *= 2) {
    const offset = Math.max(high - step, Math.floor((low + high) / 2));
    const found = await findFirstBatch(read, offset, high);
    if (found === undefined) high = offset;
    else [last, low] = [found, Math.max(found.lastOffset, offset) + 1];
  }
  return last;
}

async function findFirstBatch(
  read: ReadBatch,
  start: number,
  end: number,
): Promise<BatchIdentity | undefined> {
  for (let offset = start; offset < end;) {
    const bytes = await read(offset);
    if (bytes === undefined) break;
    const identity = batchIdentity(bytes);
    if (identity !== undefined) return identity.baseOffset < end ? identity : undefined;
    offset = Math.max(batchNextOffset(bytes, 0), offset + 1);
  }
  return undefined;
}
