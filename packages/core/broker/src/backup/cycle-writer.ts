// Writes one cycle of a backup. Each round copies what a new consistent point adds to the cycle:
//
//   read the new batches --> upload data objects --> create the manifest
//
// A round ends after `roundBytes`, or goes on without a partition whose records have changed since the point.
// Its manifest then has no new point, but the next round keeps what it has copied. A full copy is a series of
// such rounds, so no point has to stay readable for long.
//
// A log that cannot be read keeps the copy that it has. If it fails again in the next round, the other
// partitions get their point without it.
//
// Invariants:
// - A manifest has a new point only if every copy ends exactly at that point, or the point lists it as
//   unread.
// - The writer's state changes only after the manifest is stored. A failed round can simply be repeated.
// - A round that fails before it sends its manifest deletes its objects, so that retries do not fill the
//   store. After that, the manifest can have been stored despite an error, so the next round first sends it
//   again.
// - A copy is continued only if the log has the copy's last batch and all tombstones after it.
import { batchCrc, batchLastOffset, batchLeaderEpoch, batchPositions } from '@moldau/protocol/records';
import {
  type ConsistentPoint,
  mayLackTombstones,
  type PartitionPoint,
  readAtPoint,
} from '../partition/consistent-point.ts';
import {
  isInHistory,
  LogError,
  type LogSlice,
  partitionIdKey,
  type PartitionLog,
} from '../storage/partition-log.ts';
import { checkObjectSize, type CycleState } from './backup-store.ts';
import { DataUploads, type UploadContext } from './data-uploads.ts';
import type { FileCopies } from './file-copies.ts';
import { FileIndex } from './file-index.ts';
import { type ChainLimits, ManifestChain } from './manifest-chain.ts';
import {
  addToInventory,
  digestManifest,
  EMPTY_INVENTORY,
  encodeManifest,
  type Manifest,
  manifestKey,
  MAX_MANIFEST_BYTES,
  type PartitionCopy,
  type StoredManifest,
  type StoredPoint,
  sumBytes,
} from './manifest.ts';
import { encodeMetadata, type SecretFiles } from './stored-metadata.ts';
import type { TombstoneHolds } from './tombstone-holds.ts';

const READ_BYTES = 1024 * 1024;

export interface WriterContext extends UploadContext, ChainLimits {
  /** For a new cycle. It changes if the store turns out to have a backup. */
  backupId: string;
  /** Rejects unless the owner record still names this process. */
  readonly confirmOwner: () => Promise<void>;
  readonly holds: TombstoneHolds;
  readonly roundBytes: number;
  readonly schemasTopic: string | null;
  readonly onUploaded: (bytes: number) => void;
}

/**
 * - `complete`: the point can be restored.
 * - `more`: the round has reached its size limit.
 * - `overtaken`: deletion or compaction has changed records of the point before they were read, or a read has
 *   failed.
 */
export type RoundOutcome = 'complete' | 'more' | 'overtaken';

export interface BrokerState extends ConsistentPoint {
  /** The same object for as long as no file changes. */
  readonly secrets: SecretFiles;
  readonly files: FileCopies;
}

/** What the metadata object of a point was made from. */
interface MetadataSource {
  readonly imageVersion: number;
  readonly secrets: SecretFiles;
}

interface TrackedCopy {
  readonly copy: PartitionCopy;
  /** The open log that is known to continue the copy. Undefined after a restart. */
  readonly log: PartitionLog | undefined;
  /** See `mayLackTombstones`. */
  readonly cleanedAtStart: number;
}

export interface UnreadLog {
  readonly point: PartitionPoint;
  readonly error: LogError;
}

interface Round {
  readonly sequence: number;
  readonly uploads: DataUploads;
  readonly updates: Map<string, TrackedCopy>;
  readonly unread: Map<string, UnreadLog>;
  outcome: RoundOutcome;
  /** Set if the round has a point. */
  fileIndex?: FileIndex;
}

/** A round whose objects are stored. */
interface UploadedRound extends Round {
  readonly manifest: StoredManifest;
  readonly body: readonly Uint8Array[];
  /** The copies that have changed, or all copies of a checkpoint. */
  readonly listed: ReadonlyMap<string, TrackedCopy>;
  readonly source: MetadataSource;
}

export class CycleWriter {
  readonly cycle: number;
  /** The cycle's last manifest that is known to be stored. */
  head: StoredManifest | undefined;
  /** The logs that the latest round could not read, by `partitionIdKey`. */
  unread: ReadonlyMap<string, UnreadLog> = new Map();
  readonly #context: WriterContext;
  readonly #copies = new Map<string, TrackedCopy>();
  /** The `cleanedAtStart` of the copies that the latest round has started. */
  readonly #started = new Map<PartitionLog, number>();
  readonly #chain: ManifestChain;
  /** That of the newest point. Undefined until this writer has stored a point. */
  #source: MetadataSource | undefined;
  #fileIndex: FileIndex | undefined;
  /** The round whose manifest was sent, but is not known to be stored. */
  #unconfirmed: UploadedRound | undefined;

