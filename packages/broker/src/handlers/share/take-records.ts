// Acquires records for one share group member from the partitions of its session. Waits until records are
// available or the request times out.
//
// 1. Read each partition from its next available record, up to the request's limits.
// 2. Acquire the records synchronously. If other members acquired them first, read again.
// 3. If there are none, wait in each partition's queue. A member that leaves the queue wakes the next one.
//
// Invariants: nothing is acquired for a session that has ended, because the records would stay locked until
// the lock expires.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { AbortedTransaction } from '../../log/aborted-transaction.ts';
import type { LogSlice } from '../../log/partition-log.ts';
import type { PartitionImage } from '../../image/image.ts';
import type { AcquiredRange } from '../../share/delivery.ts';
import type { SharePartition } from '../../share/share-partition.ts';
import type { SessionPartition, ShareSession } from '../../share/share-sessions.ts';
import { MAX_MISFITS, isMisfit, readSlice } from '../fetch/read-targets.ts';
import type { RequestContext, Services } from '../services.ts';
import { batchesOf, bytesOf } from './read-share.ts';
import { readableShare } from './share-session-request.ts';

export interface TakeLimits {
  readonly maxWaitMs: number;
  readonly minBytes: number;
  readonly maxBytes: number;
  readonly maxRecords: number;
  readonly batchSize: number;
  readonly strict: boolean;
}

/** The result for one partition. */
export interface TakenRecords {
  readonly partition: SessionPartition;
  readonly error: ErrorCode;
  /** The partition's metadata, if it exists. Used to name the leader. */
  readonly image: PartitionImage | undefined;
  readonly acquired: readonly AcquiredRange[];
  readonly records: readonly Uint8Array[];
}

interface Read {
  readonly partition: SessionPartition;
  readonly share: SharePartition;
  readonly image: PartitionImage | undefined;
  readonly fromOffset: number;
  readonly slice: LogSlice;
  readonly aborted: readonly AbortedTransaction[];
}

interface Pass {
  readonly shares: ReadonlySet<SharePartition>;
  readonly failed: readonly TakenRecords[];
  readonly reads: readonly Read[];
  readonly byteLength: number;
}

/** Partitions with neither records nor an error are omitted. */
export async function takeRecords(
  services: Services,
  context: RequestContext,
  session: ShareSession,
  limits: TakeLimits,
): Promise<readonly TakenRecords[]> {
  let wait: ReturnType<Services['delayedFetches']['open']>;
  let shares: ReadonlySet<SharePartition> = new Set();
  let over = limits.maxWaitMs <= 0;
  const forget = context.onClosed(() => wait?.end('closed'));
  try {
    for (;;) {
      const maxBytes = await context.answerRoom(Math.max(1, limits.maxBytes));
      const pass = await read(services, context, session, { ...limits, maxBytes });
      shares = pass.shares;
      if (session.ended) return release(pass, []);
      if (over || pass.failed.length > 0 || pass.byteLength >= limits.minBytes) {
        const taken = [...pass.failed, ...acquire(pass, session, limits)];
        if (taken.length > 0) {
          context.onSent(() => release(pass, []));
          return taken;
        }
        // Other members acquired the records, or none were deliverable. Either way, the next read starts
        // further on.
        if (pass.byteLength > 0) {
          release(pass, []);
          continue;
        }
      }
      release(pass, []);
      if (over) return [];
      if (wait === undefined) {
        // Read once more after registering, in case records arrived in between.
        wait = services.waitingFetches.open(shares, limits.maxWaitMs);
        if (wait === undefined) return [];
        continue;
      }
      await context.answerRoom(0);
      const reason = await wait.next();
      if (reason === 'closed') return [];
      over = reason === 'time';
    }
  } finally {
    forget();
    wait?.end('closed');
    for (const share of shares) share.wake();
  }
}

async function read(
  services: Services,
  context: RequestContext,
  session: ShareSession,
  { maxBytes }: TakeLimits,
): Promise<Pass> {
  const shares = new Set<SharePartition>();
  const failed: TakenRecords[] = [];
  const reads: Read[] = [];
  let byteLength = 0;
  let misfits = 0;
  // Copy, because the session may change while this function yields.
  const partitions = session.partitions.values().toArray();
  for (const partition of partitions) {
    const pause = services.turns.pause(context.connection);
    if (pause !== undefined) await pause;
    const led = readableShare(services, context, partition);
    const fail = (error: ErrorCode): number =>
      failed.push({ partition, error, image: led.image, acquired: [], records: [] });
    if (led.partition === undefined) {
      fail(led.error);
      continue;
    }
    const id = { groupId: session.groupId, ...partition };
    const opened = services.shares.partitions.get(id, {
      partition: led.partition,
      leaderEpoch: led.image.leaderEpoch,
    });
    const share = opened instanceof Promise ? await opened : opened;
    if (typeof share === 'number') {
      fail(share);
      continue;
    }
    shares.add(share);
    const fromOffset = share.nextOffset;
    const room = maxBytes - byteLength;
    if (fromOffset === undefined || room <= 0 || misfits === MAX_MISFITS) continue;
    const readLimits = { maxBytes: room, atLeastOneBatch: byteLength === 0, upToOffset: share.deliveredTo };
    const found = await readSlice(services, share.partition, fromOffset, readLimits, share.readsCommitted);
    if (found.error !== ErrorCode.NONE) fail(found.error);
    reads.push({ partition, share, image: led.image, fromOffset, ...found });
    byteLength += found.slice.byteLength;
    if (byteLength > 0 && fromOffset < share.deliveredTo && isMisfit(found)) misfits += 1;
  }
  return { shares, failed, reads, byteLength };
}

function acquire({ reads }: Pass, session: ShareSession, limits: TakeLimits): TakenRecords[] {
  const taken: TakenRecords[] = [];
  let left = limits.maxRecords;
  for (const { partition, share, image, fromOffset, slice, aborted } of reads) {
    if (left <= 0) break;
    const acquired = share.acquire({
      memberId: session.memberId,
      maxRecords: left,
      batchSize: limits.batchSize,
      strict: limits.strict,
      fromOffset,
      batches: batchesOf(slice.buffers, aborted),
    });
    if (acquired.length === 0) continue;
    for (const { firstOffset, lastOffset } of acquired) left -= lastOffset - firstOffset + 1;
    const records = bytesOf(slice.buffers, acquired);
    taken.push({ partition, error: ErrorCode.NONE, image, acquired, records });
    session.rotate(partition);
  }
  return taken;
}

/** Releases the pooled buffers of a pass. */
function release<Result>({ reads }: Pass, result: Result): Result {
  for (const { slice } of reads) for (const memory of slice.memory ?? []) memory.release();
  return result;
}
