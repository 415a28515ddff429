// Reads one point of a backup, for a restore and for `moldau topics undelete`.
//
// Invariants:
// - A batch is verified before it is returned, and the batches of a partition are in offset order.
// - Only the data objects with requested batches are downloaded.
import {
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  BatchVerifier,
} from '@moldau/protocol/records';
import type { MetadataImage } from '../metadata-image/image.ts';
import { plausibleBatchSize } from '../storage/batches.ts';
import type { AppendedBatch } from '../storage/partition-log.ts';
import { type BackupStore, type Download, downloadInOrder, type CycleState } from './backup-store.ts';
import {
  BackupError,
  type Chunk,
  type ChunkedBatches,
  damageError,
  dataKey,
  loadedBytes,
  manifestKey,
  type ManifestLink,
  type PartitionCopy,
  splitChunks,
  type StoredManifest,
  sumBytes,
} from './manifest.ts';
import { decodeMetadata, type RestoredMetadata } from './stored-metadata.ts';

/** A chain is found backward and used forward. The manifests beyond this size are downloaded twice. */
const MAX_KEPT_BYTES = 32 * 1024 * 1024;

export interface BackupBatch {
  /** The result of `partitionIdKey`. */
  readonly key: string;
  readonly batch: AppendedBatch;
  /** The object that has the batch. */
  readonly objectKey: string;
}

export type OnDownload = (downloadedBytes: number, totalBytes: number) => void;

interface DownloadedBatches extends ChunkedBatches {
  readonly objectKey: string;
}

/** The asynchronous methods throw a BackupError or an ObjectStoreError. */
export class BackupPoint implements CycleState {
  /** The manifest that has completed the point. */
  readonly manifest: StoredManifest;
  readonly metadata: RestoredMetadata;
  /** By `partitionIdKey`. A partition that has never had a record has no copy. */
  readonly copies: ReadonlyMap<string, PartitionCopy>;
  /** The end offset of each partition that has had a record. The copy of an unread one can end earlier. */
  readonly endOffsets: ReadonlyMap<string, number>;
  readonly recent: readonly StoredManifest[];
  readonly #store: BackupStore;

  private constructor(store: BackupStore, { recent, copies }: CycleState, metadata: RestoredMetadata) {
    this.manifest = recent.at(-1)!;
    this.metadata = metadata;
    this.copies = copies;
    this.recent = recent;
    this.#store = store;
    const endOffsets = new Map(copies.values().map(({ key, endOffset }) => [key, endOffset]));
    for (const { key, endOffset } of this.manifest.point!.unread)
      endOffsets.set(key, Math.max(endOffset, endOffsets.get(key) ?? 0));
    this.endOffsets = endOffsets;
  }

  /** Opens the newest point as of a manifest, which must have one. */
  static async open(store: BackupStore, manifest: StoredManifest): Promise<BackupPoint> {
    const { sequence } = manifest.point!;
    const completing =
      sequence === manifest.sequence ? manifest : await readEarlier(store, manifest, sequence);
    if (JSON.stringify(completing.point) !== JSON.stringify(manifest.point))
      throw damageError(manifestKey(manifest.cycle, sequence), 'belongs to another history');
    return new BackupPoint(store, await store.readState(completing), await readMetadata(store, completing));
  }

  /** Opens the newest point whose metadata matches. It reads each version of the metadata once. */
  static async findLast(
    store: BackupStore,
    backupId: string,
    matches: (image: MetadataImage) => boolean,
  ): Promise<BackupPoint | undefined> {
    let damage: BackupError | undefined;
    for (const cycle of (await store.listCycles()).reverse()) {
      try {
        let manifest = await store.readHead(cycle);
        while (manifest?.backupId === backupId && manifest.point !== null) {
          if (matches((await readMetadata(store, manifest)).image))
            return await BackupPoint.open(store, manifest);
          const { sequence } = manifest.point.metadata;
          manifest = sequence === 0 ? undefined : await readEarlier(store, manifest, sequence - 1);
        }
      } catch (error) {
        if (!(error instanceof BackupError)) throw error;
        damage ??= error;
      }
    }
    if (damage !== undefined) throw damage;
    return undefined;
  }

  /** Milliseconds since the Unix epoch. */
  get timeMs(): number {
    return this.manifest.point!.timeMs;
  }

  get image(): MetadataImage {
    return this.metadata.image;
  }

