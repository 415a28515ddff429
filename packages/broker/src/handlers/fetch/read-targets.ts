// Reads each partition of a fetch once, within the request's byte limits.
//
// Invariants:
// - The first partition with data returns at least one whole batch, however large. Everything else fits the
//   limits (KIP-74).
// - A read never passes the high watermark (read_uncommitted) or the last stable offset (read_committed).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { batchNextOffset, batchSizeInBytes } from '@moldau/protocol/records/batch-header.ts';
import type { AbortedTransaction } from '../../log/aborted-transaction.ts';
import type { LogSlice, ReadLimits } from '../../log/partition-log.ts';
import { LogError } from '../../log/partition-log.ts';
import type { Partition } from '../../partition/partition.ts';
import { leaderEpochError, type LedPartition } from '../led-partition.ts';
import type { Services } from '../services.ts';
import { nearReplica, readablePartition } from './near-replica.ts';
import { TARGETS_BETWEEN_PAUSES, type FetchTarget, type Pause } from './fetch-targets.ts';
import { UpcomingReads } from './upcoming-reads.ts';

export interface FetchLimits {
  readonly maxBytes: number;
  readonly readCommitted: boolean;
  /** The client's rack (KIP-392), or an empty string. */
  readonly rack: string;
  /** Checked on every fetch, because ACLs can change during a session. */
  mayRead(topic: string): boolean;
  /** Called periodically while reading many partitions. */
  readonly pause: Pause;
}

export interface TargetRead {
  readonly target: FetchTarget;
  readonly error: ErrorCode;
  readonly led: LedPartition;
  readonly highWatermark: number;
  readonly lastStableOffset: number;
  readonly logStartOffset: number;
  readonly diverging: { readonly epoch: number; readonly endOffset: number } | undefined;
  /** The broker that the client should read from instead, or -1. */
  readonly nearReplica: number;
  readonly slice: LogSlice;
  /** The aborted transactions that overlap the slice. Set only for read_committed. */
  readonly aborted: readonly AbortedTransaction[];
}

export interface FetchPass {
  readonly reads: readonly TargetRead[];
  readonly byteLength: number;
  /** True if the response must be sent without waiting: there is an error, a divergence or a redirect. */
  readonly urgent: boolean;
  /** True if more data is available than the response limit allows. */
  readonly full: boolean;
}

/**
 * Yield after a read of this size. It takes a large part of a millisecond, and many consumers may fetch at
 * the same time.
 */
const LARGE_READ_BYTES = 256 * 1024;

/**
 * The response counts as full once this many partitions had a next batch that did not fit. Otherwise every
 * remaining partition would be read from disk or object storage in vain.
 */
export const MAX_MISFITS = 4;

export const NOTHING_READ: FetchPass = { reads: [], byteLength: 0, urgent: false, full: false };

const EMPTY: LogSlice = { buffers: [], byteLength: 0 };
const NONE_ABORTED: readonly AbortedTransaction[] = [];

