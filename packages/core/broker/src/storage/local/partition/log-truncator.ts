// Removes the end of a log, for a failover or a failback. The log is first closed, at a moment when recovery
// would replay none of its batches from the write-ahead log (WAL).
//
//   1. checkpoint   the entry names a producer snapshot at or before the new end
//   2. remove       index entries, aborted transactions and snapshots after the new end
//   3. checkpoint   the entry has the new end
//   4. remove       the batches after the new end
//
// Invariants:
// - A crash before step 3 leaves the whole log. Opening it rebuilds what step 2 has removed.
// - A crash after step 3 leaves the truncated log. The remaining batches look like an interrupted write.
import assert from 'node:assert/strict';
import { KeyedMutex } from '@moldau/primitives';
import { batchBaseOffset, batchLastOffset, batchProducerId } from '@moldau/protocol/records';
import { type Disk, DiskError, readFileIfExists } from '@moldau/runtime';
import { LogError } from '../../partition-log.ts';
import type { PartitionCheckpoint, SnapshotMark } from '../checkpoint-file.ts';
import type { Checkpointer } from '../checkpointer.ts';
import { OFFSET_INDEX_ENTRY_BYTES, TIME_INDEX_ENTRY_BYTES } from '../segment/index-files.ts';
import { SegmentProgress, type SegmentProgressState } from '../segment/segment-progress.ts';
import { scanSegment } from '../segment/segment-scan.ts';
import { Segment } from '../segment/segment.ts';
import { walkAborted, writeAborted } from '../segment/transaction-index.ts';
import { emptyCheckpoint } from '../wal-replay.ts';
import type { LocalPartitionLog } from './local-partition-log.ts';
import type { LogState } from './log-state.ts';
import { offsetName, SEGMENT_FILES } from './partition-files.ts';
import { SegmentList } from './segment-list.ts';

/** The size of an entry, and the position of the relative offset in it. */
const INDEX_LAYOUTS = {
  '.index': { entryBytes: OFFSET_INDEX_ENTRY_BYTES, offsetAt: 0 },
  '.timeindex': { entryBytes: TIME_INDEX_ENTRY_BYTES, offsetAt: 8 },
} as const;

/** File work is mostly waiting for the disk. */
const CONCURRENT_FILE_WORK = 16;

interface Cut {
  readonly offset: number;
  /** The segment that contains `offset`, and the position of that batch in it. */
  readonly segment: Segment;
  readonly position: number;
  readonly laterSegments: readonly Segment[];
  readonly snapshot: SnapshotMark | undefined;
}

export class LogTruncator {
  readonly #checkpointer: Checkpointer;
  readonly #onClosed: (log: LocalPartitionLog) => void;
  readonly #running = new KeyedMutex<LocalPartitionLog>();
  readonly #fileWork = new KeyedMutex<number>();
  #fileWorkCount = 0;

  /** @param onClosed called when the partition can be opened again from `log.state.checkpoint` */
  constructor(checkpointer: Checkpointer, onClosed: (log: LocalPartitionLog) => void) {
    this.#checkpointer = checkpointer;
    this.#onClosed = onClosed;
  }