  /**
   * @param head undefined for a new cycle
   * @param state what the next round adds to. After a takeover, that can be the state before `head`, or none.
   */
  constructor(context: WriterContext, cycle: number, head?: StoredManifest, state?: CycleState) {
    this.#context = context;
    this.cycle = cycle;
    this.head = head;
    this.#chain = new ManifestChain(context, state?.recent ?? []);
    for (const [key, copy] of state?.copies ?? [])
      this.#copies.set(key, { copy, log: undefined, cleanedAtStart: 0 });
  }

  /** Returns the partitions that differ from the newest point, or undefined if more than partitions do. */
  listChanges(point: BrokerState): PartitionPoint[] | undefined {
    const isAtPoint = this.#unconfirmed === undefined && this.head?.point?.sequence === this.head?.sequence;
    const hasFiles = this.#fileIndex?.revision === point.files.revision;
    return isAtPoint && hasFiles && this.#hasMetadata(point) ? this.#listChanged(point) : undefined;
  }

  /** Returns the offset from which this cycle needs the tombstones of the log, or Infinity. */
  findFirstNeededTombstone(log: PartitionLog): number {
    const tracked = this.#copies.get(partitionIdKey(log.id));
    if (tracked?.log !== log || mayLackTombstones(log, tracked.copy.endOffset, tracked.cleanedAtStart))
      return this.#started.get(log) ?? Infinity;
    return Math.max(tracked.copy.endOffset, tracked.cleanedAtStart);
  }

  /**
   * Runs one round.
   * @param needsAllLogs if true, there is no point while a log cannot be read
   * @throws ObjectStoreError, DiskError or BackupError
   */
  async write(point: BrokerState, needsAllLogs: boolean): Promise<RoundOutcome> {
    // An operator can have emptied the store while the manifest was failing.
    if (this.#unconfirmed !== undefined && (await this.#unconfirmed.uploads.areStored()))
      await this.#storeManifest(this.#unconfirmed);
    this.#unconfirmed = undefined;
    this.#started.clear();
    const sequence = this.head === undefined ? 0 : this.head.sequence + 1;
    const uploads = new DataUploads(this.#context, this.cycle, sequence, !this.head?.point);
    const round: Round = { sequence, uploads, updates: new Map(), unread: new Map(), outcome: 'complete' };
    try {
      for (const partition of this.#listChanged(point)) {
        if (round.outcome === 'more') break;
        await this.#context.scheduler.yieldIfNeeded(this);
        await this.#copyPartition(partition, round).catch((error: unknown) => {
          if (!(error instanceof LogError)) throw error;
          const key = partitionIdKey(partition.partition.id);
          round.unread.set(key, { point: partition, error });
          // One failed read is not worth a point that lacks records.
          if (round.outcome === 'complete' && (needsAllLogs || !this.unread.has(key)))
            round.outcome = 'overtaken';
        });
      }
      this.unread = round.unread;
      if (round.outcome === 'complete' || round.updates.size > 0) await this.#commit(point, round);
    } catch (error) {
      if (this.#unconfirmed === undefined) await uploads.discard();
      throw error;
    }
    return round.outcome;
  }

  /** Compacted partitions come first, so that a long round does not give compaction time to overtake them. */
  #listChanged({ partitions }: ConsistentPoint): PartitionPoint[] {
    const rank = ({ partition }: PartitionPoint): number => ((partition.log.compactedBelow ?? 0) > 0 ? 0 : 1);
    return partitions.filter((each) => !this.#isUpToDate(each)).sort((a, b) => rank(a) - rank(b));
  }

  #isUpToDate({ partition, startOffset, endOffset }: PartitionPoint): boolean {
    if (partition.log.isInaccessible === true) return false;
    const tracked = this.#copies.get(partitionIdKey(partition.id));
    if (tracked === undefined) return endOffset === 0;
    const { copy, log } = tracked;
    return log === partition.log && copy.startOffset === startOffset && copy.endOffset === endOffset;
  }

