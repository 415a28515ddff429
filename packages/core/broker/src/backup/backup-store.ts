// Lists, reads and deletes the objects of a backup. manifest.ts describes their layout. The oldest cycles
// can have an earlier format, which @moldau/migrations presents as today's.
//
// Invariants:
// - An object is verified before it is returned, and its size is checked before it is downloaded.
// - Finding a manifest takes a logarithmic number of requests.
import type { EarlierBackup } from '@moldau/migrations/backup/earlier-backup';
import { EARLIER_CYCLES_PREFIX, EarlierObjectError } from '@moldau/migrations/backup/earlier-objects';
import { type ObjectStore, ObjectStoreError, type StoredObject } from '@moldau/runtime';
import type { BackupCipher } from './backup-cipher.ts';
import {
  BackupError,
  type ChunkedBatches,
  damageError,
  dataKey,
  type DataObject,
  decodeBatches,
  decodeManifest,
  cyclePrefix,
  loadedBytes,
  manifestKey,
  type ManifestLink,
  MAX_MANIFEST_BYTES,
  type PartitionCopy,
  pointTimeOf,
  type RecordsObject,
  sequenceOf,
  type StoredManifest,
} from './manifest.ts';

/** A shorter page of a listing is usually the last one. */
const FULL_PAGE = 1000;
/** Leaves room for further cycles, whose names have six digits. */
const MAX_CYCLE = 900_000;
const MAX_SEQUENCE = 10 ** 10;
/** Bounds the memory for a forged backup. A writer makes a checkpoint long before. */
const MAX_RECENT_BYTES = 4 * MAX_MANIFEST_BYTES;
const MAX_CONCURRENT_DOWNLOADS = 16;
const MAX_DOWNLOAD_BYTES = 48 * 1024 * 1024;

export interface Cycle {
  readonly cycle: number;
  /** The last valid manifest. */
  readonly head: StoredManifest | undefined;
  /** Set if an invalid manifest follows it. */
  readonly damage: BackupError | undefined;
}

/** The state of a cycle after one of its manifests. */
export interface CycleState {
  /** The manifest and its ancestors back to the last checkpoint, oldest first. */
  readonly recent: readonly StoredManifest[];
  readonly copies: ReadonlyMap<string, PartitionCopy>;
}

export interface Download<Result> {
  readonly bytes: number;
  load(): Promise<Result>;
}

export type ListedManifest = Pick<ManifestLink, 'sequence' | 'bytes'>;

/** Called with the bytes that one download has received so far. */
type OnProgress = (bytes: number) => void;

/** Every method can throw an ObjectStoreError. Those that read objects can also throw a BackupError. */
export class BackupStore {
  readonly objects: ObjectStore;
  readonly cipher: BackupCipher;
  /** What the conversion of earlier metadata has dropped, as sentences for the operator. */
  readonly notices = new Set<string>();
  /** The last sequence that each cycle had. It only shortens the next search. */
  readonly #lastSequences = new Map<number, number>();
  /**
   * The manifests of the last `readState`, by digest. A takeover needs the same hundred or so several times,
   * and each must be read before the next is known.
   */
  #recent = new Map<string, StoredManifest>();
  /** The cycles of an earlier format as of the last `listCycles`, and their reader. */
  #earlier: { readonly cycles: readonly number[]; readonly reader: EarlierBackup } | undefined;

  constructor(objects: ObjectStore, cipher: BackupCipher) {
    this.objects = objects;
    this.cipher = cipher;
  }

  /** Lists the cycles that have any object, oldest first. */
  async listCycles(): Promise<number[]> {
    const cycles = await listCyclesIn(this.objects);
    const [first = Infinity] = cycles;
    if (first === 1 || !(await this.hasEarlierObjects())) {
      this.#earlier = undefined;
      return cycles;
    }
    const reader = this.#earlier?.reader ?? (await this.#openEarlier());
    // Only a replaced broker of an earlier release can have stored a higher number.
    const earlier = (await listCyclesIn(reader)).filter((cycle) => cycle < first);
    this.#earlier = { cycles: earlier, reader };
    return [...earlier, ...cycles];
  }

  async hasEarlierObjects(): Promise<boolean> {
    return (await this.objects.list(EARLIER_CYCLES_PREFIX)).length > 0;
  }