  /** See `LogStore.truncate`. */
  truncate(log: LocalPartitionLog, offset: number, onClosing: () => void): Promise<void> {
    return this.#running.run(log, async () => {
      if (offset >= log.endOffset) return;
      const { state, startOffset, durableEndOffset } = log;
      if (state.offlineError !== undefined) throw state.offlineError;
      // This repairs the transaction index, if it is corrupt or a crash has torn it.
      await state.aborted.ensureReconciled();
      await state.aborted.find(offset, durableEndOffset);
      const isWalReleased = await this.#checkpointer.releaseWal(log);
      if (log.offlineError !== undefined) throw log.offlineError;
      const hasChanged =
        log.endOffset !== durableEndOffset || (log.pendingStart ?? log.startOffset) !== startOffset;
      if (!isWalReleased || hasChanged || log.closed)
        throw new LogError('UNAVAILABLE', `${log.name} cannot be truncated yet, because it is in use.`);
      const lowest = Math.max(startOffset, log.compactedBelow);
      if (offset > 0 && offset < lowest)
        throw new RangeError(`The offsets of ${log.name} before ${lowest} are deleted or compacted.`);
      onClosing();
      log.close();
      // A running compaction stops at its next step, because the log is closed.
      await state.compaction.run(async () => {});
      await log.detach();
      state.dirtyFrom = 0;
      await this.#truncateFiles(state, offset).finally(() => this.#onClosed(log));
    });
  }

  idle(): Promise<void> {
    return this.#running.idle();
  }

  async #truncateFiles(log: LogState, offset: number): Promise<void> {
    assert(
      log.removed && log.checkpoint.endOffset === log.endOffset,
      'a log is truncated while it is in use',
    );
    const { context, directory } = log;
    const segments = new SegmentList(context.files, directory, log.checkpoint);
    try {
      await this.#inTurn(() => segments.load());
      await (offset === 0 ? this.#clear(log, segments) : this.#cut(log, segments, offset));
    } catch (error) {
      throw error instanceof DiskError ? context.writeFailed(error) : error;
    } finally {
      for (const segment of segments.known) await segment.close();
    }
  }

  async #cut(log: LogState, segments: SegmentList, offset: number): Promise<void> {
    const cut = await this.#inTurn(() => findCut(log, segments, offset));
    await this.#storeSnapshot(log, cut.snapshot);
    const progress = await this.#inTurn(async () => {
      await removeDerivedFiles(log, cut.laterSegments, offset);
      return await truncateIndexes(log, cut);
    });
    await this.#storeEnd(log, buildTruncatedEntry(log.checkpoint, segments, cut, progress));
    await this.#inTurn(() => removeBatches(segments, cut));
  }

  /** Also resets the log start offset and the progress of compaction. */
  async #clear(log: LogState, segments: SegmentList): Promise<void> {
    await this.#storeSnapshot(log, undefined);
    await this.#inTurn(() => removeDerivedFiles(log, segments.known, 0));
    await this.#storeEnd(log, emptyCheckpoint(log.id));
    for (const segment of segments.known) await segment.destroy();
    await segments.syncDirectory();
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#fileWork.run(this.#fileWorkCount++ % CONCURRENT_FILE_WORK, work);
  }

  /** A checkpoint lists all partitions, so concurrent truncations wait for each other and share one. */
  async #checkpoint(): Promise<void> {
    await this.#fileWork.idle();
    await this.#checkpointer.awaitCheckpoint(undefined);
  }

  #storeSnapshot(log: LogState, snapshot: SnapshotMark | undefined): Promise<void> {
    log.checkpoint = { ...log.checkpoint, snapshot, aborted: undefined };
    return this.#checkpoint();
  }

  async #storeEnd(log: LogState, entry: PartitionCheckpoint): Promise<void> {
    log.checkpoint = entry;
    await this.#checkpoint().catch((cause: unknown) => {
      // Only a restart can tell which end is durable, so even a full disk stops the store.
      throw log.context.writeFailed(new Error(`cannot store the truncation of ${log.directory}`, { cause }));
    });
  }
}

async function findCut(log: LogState, segments: SegmentList, offset: number): Promise<Cut> {
  const segment = segments.find(offset);
  if (segment === undefined) throw new LogError('CORRUPT', `${log.directory} lacks the offset ${offset}.`);
  let position: number | undefined;
  await scanSegment(segment, {
    from: await segment.indexes.locate(offset),
    verify: false,
    onBatch: (bytes, at, batchPosition) => {
      if (batchBaseOffset(bytes, at) === offset) position = batchPosition;
      return batchLastOffset(bytes, at) < offset;
    },
  });
  if (position === undefined || segment.compacted)
    throw new RangeError(`No uncompacted batch of ${log.directory} begins at offset ${offset}.`);
  const laterSegments = segments.known.filter(({ baseOffset }) => baseOffset > offset);
  const snapshot = await findSnapshot(log, offset, [segment, ...laterSegments]);
  return { offset, segment, position, laterSegments, snapshot };
}