export async function readTargets(
  services: Services,
  targets: Iterable<FetchTarget>,
  limits: FetchLimits,
): Promise<FetchPass> {
  const reads: TargetRead[] = [];
  let byteLength = 0;
  let urgent = false;
  let full = false;
  let misfits = 0;
  let done = 0;
  let upcoming: UpcomingReads<FetchTarget> | undefined;
  for (const target of targets) {
    done += 1;
    if (done % TARGETS_BETWEEN_PAUSES === 0) await limits.pause();
    const checked = checkTarget(services, target, limits);
    if (checked.partition === undefined) {
      reads.push(checked.read);
      const { error, diverging, nearReplica } = checked.read;
      urgent ||= error !== ErrorCode.NONE || diverging !== undefined || nearReplica >= 0;
      continue;
    }
    const { partition, read } = checked;
    const upToOffset = readableEnd(partition, limits);
    const room = Math.min(target.maxBytes, limits.maxBytes - byteLength);
    if (target.fetchOffset >= upToOffset || (room <= 0 && byteLength > 0) || misfits === MAX_MISFITS) {
      full ||= target.fetchOffset < upToOffset && limits.maxBytes <= byteLength;
      reads.push(read);
      continue;
    }
    if (partition.log.expectRead?.(target.fetchOffset) === true) {
      upcoming ??= new UpcomingReads(targets, (next) => announce(services, next, limits));
      upcoming.reading(done, (limits.maxBytes - byteLength - room) / Math.max(1, room));
    }
    const readLimits = { maxBytes: room, atLeastOneBatch: byteLength === 0, upToOffset };
    const outcome = await readSlice(
      services,
      partition,
      target.fetchOffset,
      readLimits,
      limits.readCommitted,
    );
    reads.push({ ...read, error: outcome.error, slice: outcome.slice, aborted: outcome.aborted });
    urgent ||= outcome.error !== ErrorCode.NONE;
    byteLength += outcome.slice.byteLength;
    if (byteLength > 0 && room < target.maxBytes && isMisfit(outcome)) misfits += 1;
    if (outcome.slice.byteLength >= LARGE_READ_BYTES) await limits.pause();
    full ||= room < target.maxBytes && (outcome.slice.byteLength === 0 || endOf(outcome.slice) < upToOffset);
  }
  return { reads, byteLength, urgent, full };
}

const readableEnd = (partition: Partition, { readCommitted }: FetchLimits): number =>
  readCommitted ? partition.lastStableOffset : partition.highWatermark;

function announce(services: Services, target: FetchTarget, limits: FetchLimits): void {
  const { partition } = checkTarget(services, target, limits);
  if (partition !== undefined && target.maxBytes > 0 && target.fetchOffset < readableEnd(partition, limits))
    partition.log.expectRead?.(target.fetchOffset);
}

/** For a partition with unread records: returns true if its next batch did not fit. */
export const isMisfit = ({ error, slice }: Pick<TargetRead, 'error' | 'slice'>): boolean =>
  error === ErrorCode.NONE && slice.byteLength === 0;

/** Releases the pooled buffers of a pass. Call it once the response has been sent or dropped. */
export function releasePass(pass: FetchPass): void {
  for (const read of pass.reads) for (const memory of read.slice.memory ?? []) memory.release();
}

/** Reads from `offset` and maps log failures to error codes. The caller must release the slice. */
export async function readSlice(
  services: Services,
  partition: Partition,
  offset: number,
  limits: ReadLimits,
  readCommitted: boolean,
): Promise<Pick<TargetRead, 'error' | 'slice' | 'aborted'>> {
  let slice = EMPTY;
  try {
    const answer = partition.read(offset, limits);
    slice = answer instanceof Promise ? await answer : answer;
    if (!readCommitted || slice.byteLength === 0)
      return { error: ErrorCode.NONE, slice, aborted: NONE_ABORTED };
    const found = partition.log.abortedTransactions(offset, endOf(slice));
    const aborted = found instanceof Promise ? await found : found;
    if (offset >= partition.logStartOffset) return { error: ErrorCode.NONE, slice, aborted };
    // The records were deleted during the read, so the list of aborted transactions may be incomplete.
    for (const memory of slice.memory ?? []) memory.release();
    return { error: ErrorCode.NONE, slice: EMPTY, aborted: NONE_ABORTED };
  } catch (error) {
    for (const memory of slice.memory ?? []) memory.release();
    if (!(error instanceof LogError)) throw error;
    services.logger.error(
      { event: 'partition.read_failed', topic: partition.id.topic, partition: partition.id.partition, offset, err: error },
      'failed to read records for a fetch',
    );
    return {
      error: error.code === 'CORRUPT' ? ErrorCode.CORRUPT_MESSAGE : ErrorCode.KAFKA_STORAGE_ERROR,
      slice: EMPTY,
      aborted: NONE_ABORTED,
    };
  }
}

/** Returns the offset after the last batch of the slice. */
function endOf(slice: LogSlice): number {
  const last = slice.buffers.at(-1) as Uint8Array;
  let at = 0;
  for (let size = batchSizeInBytes(last, at); at + size < last.length; size = batchSizeInBytes(last, at))
    at += size;
  return batchNextOffset(last, at);
}