  /** Returns true if a listed cycle has an earlier format, so that no broker can continue it. */
  isEarlier(cycle: number): boolean {
    return this.#findEarlier(cycle) !== undefined;
  }

  /** Gives the objects of an earlier format their stored names, in a key or in a message. */
  toStoredNames(text: string): string {
    return text.replaceAll(/\bcycles\/(\d{6})\//g, (prefix, digits: string) =>
      this.isEarlier(Number(digits)) ? `${EARLIER_CYCLES_PREFIX}${digits}/` : prefix,
    );
  }

  async #openEarlier(): Promise<EarlierBackup> {
    const { EarlierBackup } = await import('@moldau/migrations/backup/earlier-backup');
    return new EarlierBackup({
      objects: this.objects,
      secret: this.cipher.secret,
      findLaterId: async () =>
        await this.#findId((await listCyclesIn(this.objects)).filter((cycle) => !this.isEarlier(cycle))),
      notify: (notice) => void this.notices.add(notice),
    });
  }

  #findEarlier(cycle: number): EarlierBackup | undefined {
    return this.#earlier?.cycles.includes(cycle) === true ? this.#earlier.reader : undefined;
  }

  #objectsOf(cycle: number): Pick<ObjectStore, 'list' | 'remove'> {
    return this.#findEarlier(cycle) ?? this.objects;
  }

  /** Returns the cycle's last manifest, if any. */
  async readHead(cycle: number): Promise<StoredManifest | undefined> {
    const hint = this.#lastSequences.get(cycle) ?? 0;
    const last = (await this.#findLast(cycle, hint, MAX_SEQUENCE)) ?? (await this.#findLast(cycle, 0, hint));
    if (last === undefined) return undefined;
    this.#lastSequences.set(cycle, last.sequence);
    return await this.readManifest(cycle, last);
  }

  /** Returns the id in the oldest cycle that has a valid manifest. */
  async findBackupId(): Promise<string | undefined> {
    return await this.#findId(await this.listCycles());
  }

  async #findId(cycles: readonly number[]): Promise<string | undefined> {
    for (const cycle of cycles) {
      const { head } = await this.readLastValid(cycle, 0, Infinity);
      if (head !== undefined) return head.backupId;
    }
    return undefined;
  }

  /** Reads the last valid manifest whose sequence is at least `from` and less than `below`. */
  async readLastValid(cycle: number, from: number, below: number): Promise<Cycle> {
    let damage: BackupError | undefined;
    for (let last = await this.#findLast(cycle, from, below); last !== undefined;) {
      const head = await this.readManifest(cycle, last).catch(catchBackupError);
      if (!(head instanceof BackupError)) return { cycle, head, damage };
      if (head.code !== 'DAMAGED') throw head;
      damage = head;
      last = await this.#findLast(cycle, from, last.sequence);
    }
    return { cycle, head: undefined, damage };
  }

  /** Finds the last valid manifest whose point is not after `atMs`. That of `later` is. */
  async findAtTime(later: StoredManifest, atMs: number): Promise<Cycle> {
    const { cycle } = later;
    let head: StoredManifest | undefined;
    let low = 0;
    let high = later.sequence;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const exact = await this.readManifestAt(cycle, middle).catch(catchBackupError);
      const probe =
        exact instanceof BackupError ? (await this.readLastValid(cycle, low, middle)).head : exact;
      if (probe !== undefined && probe.backupId !== later.backupId)
        throw damageError(manifestKey(cycle, probe.sequence), 'belongs to another backup');
      if (pointTimeOf(probe) > atMs) high = probe!.sequence;
      else {
        head = probe ?? head;
        low = middle + 1;
      }
    }
    // A manifest between the two valid ones can have had a better point.
    const next = (head?.sequence ?? -1) + 1;
    const isExact = next === high && pointTimeOf(head) > -Infinity;
    return {
      cycle,
      head,
      damage: isExact ? undefined : damageError(manifestKey(cycle, next), 'is missing or invalid'),
    };
  }

  /** Finds the last manifest whose sequence is at least `from` and less than `below`. */
  async #findLast(cycle: number, from: number, below: number): Promise<ListedManifest | undefined> {
    let last: ListedManifest | undefined;
    let low = from;
    let high = Math.min(below, MAX_SEQUENCE);
    for (let probe = low; low < high;) {
      const page = (await this.listManifests(cycle, probe)).filter(({ sequence }) => sequence < high);
      if (page.length === 0) high = probe;
      else {
        last = page.at(-1)!;
        low = last.sequence + 1;
      }
      const isNearEnd = page.length > 0 && page.length < FULL_PAGE;
      probe = isNearEnd ? low : Math.min(2 * low, Math.floor((low + high) / 2));
    }
    return last;
  }

  /** Lists one page of manifests from the sequence `from` on. It is empty only if there are none. */
  async listManifests(cycle: number, from: number): Promise<ListedManifest[]> {
    const after = from === 0 ? undefined : manifestKey(cycle, from - 1);
    for await (const page of this.listObjects(cycle, 'manifests/', after))
      return page.map(({ key, bytes }) => ({ sequence: sequenceOf(key)!, bytes }));
    return [];
  }

  /** Yields pages that are not empty, without the names that are not ours. */
  async *listObjects(
    cycle: number,
    kind: 'manifests/' | 'data/' | '',
    after?: string,
  ): AsyncGenerator<readonly StoredObject[]> {
    const objects = this.#objectsOf(cycle);
    const prefix = cyclePrefix(cycle) + kind;
    for (let page = await objects.list(prefix, after); page.length > 0;) {
      const own = page.filter(({ key }) => sequenceOf(key) !== undefined);
      if (own.length > 0) yield own;
      page = await objects.list(prefix, page.at(-1)!.key);
    }
  }

  async readManifest(cycle: number, link: ListedManifest | ManifestLink): Promise<StoredManifest> {
    const key = manifestKey(cycle, link.sequence);
    const { bytes } = link;
    if (bytes === 0 || bytes > MAX_MANIFEST_BYTES) throw damageError(key, `has ${bytes} bytes`);
    const manifest = await this.#loadManifest(cycle, { key, bytes });
    if ('digest' in link && link.digest !== manifest.link.digest)
      throw damageError(key, 'belongs to another backup or history');
    return manifest;
  }

  async #loadManifest(cycle: number, object: StoredObject): Promise<StoredManifest> {
    const { key, bytes } = object;
    const earlier = this.#findEarlier(cycle);
    if (earlier === undefined) return decodeManifest(await this.download(key, bytes), object);
    const { content, digest, predatesEncryption } = await this.#explaining(
      key,
      earlier.readManifest(key, bytes),
    );
    const manifest = decodeManifest(content, object);
    return { ...manifest, link: { ...manifest.link, digest }, predatesEncryption };
  }

  async readManifestAt(cycle: number, sequence: number): Promise<StoredManifest> {
    const key = manifestKey(cycle, sequence);
    const [listed] = await this.#objectsOf(cycle).list(key);
    if (listed?.key !== key) throw damageError(key, 'is missing');
    return await this.readManifest(cycle, { sequence, bytes: listed.bytes });
  }

  /** Yields the manifest and its ancestors, newest first. */
  async *readChain(newest: StoredManifest): AsyncGenerator<StoredManifest> {
    for (let manifest = newest; ;) {
      yield manifest;
      if (manifest.parent === null) return;
      manifest = await this.readManifest(manifest.cycle, manifest.parent);
    }
  }

  async readState(newest: StoredManifest): Promise<CycleState> {
    const recent: StoredManifest[] = [];
    let bytes = 0;
    for (let manifest = newest; ;) {
      recent.push(manifest);
      bytes += loadedBytes(manifest);
      if (bytes > MAX_RECENT_BYTES)
        throw damageError(manifestKey(newest.cycle, newest.sequence), 'has no checkpoint');
      const { cycle, parent, isCheckpoint } = manifest;
      if (isCheckpoint || parent === null) break;
      manifest = this.#recent.get(parent.digest) ?? (await this.readManifest(cycle, parent));
    }
    recent.reverse();
    this.#recent = new Map(recent.map((manifest) => [manifest.link.digest, manifest]));
    return {
      recent,
      copies: new Map(recent.flatMap(({ copies }) => copies).map((copy) => [copy.key, copy])),
    };
  }

  readMetadata(cycle: number, object: DataObject): Promise<Uint8Array> {
    const key = dataKey(cycle, object);
    const converting = this.#findEarlier(cycle)?.readMetadata(key, object);
    return converting === undefined ? this.download(key, object.bytes) : this.#explaining(key, converting);
  }

  async readRecords(cycle: number, object: RecordsObject, onProgress?: OnProgress): Promise<ChunkedBatches> {
    const { chunks } = object;
    const key = dataKey(cycle, object);
    const converting = this.#findEarlier(cycle)?.readData(key, object, onProgress);
    const content = await (converting === undefined
      ? this.download(key, object.bytes, onProgress)
      : this.#explaining(key, converting));
    return { chunks, batches: decodeBatches(content, chunks, key) };
  }

  async removeCycle(cycle: number): Promise<void> {
    for (const kind of ['manifests/', 'data/'] as const)
      for await (const page of this.listObjects(cycle, kind))
        await this.#objectsOf(cycle).remove(page.map(({ key }) => key));
    this.#lastSequences.delete(cycle);
  }

  /** Returns the content of an object. It always reports its progress, so that it does not time out. */
  async download(key: string, length: number, onProgress: OnProgress = () => {}): Promise<Uint8Array> {
    const downloading = this.objects.get(key, { start: 0, length, onProgress });
    return this.cipher.open(key, await this.#explaining(key, downloading));
  }

  async #explaining<Result>(key: string, reading: Promise<Result>): Promise<Result> {
    try {
      return await reading;
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'NOT_FOUND')
        throw damageError(key, 'is missing', error);
      if (!(error instanceof EarlierObjectError)) throw error;
      if (error.code === 'DAMAGED') throw damageError(key, error.message, error);
      const message = `The object ${this.toStoredNames(key)} ${error.message}`;
      throw new BackupError(error.code, message, { cause: error });
    }
  }
}