  /** @throws LogError, after which the round has the batches that were read before */
  async #copyPartition(point: PartitionPoint, round: Round): Promise<void> {
    const { startOffset } = point;
    const { log } = point.partition;
    if (log.isInaccessible === true) throw log.offlineError!;
    const key = partitionIdKey(log.id);
    const continued = await this.#findContinuableCopy(point);
    // The old copy is all that can repair the log.
    if (continued === undefined && log.offlineError !== undefined) throw log.offlineError;
    const { copy, cleanedAtStart }: Omit<TrackedCopy, 'log'> = continued ?? {
      copy: {
        key,
        since: round.sequence,
        startOffset,
        endOffset: startOffset,
        lastCrc: 0,
        lastEpoch: 0,
        lastEpochStart: startOffset,
      },
      cleanedAtStart: log.cleanedTo ?? 0,
    };
    if (this.#copies.get(key)?.log !== log) this.#context.holds.attach(log);
    if (copy.since === round.sequence) this.#started.set(log, cleanedAtStart);
    let endOffset = Math.max(copy.endOffset, startOffset);
    let { lastCrc, lastEpoch, lastEpochStart } = copy;
    const update = (): void =>
      void round.updates.set(key, {
        copy: { ...copy, startOffset, endOffset, lastCrc, lastEpoch, lastEpochStart },
        log,
        cleanedAtStart,
      });
    const readBytes = Math.min(READ_BYTES, this.#context.objectBytes);
    while (endOffset < point.endOffset) {
      if (round.uploads.bytes >= this.#context.roundBytes) {
        round.outcome = 'more';
        break;
      }
      const read = await readAtPoint(point, endOffset, readBytes, cleanedAtStart);
      if (read.state !== 'exact') round.outcome = 'overtaken';
      if (read.state === 'lost') break;
      const last = describeLastBatch(read.slice);
      endOffset = last?.endOffset ?? point.endOffset;
      lastCrc = last?.crc ?? lastCrc;
      if (last !== undefined && last.epoch > lastEpoch)
        lastEpochStart = log.endOffsetForEpoch(last.epoch - 1)?.endOffset ?? startOffset;
      lastEpoch = last?.epoch ?? lastEpoch;
      try {
        if (last !== undefined) await round.uploads.addBatches(copy, read.slice, endOffset);
      } finally {
        release(read.slice);
      }
      // If the next read fails, the copy must match the batches that the round already has.
      update();
    }
    update();
  }

  async #findContinuableCopy(point: PartitionPoint): Promise<TrackedCopy | undefined> {
    const { log } = point.partition;
    const tracked = this.#copies.get(partitionIdKey(log.id));
    if (tracked === undefined) return undefined;
    const { copy } = tracked;
    // A repair, or a power failure with `--durability os`, can have taken back what the copy has.
    if (copy.startOffset > point.startOffset || copy.endOffset > point.endOffset) return undefined;
    if (copy.endOffset <= point.startOffset) return undefined;
    if (tracked.log === log)
      return mayLackTombstones(log, copy.endOffset, tracked.cleanedAtStart) ? undefined : tracked;
    // Nothing records which tombstones have expired before the log was opened.
    if (copy.endOffset < (log.compactedBelow ?? 0) || !(await hasLastBatch(log, copy))) return undefined;
    return { copy, log, cleanedAtStart: 0 };
  }

