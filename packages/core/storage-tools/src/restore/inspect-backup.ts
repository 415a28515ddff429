// Finds the usable points of a backup, for `moldau backup list` and `moldau backup verify`.
//
// A point is usable if its metadata, its manifest's ancestors and their data objects are. Damage to a
// manifest that a later one repeats therefore costs only the points in between.
//
// Invariants:
// - The backup is only read.
// - The ranges do not overlap, and `--at` with a time in a range gets a point of that range's cycle.
import {
  BackupAudit,
  BackupCipher,
  BackupError,
  BackupPoint,
  BackupStore,
  catchBackupError,
  type ChunkedBatches,
  damageError,
  dataKey,
  type DataObject,
  type Download,
  downloadInOrder,
  manifestKey,
  type OnDownload,
  parseBatches,
  readMetadata,
  splitChunks,
  type StoredManifest,
  type StoredPoint,
} from '@moldau/broker/backup';
import type { ObjectStore } from '@moldau/runtime';
import { FileChecks } from './file-checks.ts';
import {
  describeOlderFiles,
  describeUnread,
  findSuccessionMs,
  listDataSizes,
  listWarnings,
  noBackupError,
  readCycles,
} from './find-point.ts';
import { type RetryOptions, RetryingStore } from './retrying-store.ts';

const MAX_PROBLEMS = 20;

export interface InspectOptions extends RetryOptions {
  readonly objects: ObjectStore;
  readonly secret?: string | undefined;
  /** `names` checks that the objects exist with their sizes. `content` also downloads all of them. */
  readonly depth: 'names' | 'content';
  readonly onProgress?: OnDownload;
}

export interface BackupReport {
  /** Oldest first. */
  readonly cycles: readonly CycleReport[];
  /** False if the newest point lacks records of a partition that the broker could not read, or files. */
  readonly isComplete: boolean;
  readonly warnings: readonly string[];
}

interface CycleReport {
  readonly cycle: number;
  readonly bytes: number;
  /** The size of the connectors' files at the cycle's last point. The cycles share them. */
  readonly fileBytes: number;
  readonly usable: readonly HistoryRange[];
  /** The first missing or invalid objects. */
  readonly problems: readonly string[];
}

/** Both ends are included, in ms since the Unix epoch. */
interface TimeRange {
  readonly fromMs: number;
  readonly toMs: number;
}

interface HistoryRange extends TimeRange {
  /** Identifies the history. */
  readonly ownerEpoch: number;
}

interface Findings {
  readonly usable: readonly TimeRange[];
  readonly problems: readonly string[];
}

/** @throws BackupError or ObjectStoreError */
export async function inspectBackup(options: InspectOptions): Promise<BackupReport> {
  const { objects, secret, random, clock, depth, onProgress } = options;
  const store = new BackupStore(new RetryingStore(objects, options), new BackupCipher(secret, random));
  const cycles = await readCycles(store);
  if (cycles.length === 0) throw noBackupError(store);
  const totalBytes = cycles.reduce((sum, { head }) => sum + sizeOf(head), 0);
  let checkedBytes = 0;
  const onChecked = (bytes: number): void => onProgress?.((checkedBytes += bytes), totalBytes);
  const files = new FileChecks(store, depth);
  const inspect = async (head: StoredManifest): Promise<Findings> => {
    if (depth === 'content' || (await new BackupAudit(store).findDamage(head)) !== undefined)
      return await new CycleScan(store, head, depth, onChecked, files).run();
    onChecked(sizeOf(head));
    const { point } = head;
    return {
      usable: point === null ? [] : [{ fromMs: point.firstTimeMs, toMs: point.timeMs }],
      problems: [],
    };
  };
  const reports: CycleReport[] = [];
  for (const { cycle, head, damage } of cycles) {
    const { usable, problems }: Findings =
      head === undefined ? { usable: [], problems: [] } : await inspect(head);
    const last = await files.check(cycle, head?.point?.files?.index ?? []);
    const lastMs = findSuccessionMs(cycles, cycle) - 1;
    const histories = head?.point ? listHistories(head.point) : [];
    reports.push({
      cycle,
      bytes: sizeOf(head),
      fileBytes: last.bytes,
      usable: usable
        .flatMap((range) =>
          histories.map(({ ownerEpoch, fromMs, toMs }) => ({
            ownerEpoch,
            fromMs: Math.max(fromMs, range.fromMs),
            toMs: Math.min(toMs, range.toMs, lastMs),
          })),
        )
        .filter(({ fromMs, toMs }) => fromMs <= toMs),
      problems: [
        ...new Set([...problems, ...last.problems.slice(0, MAX_PROBLEMS).map(({ message }) => message)]),
      ]
        .concat(damage?.message ?? [])
        .map((problem) => store.toStoredNames(problem)),
    });
  }
  const newest = cycles.findLast(({ head }) => head !== undefined && head.point !== null)?.head;
  if (newest === undefined) return { cycles: reports, isComplete: true, warnings: [] };
  const warnings = listWarnings(store, cycles, newest, clock.now());
  const lacking = describeOlderFiles(newest);
  if (newest.point!.unread.length > 0) lacking.push(...describeUnread(await BackupPoint.open(store, newest)));
  return { cycles: reports, isComplete: lacking.length === 0, warnings: [...warnings, ...lacking] };
}

