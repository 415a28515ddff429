// One pass of a fetch over its partitions: what is there now, within the limits of the request.
//
// Must stay true (KIP-74): the first partition with data gives at least one whole batch, however large; all else fits the limits;
// a partition is read up to its high watermark (read_uncommitted) or last stable offset (read_committed), never beyond.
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
  /** Where the client is, if it says so: it reads from a replica there (KIP-392). */
  readonly rack: string;
  /** Whether the client may read the topic, now: a session remembers partitions longer than rules last. */
  mayRead(topic: string): boolean;
  /** Asked from time to time where there are many partitions. */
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
  /** The broker that the client should read from instead; -1: this one. */
  readonly nearReplica: number;
  readonly slice: LogSlice;
  /** With read_committed: the transactions whose records in the slice do not count. */
  readonly aborted: readonly AbortedTransaction[];
}

export interface FetchPass {
  readonly reads: readonly TargetRead[];
  readonly byteLength: number;
  /** Something must be said at once: an error or a divergence. */
  readonly urgent: boolean;
  /** There is more than the limit of the whole answer lets through. */
  readonly full: boolean;
}

/** Reading so much, and sending it, takes a good part of a millisecond: forty readers that ask at once don't get it in one pass of the event loop. */
const LARGE_READ_BYTES = 256 * 1024;

/**
 * When the next batch of so many partitions was too large for the rest of an answer, that is full. To learn the same of a thousand others, each would have to be read
 * from disk or object store.
 */
export const MAX_MISFITS = 4;

export const NOTHING_READ: FetchPass = { reads: [], byteLength: 0, urgent: false, full: false };

const EMPTY: LogSlice = { buffers: [], byteLength: 0 };
const NONE_ABORTED: readonly AbortedTransaction[] = [];

/** Reads every target once, in order. */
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

/** Of a partition that has records for the reader: none of them came, for want of room. */
export const isMisfit = ({ error, slice }: Pick<TargetRead, 'error' | 'slice'>): boolean =>
  error === ErrorCode.NONE && slice.byteLength === 0;

/** Lets go of what the pass has read: it was answered, or will not be. */
export function releasePass(pass: FetchPass): void {
  for (const read of pass.reads) for (const memory of read.slice.memory ?? []) memory.release();
}

/** What lies in the log from `offset` on; a log that cannot be read is an error code. Who gets a slice releases it. */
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
    // The records were deleted meanwhile, and it may not be known any more which of them were aborted.
    for (const memory of slice.memory ?? []) memory.release();
    return { error: ErrorCode.NONE, slice: EMPTY, aborted: NONE_ABORTED };
  } catch (error) {
    for (const memory of slice.memory ?? []) memory.release();
    if (!(error instanceof LogError)) throw error;
    services.logger.error(
      { topic: partition.id.topic, partition: partition.id.partition, offset, err: error },
      'a fetch could not be read',
    );
    return {
      error: error.code === 'CORRUPT' ? ErrorCode.CORRUPT_MESSAGE : ErrorCode.KAFKA_STORAGE_ERROR,
      slice: EMPTY,
      aborted: NONE_ABORTED,
    };
  }
}

/** The offset behind the last batch of the slice, by the headers of its last buffer. */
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

/** A consumer that is told of an offset out of range gives up its position: only who knows the end for sure says so. */
function behindTheEnd({ brokerId, holdsLease }: Services, leader: number): ErrorCode {
  // What the leader has told may not have come here yet.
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

/** Where the client's log parts from this one (KIP-595): it last saw an epoch that ended here before its fetch offset. */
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