  async #commit(point: BrokerState, round: Round): Promise<void> {
    const { sequence, uploads, updates, outcome } = round;
    const { cycle, head } = this;
    const { signal, cipher } = this.#context;
    const storedPoint = outcome === 'complete' ? await this.#storePoint(point, round) : head?.point;
    const plan = this.#chain.plan({
      sequence,
      partitions: this.#copies.size,
      entries: updates.size + uploads.chunkCount,
      small: uploads.takeSmallRound(this.#context.smallRoundBytes),
    });
    await uploads.addEarlierBatches(plan.spilled);
    const objects = [...plan.objects, ...(await uploads.finish())];
    const listed = plan.isCheckpoint ? this.#listAllCopies(point, updates) : updates;
    const earlier =
      head &&
      addToInventory(head.inventory, { key: manifestKey(cycle, head.sequence), bytes: head.link.bytes });
    signal.throwIfAborted();
    const { backupId } = head ?? this.#context;
    const fields: Manifest = {
      backupId,
      location: this.#context.objects.name,
      ownerEpoch: point.image.ownerEpoch,
      cycle,
      sequence,
      parent: plan.parent,
      isCheckpoint: plan.isCheckpoint,
      inventory: uploads.started.reduce(addToInventory, earlier ?? EMPTY_INVENTORY),
      totalBytes: (head?.totalBytes ?? 0) + uploads.bytes,
      point: storedPoint ?? null,
      copies: [
        ...plan.copies.filter(({ key }) => !listed.has(key)),
        ...listed.values().map(({ copy }) => copy),
      ],
      objects,
      chunks: plan.embedded.chunks,
    };
    const { batches } = plan.embedded;
    const content = encodeManifest(fields, await uploads.compress(plan.embedded));
    const body = cipher.seal(manifestKey(cycle, sequence), content);
    const bytes = body.reduce((sum, { length }) => sum + length, 0);
    checkObjectSize('a manifest', bytes, MAX_MANIFEST_BYTES);
    const manifest = { ...fields, batches, link: { sequence, bytes, digest: digestManifest(content) } };
    const source = { imageVersion: point.image.version, secrets: point.secrets };
    await this.#storeManifest({ ...round, manifest, body, listed, source });
  }

  async #storeManifest(round: UploadedRound): Promise<void> {
    const { sequence, uploads, outcome, manifest, body, listed, source } = round;
    const { objects, signal } = this.#context;
    this.#unconfirmed = round;
    await this.#context.confirmOwner();
    await objects.put(manifestKey(this.cycle, sequence), body, { ifAbsent: true, signal });
    this.#unconfirmed = undefined;
    this.head = manifest;
    this.#chain.add(manifest);
    if (outcome === 'complete') this.#source = source;
    this.#fileIndex = round.fileIndex ?? this.#fileIndex;
    if (manifest.isCheckpoint) this.#copies.clear();
    for (const [partitionKey, tracked] of listed) this.#copies.set(partitionKey, tracked);
    this.#context.onUploaded(sumBytes(uploads.started) + manifest.link.bytes);
  }

  async #storePoint(point: BrokerState, round: Round): Promise<StoredPoint> {
    const { sequence, uploads, unread } = round;
    const { cipher, scheduler, schemasTopic } = this.#context;
    const previous = this.head?.point;
    const unchanged = this.#hasMetadata(point) ? previous?.metadata : undefined;
    const { ownerEpoch } = point.image;
    const takeovers = [...(previous?.takeovers ?? [])];
    let timeMs = Math.max(point.timeMs, previous?.timeMs ?? 0);
    if (previous && previous.ownerEpoch !== ownerEpoch) {
      // With an equal time, a restore could not select the former owner's last point.
      timeMs = Math.max(timeMs, previous.timeMs + 1);
      takeovers.push({ formerEpoch: previous.ownerEpoch, lastMs: previous.timeMs, firstMs: timeMs });
    }
    const changedMs = this.listChanges(point)?.length === 0 ? previous!.changedMs : timeMs;
    this.#fileIndex ??= point.files.takeIndex(previous?.files);
    round.fileIndex = await FileIndex.write(point.files, this.#fileIndex, (content) =>
      uploads.addMetadata(content),
    );
    return {
      sequence,
      timeMs,
      firstTimeMs: previous?.firstTimeMs ?? timeMs,
      changedMs,
      ownerEpoch,
      takeovers,
      unread: Array.from(unread, ([key, log]) => ({ key, endOffset: log.point.endOffset })),
      metadata: unchanged ?? (await uploads.addMetadata(await encodeMetadata(point, cipher, scheduler))),
      schemasTopic,
      files: round.fileIndex.stored,
    };
  }

  #hasMetadata({ image, secrets }: BrokerState): boolean {
    return this.#source?.imageVersion === image.version && this.#source.secrets === secrets;
  }

  /** Omits the copies of deleted topics. */
  #listAllCopies({ partitions }: ConsistentPoint, updates: Round['updates']): Map<string, TrackedCopy> {
    const copies = new Map<string, TrackedCopy>();
    for (const { partition } of partitions) {
      const key = partitionIdKey(partition.id);
      const tracked = updates.get(key) ?? this.#copies.get(key);
      if (tracked !== undefined) copies.set(key, tracked);
    }
    return copies;
  }
}

async function hasLastBatch(log: PartitionLog, copy: PartitionCopy): Promise<boolean> {
  const { endOffset, lastCrc, lastEpoch } = copy;
  if (log.offlineError !== undefined) return isInHistory(copy, log.endOffsetForEpoch(lastEpoch));
  const slice = await log.read(endOffset - 1, { maxBytes: 1, atLeastOneBatch: true, upToOffset: endOffset });
  const last = describeLastBatch(slice);
  release(slice);
  return last?.endOffset === endOffset && last.crc === lastCrc && last.epoch === lastEpoch;
}

function describeLastBatch({
  buffers,
}: LogSlice): { endOffset: number; crc: number; epoch: number } | undefined {
  const bytes = buffers.at(-1);
  if (bytes === undefined) return undefined;
  let position = 0;
  for (const next of batchPositions(bytes)) position = next;
  return {
    endOffset: batchLastOffset(bytes, position) + 1,
    crc: batchCrc(bytes, position),
    epoch: batchLeaderEpoch(bytes, position),
  };
}

function release({ memory = [] }: LogSlice): void {
  for (const buffer of memory) buffer.release();
}