/** Reads every manifest of a cycle. */
class CycleScan {
  readonly #store: BackupStore;
  readonly #head: StoredManifest;
  readonly #depth: InspectOptions['depth'];
  readonly #onChecked: (bytes: number) => void;
  readonly #files: FileChecks;
  readonly #problems: string[] = [];
  /** Whether each data object is valid. */
  readonly #checked = new Map<string, boolean>();
  /** The digests of the manifests whose chain has all of its batches, by sequence. */
  readonly #intact = new Map<number, string>();
  #sizes: ReadonlyMap<string, number> = new Map();

  constructor(
    store: BackupStore,
    head: StoredManifest,
    depth: InspectOptions['depth'],
    onChecked: (bytes: number) => void,
    files: FileChecks,
  ) {
    this.#files = files;
    this.#store = store;
    this.#head = head;
    this.#depth = depth;
    this.#onChecked = onChecked;
  }

  async run(): Promise<Findings> {
    this.#sizes = await listDataSizes(this.#store, this.#head.cycle);
    const usable: TimeRange[] = [];
    let isInRange = false;
    for await (const manifest of downloadInOrder(this.#planDownloads())) {
      if (manifest instanceof BackupError) this.#report(manifest);
      if (manifest instanceof BackupError || !(await this.#checkManifest(manifest))) isInRange = false;
      else if (manifest.point?.sequence === manifest.sequence) {
        const toMs = manifest.point.timeMs;
        usable.push({ fromMs: isInRange ? usable.pop()!.fromMs : toMs, toMs });
        isInRange = true;
      }
    }
    return { usable, problems: this.#problems };
  }

  async *#planDownloads(): AsyncGenerator<Download<StoredManifest | BackupError>> {
    const { cycle, sequence: last, link } = this.#head;
    for (let next = 0; next <= last;) {
      const page = (await this.#store.listManifests(cycle, next)).filter(({ sequence }) => sequence <= last);
      for (const listed of page.length > 0 ? page : [link]) {
        const key = manifestKey(cycle, next);
        if (listed.sequence > next) yield { bytes: 0, load: async () => damageError(key, 'is missing') };
        yield { bytes: listed.bytes, load: () => this.#read(listed).catch(catchBackupError) };
        next = listed.sequence + 1;
      }
    }
  }

  async #read(listed: Pick<StoredManifest['link'], 'sequence' | 'bytes'>): Promise<StoredManifest> {
    const { cycle, backupId } = this.#head;
    const key = manifestKey(cycle, listed.sequence);
    const manifest = await this.#store.readManifest(cycle, listed);
    this.#onChecked(listed.bytes);
    if (manifest.backupId !== backupId) throw damageError(key, 'belongs to another backup');
    checkBatches(key, manifest);
    return manifest;
  }

  async #checkManifest(manifest: StoredManifest): Promise<boolean> {
    const { cycle, parent, point, objects, link } = manifest;
    let isIntact = parent === null || this.#intact.get(parent.sequence) === parent.digest;
    if (!isIntact && this.#intact.has(parent!.sequence))
      this.#report(damageError(manifestKey(cycle, parent!.sequence), 'belongs to another history'));
    const checks = objects.map((object) => ({
      bytes: object.bytes,
      load: () =>
        this.#checkObject(object, async (key) =>
          checkBatches(key, await this.#store.readRecords(cycle, object)),
        ),
    }));
    for await (const isValid of downloadInOrder(checks)) isIntact &&= isValid;
    if (isIntact) this.#intact.set(link.sequence, link.digest);
    const hasMetadata =
      point === null || (await this.#checkObject(point.metadata, () => readMetadata(this.#store, manifest)));
    let hasIndex = true;
    for (const object of point?.files?.index ?? []) {
      const isValid = await this.#checkObject(object, async () => {
        const { problems, isReadable } = await this.#files.check(cycle, [object]);
        if (!isReadable) throw problems[0]!;
        for (const problem of problems) this.#report(problem);
      });
      hasIndex &&= isValid;
    }
    return isIntact && hasMetadata && hasIndex;
  }

  async #checkObject(object: DataObject, checkContent: (key: string) => Promise<unknown>): Promise<boolean> {
    const key = dataKey(this.#head.cycle, object);
    if (this.#checked.has(key)) return this.#checked.get(key)!;
    try {
      if (this.#sizes.get(key) !== object.bytes)
        throw damageError(key, this.#sizes.has(key) ? 'has a wrong size' : 'is missing');
      if (this.#depth === 'content') await checkContent(key);
      this.#checked.set(key, true);
    } catch (error) {
      this.#report(catchBackupError(error));
      this.#checked.set(key, false);
    }
    this.#onChecked(object.bytes);
    return this.#checked.get(key)!;
  }

  #report({ message }: BackupError): void {
    if (this.#problems.length < MAX_PROBLEMS) this.#problems.push(message);
  }
}

function listHistories({ firstTimeMs, timeMs, ownerEpoch, takeovers }: StoredPoint): HistoryRange[] {
  return [...takeovers, { formerEpoch: ownerEpoch, lastMs: timeMs }].map(
    ({ formerEpoch, lastMs }, index) => ({
      ownerEpoch: formerEpoch,
      fromMs: takeovers[index - 1]?.firstMs ?? firstTimeMs,
      toMs: lastMs,
    }),
  );
}

function checkBatches(key: string, content: ChunkedBatches): void {
  for (const [{ endOffset }, bytes] of splitChunks(content))
    if (parseBatches(bytes, 0, endOffset) === undefined) throw damageError(key, 'has an invalid batch');
}

const sizeOf = (head: StoredManifest | undefined): number =>
  head === undefined ? 0 : head.inventory.bytes + head.link.bytes;