type CheckedTarget =
  | { readonly partition: Partition; readonly read: TargetRead }
  | { readonly partition: undefined; readonly read: TargetRead };

function checkTarget(services: Services, target: FetchTarget, limits: FetchLimits): CheckedTarget {
  const led = locate(services, target, limits);
  if (led.partition === undefined) return { partition: undefined, read: failed(target, led, led.error) };
  const { partition, image } = led;
  const epochError = leaderEpochError(target.currentLeaderEpoch, image.leaderEpoch);
  if (epochError !== ErrorCode.NONE) return { partition: undefined, read: failed(target, led, epochError) };
  const read: TargetRead = {
    target,
    error: ErrorCode.NONE,
    led,
    highWatermark: partition.highWatermark,
    lastStableOffset: partition.lastStableOffset,
    logStartOffset: partition.logStartOffset,
    diverging: undefined,
    nearReplica: nearReplica(services, partition.id.topic, image, limits.rack),
    slice: EMPTY,
    aborted: NONE_ABORTED,
  };
  const diverging = divergence(partition, target);
  if (diverging === 'unknown-epoch')
    return { partition: undefined, read: failed(target, led, ErrorCode.OFFSET_OUT_OF_RANGE) };
  if (diverging !== undefined) return { partition: undefined, read: { ...read, diverging } };
  if (target.fetchOffset < partition.logStartOffset || target.fetchOffset > partition.log.endOffset) {
    const isBehindEnd = target.fetchOffset > partition.log.endOffset;
    const error = isBehindEnd ? behindTheEnd(services, image.leader) : ErrorCode.OFFSET_OUT_OF_RANGE;
    return { partition: undefined, read: failed(target, led, error) };
  }
  return read.nearReplica < 0 ? { partition, read } : { partition: undefined, read };
}

/**
 * Returns the error for a fetch offset beyond the log end. OFFSET_OUT_OF_RANGE makes a consumer reset its
 * position, so only a leader that holds its lease returns it.
 */
function behindTheEnd({ brokerId, holdsLease }: Services, leader: number): ErrorCode {
  // A follower may lag the leader.
  if (leader !== brokerId) return ErrorCode.OFFSET_NOT_AVAILABLE;
  return holdsLease() ? ErrorCode.OFFSET_OUT_OF_RANGE : ErrorCode.NOT_LEADER_OR_FOLLOWER;
}

function locate(services: Services, target: FetchTarget, limits: FetchLimits): LedPartition {
  const refused = (error: ErrorCode): LedPartition => ({
    error,
    partition: undefined,
    image: undefined,
    topic: undefined,
  });
  if (target.topic.idText === '') {
    return limits.mayRead(target.topic.name)
      ? readablePartition(services, target.topic.name, target.index, limits.rack)
      : refused(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  }
  const name = services.metadata.image.topicNamesById.get(target.topic.idText);
  if (name === undefined) return refused(ErrorCode.UNKNOWN_TOPIC_ID);
  if (!limits.mayRead(name)) return refused(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  return readablePartition(services, name, target.index, limits.rack);
}

/** Detects log divergence (KIP-595): the client's last fetched epoch ended before its fetch offset. */
function divergence(
  partition: Partition,
  target: FetchTarget,
): { epoch: number; endOffset: number } | 'unknown-epoch' | undefined {
  if (target.lastFetchedEpoch < 0) return undefined;
  const known = partition.log.endOffsetOfEpoch(target.lastFetchedEpoch);
  if (known === undefined) return 'unknown-epoch';
  const parted = known.epoch < target.lastFetchedEpoch || known.endOffset < target.fetchOffset;
  return parted ? { epoch: known.epoch, endOffset: known.endOffset } : undefined;
}

function failed(target: FetchTarget, led: LedPartition, error: ErrorCode): TargetRead {
  return {
    target,
    error,
    led,
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    diverging: undefined,
    nearReplica: -1,
    slice: EMPTY,
    aborted: NONE_ABORTED,
  };
}