  /**
   * Yields the batches of some partitions. Compaction can have left gaps between them.
   * @param fromOffsets the first needed offset, by `partitionIdKey`
   */
  async *readBatches(
    fromOffsets: ReadonlyMap<string, number>,
    onDownload?: OnDownload,
  ): AsyncGenerator<BackupBatch> {
    const firstOffsetOf = (key: string): number =>
      Math.max(fromOffsets.get(key) ?? Infinity, this.copies.get(key)!.startOffset);
    const needs = ({ key, since, endOffset }: Chunk): boolean =>
      this.copies.get(key)?.since === since && endOffset > firstOffsetOf(key);
    const nextOffsets = new Map<string, number>();
    for await (const { objectKey, ...content } of downloadInOrder(this.#planDownloads(needs, onDownload))) {
      for (const [chunk, bytes] of splitChunks(content)) {
        if (!needs(chunk)) continue;
        const { key } = chunk;
        // A log keeps batches in memory. A small chunk must not keep the whole object there.
        const own = bytes.length < content.batches.length / 2 ? new Uint8Array(bytes) : bytes;
        const batches = parseBatches(own, nextOffsets.get(key) ?? 0, this.copies.get(key)!.endOffset);
        if (batches === undefined) throw damageError(objectKey, 'has an invalid batch');
        for (const batch of batches) {
          nextOffsets.set(key, batch.lastOffset + 1);
          if (batch.lastOffset >= firstOffsetOf(key)) yield { key, batch, objectKey };
        }
      }
    }
  }

  async *#planDownloads(
    needs: (chunk: Chunk) => boolean,
    onDownload: OnDownload = () => {},
  ): AsyncGenerator<Download<DownloadedBatches>> {
    const { cycle } = this.manifest;
    const listNeeded = ({ objects }: StoredManifest) => objects.filter(({ chunks }) => chunks.some(needs));
    const chain: { readonly link: ManifestLink; readonly kept: StoredManifest | undefined }[] = [];
    let downloadedBytes = 0;
    let totalBytes = 0;
    let chainBytes = 0;
    for await (const manifest of this.#readChain()) {
      const { link, chunks } = manifest;
      const objects = listNeeded(manifest);
      if (objects.length === 0 && !chunks.some(needs)) continue;
      downloadedBytes += link.bytes;
      totalBytes += link.bytes + sumBytes(objects);
      chainBytes += loadedBytes(manifest);
      chain.push({ link, kept: chainBytes <= MAX_KEPT_BYTES ? manifest : undefined });
      onDownload(downloadedBytes, totalBytes);
    }
    for (const { link, kept } of chain.reverse()) {
      const manifest = kept ?? (await this.#store.readManifest(cycle, link));
      for (const object of listNeeded(manifest)) {
        let receivedBytes = 0;
        const onProgress = (bytes: number): void => {
          downloadedBytes += bytes - receivedBytes;
          receivedBytes = bytes;
          onDownload(downloadedBytes, totalBytes);
        };
        const load = async (): Promise<DownloadedBatches> => {
          const content = await this.#store.readRecords(cycle, object, onProgress);
          onProgress(object.bytes);
          return { ...content, objectKey: dataKey(cycle, object) };
        };
        yield { bytes: Math.max(object.bytes, sumBytes(object.chunks)), load };
      }
      const { chunks, batches, sequence } = manifest;
      const objectKey = manifestKey(cycle, sequence);
      yield { bytes: batches.length, load: async () => ({ chunks, batches, objectKey }) };
    }
  }

  async *#readChain(): AsyncGenerator<StoredManifest> {
    yield* this.recent.slice(1).reverse();
    yield* this.#store.readChain(this.recent[0]!);
  }
}

/** @throws BackupError or ObjectStoreError */
export async function readMetadata(
  store: BackupStore,
  { cycle, point }: StoredManifest,
): Promise<RestoredMetadata> {
  const { metadata } = point!;
  return decodeMetadata(await store.readMetadata(cycle, metadata), dataKey(cycle, metadata), store.cipher);
}

/** Returns undefined unless all batches are valid, in order, and between the two offsets. */
export function parseBatches(
  chunk: Uint8Array,
  fromOffset: number,
  endOffset: number,
): AppendedBatch[] | undefined {
  const batches: AppendedBatch[] = [];
  const verifier = new BatchVerifier(chunk);
  let nextOffset = fromOffset;
  for (let position = 0; position < chunk.length;) {
    const size = plausibleBatchSize(chunk, position, nextOffset);
    if (size === undefined || !verifier.hasValidCrc(position)) return undefined;
    nextOffset = batchLastOffset(chunk, position) + 1;
    if (nextOffset > endOffset) return undefined;
    batches.push({
      bytes: chunk.subarray(position, position + size),
      baseOffset: batchBaseOffset(chunk, position),
      lastOffset: nextOffset - 1,
      leaderEpoch: batchLeaderEpoch(chunk, position),
      maxTimestamp: batchMaxTimestamp(chunk, position),
    });
    position += size;
  }
  return batches;
}

async function readEarlier(
  store: BackupStore,
  later: StoredManifest,
  sequence: number,
): Promise<StoredManifest> {
  const manifest = await store.readManifestAt(later.cycle, sequence);
  if (manifest.backupId !== later.backupId)
    throw damageError(manifestKey(later.cycle, sequence), 'belongs to another backup');
  return manifest;
}