/**
 * Returns true if a location has any object of a backup.
 * @throws ObjectStoreError
 */
export async function hasBackup(objects: ObjectStore): Promise<boolean> {
  const prefixes = ['owner/', 'cycles/', EARLIER_CYCLES_PREFIX];
  const pages = await Promise.all(prefixes.map((prefix) => objects.list(prefix)));
  return pages.some((page) => page.length > 0);
}

async function listCyclesIn(objects: Pick<ObjectStore, 'list'>): Promise<number[]> {
  const cycles = new Set<number>();
  for (let after: string | undefined; ;) {
    const page = await objects.list('cycles/', after);
    const last = page.at(-1)?.key;
    if (last === undefined) return [...cycles];
    for (const { key } of page) {
      const digits = /^cycles\/(\d{6})\//.exec(key)?.[1];
      if (digits !== undefined) cycles.add(Number(digits));
    }
    // Skip the remaining objects of the last cycle on this page.
    const next = last.replace(/^(cycles\/\d{6}\/).*/s, '$1~');
    after = next > last ? next : last;
  }
}

/** Runs several downloads at a time, within a memory limit, and yields their results in order. */
export async function* downloadInOrder<Result>(
  downloads: AsyncIterable<Download<Result>> | Iterable<Download<Result>>,
): AsyncGenerator<Result> {
  const running: { readonly bytes: number; readonly result: Promise<Result> }[] = [];
  let runningBytes = 0;
  for await (const download of downloads) {
    while (
      running.length === MAX_CONCURRENT_DOWNLOADS ||
      (running.length > 0 && runningBytes + download.bytes > MAX_DOWNLOAD_BYTES)
    ) {
      const oldest = running.shift()!;
      yield await oldest.result;
      runningBytes -= oldest.bytes;
    }
    const result = download.load();
    // The error is thrown when it is this download's turn.
    result.catch(() => {});
    running.push({ bytes: download.bytes, result });
    runningBytes += download.bytes;
  }
  for (const { result } of running) yield await result;
}

/** Returns the error if an object is unusable, and throws it if the store has failed. */
export function catchBackupError(error: unknown): BackupError {
  if (error instanceof BackupError) return error;
  throw error;
}

/** @throws BackupError `TOO_LARGE` if a restore would reject an object of this size */
export function checkObjectSize(content: string, bytes: number, maxBytes: number): void {
  if (bytes > maxBytes)
    throw new BackupError(
      'TOO_LARGE',
      `Cannot back up ${content} of ${bytes} bytes, because the limit is ${maxBytes} bytes.`,
    );
}

/** @throws BackupError `DAMAGED` if a restore could overlook the cycles after this one */
export function checkCycle(cycle: number): void {
  if (cycle > MAX_CYCLE)
    throw new BackupError('DAMAGED', `In the backup, ${cyclePrefix(cycle)} is forged. Delete it.`);
}