/** Returns undefined if the producer state has to be rebuilt from the whole log. */
async function findSnapshot(
  log: LogState,
  offset: number,
  segments: readonly Segment[],
): Promise<SnapshotMark | undefined> {
  const { snapshot: newest, startOffset, compaction } = log.checkpoint;
  if (newest === undefined || newest.offset <= offset) return newest;
  if (!newest.stored && !(await hasProducerFrom(segments, offset))) return { offset, stored: false };
  // A transaction would stay open if deletion or compaction had removed its marker after the snapshot.
  const lowest = Math.max(startOffset, compaction?.gapsBelow ?? 0);
  const found = (await log.snapshots.list()).find((each) => each <= offset && each >= lowest);
  return found === undefined ? undefined : { offset: found, stored: true };
}

async function hasProducerFrom(segments: readonly Segment[], offset: number): Promise<boolean> {
  let hasProducer = false;
  const onBatch = (bytes: Uint8Array, at: number): boolean => {
    hasProducer ||= batchProducerId(bytes, at) >= 0;
    return !hasProducer;
  };
  for (const segment of segments)
    await scanSegment(segment, { from: await segment.indexes.locate(offset), verify: false, onBatch });
  return hasProducer;
}

/** Removes the indexes of the segments, and the snapshots after `offset`. */
async function removeDerivedFiles(
  log: LogState,
  segments: readonly Segment[],
  offset: number,
): Promise<void> {
  const { disk } = log.context;
  for (const segment of segments)
    for (const kind of SEGMENT_FILES) if (kind !== '.log') await disk.remove(segment.path(kind));
  for (const each of await log.snapshots.list())
    if (each > offset) await disk.remove(`${log.directory}/${offsetName(each)}.snapshot`);
  await disk.syncDirectory(log.directory);
}

/** Resolves to the totals of the part of the segment that remains. */
async function truncateIndexes(log: LogState, cut: Cut): Promise<SegmentProgressState> {
  const { offset, segment, position } = cut;
  const { disk, files } = log.context;
  if (await segment.txnIndexExists()) {
    const { count, valid } = await walkAborted(segment, offset, () => false);
    if (!valid) throw new LogError('CORRUPT', `${segment.txnIndex.path} is corrupt.`);
    await writeAborted(segment, count, []);
  }
  const indexEntries = await truncateIndex(disk, segment, '.index', offset);
  await truncateIndex(disk, segment, '.timeindex', offset);

  const known = { ...new SegmentProgress().state(), size: position, indexEntries };
  const remainder = new Segment(files, log.directory, segment.baseOffset, known);
  try {
    // These calls complete `written`.
    await remainder.largestTimestamp();
    await remainder.firstTimestamp();
    return remainder.written.state();
  } finally {
    await remainder.close();
  }
}

/** Keeps the entries before `offset`, and resolves to their number. */
async function truncateIndex(
  disk: Disk,
  segment: Segment,
  kind: keyof typeof INDEX_LAYOUTS,
  offset: number,
): Promise<number> {
  const content = await readFileIfExists(disk, segment.path(kind));
  if (content === undefined) return 0;
  const { entryBytes, offsetAt } = INDEX_LAYOUTS[kind];
  const view = new DataView(content.buffer, content.byteOffset, content.length);
  let size = 0;
  while (size + entryBytes <= content.length && segment.baseOffset + view.getUint32(size + offsetAt) < offset)
    size += entryBytes;
  const file = await disk.open(segment.path(kind), { mode: 'write' });
  try {
    await file.truncate(size);
    await file.sync();
  } finally {
    await file.close();
  }
  return size / entryBytes;
}

function buildTruncatedEntry(
  entry: PartitionCheckpoint,
  segments: SegmentList,
  { offset, segment }: Cut,
  progress: SegmentProgressState,
): PartitionCheckpoint {
  const earlier = segments.known.filter(({ baseOffset }) => baseOffset < segment.baseOffset);
  return {
    ...entry,
    endOffset: offset,
    sizeInBytes: earlier.reduce((sum, { written }) => sum + written.size, progress.size),
    active: { baseOffset: segment.baseOffset, progress },
    epochs: entry.epochs.filter(({ startOffset }) => startOffset < offset),
  };
}

async function removeBatches(
  segments: SegmentList,
  { segment, position, laterSegments }: Cut,
): Promise<void> {
  await segment.log.truncate(position);
  await segment.log.sync();
  for (const later of laterSegments) await later.destroy();
  if (laterSegments.length > 0) await segments.syncDirectory();
}
