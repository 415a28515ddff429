// The continuous backup of a broker process with the local engine (docs/decisions/continuous-backup.md).
//
//   check the store --> every interval: take a consistent point, and write one round of each cycle
//          ^                                      |
//          +--------------------------------------+  hourly, and if a manifest already exists
//
// The next cycle starts when the current one is as old as the retention period, consists mostly of
// deleted records, or is damaged. The current one keeps getting points until the next one has its first.
//
// Invariants:
// - The backup never delays an append, retention or compaction, and stages nothing on the disk. It only keeps
//   unread tombstones, in a fraction of the free space.
// - A new owner continues the newest cycle, after the last point that its history has (compare-history.ts).
// - Each manifest and each expiry follows a check of the owner record (owner/owner.ts).
// - Every failure is retried, and shows in `status` until a round succeeds.
import { isDeepStrictEqual } from 'node:util';
import { CooperativeScheduler, sleep } from '@moldau/primitives';
import {
  type Clock,
  type Disk,
  expiryNow,
  type ObjectStore,
  ObjectStoreError,
  probeObjectStore,
  type Random,
} from '@moldau/runtime';
import { CONNECT_DIRECTORY } from '@moldau/runtime/file-tree';
import type { BrokerConfig } from '../config/broker-config.ts';
import type { BackupFacts } from '../instrumentation/health/health-report.ts';
import type { Logger } from '../instrumentation/logger.ts';
import type { BrokerCollection } from '../instrumentation/metrics/catalog.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { OwnerRecords } from '../owner/owner-records.ts';
import type { ComparedBackup, OwnedBackup, Owner } from '../owner/owner.ts';
import type { ConsistentPoint } from '../partition/consistent-point.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import type { LogStore, PartitionLog } from '../storage/partition-log.ts';
import { BackupAudit } from './backup-audit.ts';
import { BackupCipher } from './backup-cipher.ts';
import { BackupPoint } from './backup-point.ts';
import { BackupStore, catchBackupError, checkCycle } from './backup-store.ts';
import { compareHistory, findCommonPoint } from './compare-history.ts';
import { type BrokerState, CycleWriter, type RoundOutcome, type WriterContext } from './cycle-writer.ts';
import { FileCopies } from './file-copies.ts';
import {
  BackupError,
  damageError,
  type Manifest,
  manifestKey,
  MAX_POINT_INTERVAL_MS,
  type StoredManifest,
} from './manifest.ts';
import { openOwnerRecords } from './open-owner-records.ts';
import { PartitionRepairs } from './partition-repairs.ts';
import { Renewals } from './renewals.ts';
import { readSecretFiles, type SecretFiles } from './stored-metadata.ts';
import { TombstoneHolds } from './tombstone-holds.ts';
import { waitForPoint } from './wait-for-point.ts';

const MIB = 1024 * 1024;
/** Leaves time to finish the check within an hour. */
const CHECK_INTERVAL_MS = 59 * 60_000;
/** An earlier cycle with n times this many objects is listed at every nth check. It has no repair. */
const EARLIER_OBJECTS_PER_CHECK = 5000;
/** If the clock steps back further, a new cycle starts, because points are ordered by time. */
const MAX_CLOCK_STEP_MS = 60_000;
const SECRETS_INTERVAL_MS = 30_000;
const ID_BYTES = 12;
const MAX_RETRY_DELAY_MS = 60_000;
/** How long the next cycle must fail before the health report says so. */
const REPORTED_FAILURE_MS = 600_000;
/** How long a shutdown waits for the last point. */
const CLOSE_TIMEOUT_MS = 5000;
/** The fraction of the free disk space that unread tombstones can take. */
const HELD_SPACE_FRACTION = 0.1;

export const DEFAULT_LIMITS = {
  /** The time between two points. */
  intervalMs: 5000,
  objectBytes: 8 * MIB,
  roundBytes: 128 * MIB,
  smallRoundBytes: MIB / 2,
  mergeFactor: 64,
  checkpointEntries: 50_000,
  /** A cycle is replaced when it has this much more than twice the size of the logs. */
  minWastedBytes: 1024 * MIB,
};

export interface BackupOptions {
  /** Called again after a failure. The broker starts and runs without the store. */
  readonly openStore: () => Promise<ObjectStore>;
  /** How far back a restore can go, in milliseconds. */
  readonly retentionMs: number;
  /** The key that encrypts the backup. Without it, the backup has no passwords and no secret files. */
  readonly secret?: string | undefined;
  readonly limits?: Partial<typeof DEFAULT_LIMITS>;
}

export interface BackupSources {
  readonly metadata: MetadataStore;
  readonly partitions: PartitionManager;
  readonly logs: LogStore;
  readonly owner: Owner;
  readonly staticConfig: BrokerConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly disk: Disk;
  /** The data directory. */
  readonly dir: string;
}

interface BackupContext extends WriterContext {
  readonly store: BackupStore;
  readonly audit: BackupAudit;
}

interface ReadSecrets {
  readonly files: SecretFiles;
  readonly imageVersion: number;
  /** A monotonic time. */
  readonly readMs: number;
}

interface NextFailure {
  readonly error: string;
  readonly count: number;
  readonly sinceMs: number;
  readonly retryMs: number;
}

export class Backup implements OwnedBackup {
  readonly #options: BackupOptions;
  readonly #limits: typeof DEFAULT_LIMITS;
  readonly #sources: BackupSources;
  /** Aborted when the shutdown begins. */
  readonly #closing = new AbortController();
  /** Aborted when the shutdown no longer waits for the backup. */
  readonly #closed = new AbortController();
  #running = Promise.resolve();
  #opening: Promise<BackupContext> | undefined;
  readonly #holds = new TombstoneHolds((log) => this.#findFirstNeededTombstone(log));
  readonly #renewals = new Renewals();
  readonly #repairs: PartitionRepairs;
  /** The cycles whose damage has been reported. */
  readonly #damaged = new Set<number>();
  /** The damage that no later full copy has repaired yet. */
  #damage: { readonly cycle: number; readonly message: string } | undefined;
  #context: BackupContext | undefined;
  #secrets: ReadSecrets | undefined;
  /** Undefined until the first check. */
  #files: FileCopies | undefined;
  #lastCycle = 0;
  #checks = 0;
  #claimSequence = 0;
  #isProbed = false;
  /** The cycle that has the newest point, or else the first one. Undefined until the first check. */
  #current: CycleWriter | undefined;
  #next: CycleWriter | undefined;
  /** Set while the rounds of the next cycle fail. Its times are monotonic. */
  #nextFailure: NextFailure | undefined;
  /** This time and the following ones are monotonic. */
  #nextCheckMs = -Infinity;
  /** When the broker last had a state that the backup can restore. The startup, if that is unknown. */
  #upToDateMs: number;
  /** As `#upToDateMs`, but with the renewals. Undefined until this process has stored a point. */
  #exactMs: number | undefined;
  /** When a point is due even if nothing has changed. */
  #pointDueMs = -Infinity;
  #isAuditing = false;
  #error: string | undefined;
  #failures = 0;
  #uploadedBytes = 0;

  constructor(options: BackupOptions, sources: BackupSources) {
    this.#options = options;
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.#sources = sources;
    this.#repairs = new PartitionRepairs(sources);
    this.#upToDateMs = sources.clock.monotonic();
  }

  /** Starts storing points, whenever this node is the owner. */
  start(): void {
    this.#running = this.#run();
  }

  async openRecords(): Promise<OwnerRecords> {
    return openOwnerRecords((await this.#openOnce()).store);
  }

  async findBackupId(recordedId: string | undefined): Promise<string> {
    const context = await this.#openOnce();
    context.backupId = (await context.store.findBackupId()) ?? recordedId ?? context.backupId;
    return context.backupId;
  }

  async compare(backupId: string | undefined): Promise<ComparedBackup> {
    const { metadata, partitions } = this.#sources;
    const { store } = await this.#openOnce();
    return await compareHistory(store, { backupId, image: metadata.image, partitions });
  }

  get status(): BackupFacts {
    const nowMs = this.#sources.clock.monotonic();
    const failure = this.#nextFailure;
    return {
      ageMs: nowMs - this.#upToDateMs,
      hasPoint: hasPoint(this.#current?.head),
      damage: this.#damage?.message,
      error: this.#error ?? this.#files?.error,
      unreadError: this.#current?.unread.values().next().value?.error.message,
      ownerError: this.#sources.owner.error,
      fullCopyError:
        failure !== undefined && nowMs - failure.sinceMs > REPORTED_FAILURE_MS ? failure.error : undefined,
    };
  }

  /** The age of the newest point, in ms. Undefined until this process has stored one. */
  get pointAgeMs(): number | undefined {
    return this.#exactMs === undefined ? undefined : this.#sources.clock.monotonic() - this.#exactMs;
  }

  get retentionMs(): number {
    return this.#options.retentionMs;
  }

  /**
   * Returns the newest point whose metadata matches.
   * @throws BackupError or ObjectStoreError
   */
  async findLastPoint(matches: (image: MetadataImage) => boolean): Promise<BackupPoint | undefined> {
    if (this.#context === undefined || this.#current === undefined)
      throw new BackupError(
        'NO_POINT',
        `The broker has not opened its backup. ${this.#error ?? 'Retry later.'}`,
      );
    return await BackupPoint.findLast(this.#context.store, this.#context.backupId, matches);
  }

  collectMetrics(out: Pick<BrokerCollection, 'set'>): void {
    if (!this.#sources.owner.isPassive) out.set('moldau_backup_age_seconds', this.status.ageMs / 1000);
    out.set('moldau_backup_uploaded_bytes_total', this.#uploadedBytes);
    out.set('moldau_backup_failures_total', this.#failures);
  }

  /** Stores a last point if that is possible within a few seconds. */
  async close(): Promise<void> {
    const { clock, logger } = this.#sources;
    const startMs = clock.monotonic();
    this.#closing.abort();
    await Promise.race([this.#running, sleep(clock, CLOSE_TIMEOUT_MS, this.#closed.signal)]);
    this.#closed.abort();
    this.#context?.objects.close();
    if (this.#upToDateMs < startMs && !this.#sources.owner.isPassive)
      logger.warn(
        { event: 'backup.incomplete', ageMs: Math.round(this.status.ageMs), reason: this.status.error },
        'stopping before the backup has the newest changes',
      );
  }

  async #run(): Promise<void> {
    const { clock } = this.#sources;
    const { intervalMs } = this.#limits;
    let failuresInRow = 0;
    while (!this.#closed.signal.aborted) {
      const isLast = this.#closing.signal.aborted;
      const startMs = clock.monotonic();
      let delayMs = intervalMs;
      try {
        const outcome = await this.#runRounds(isLast);
        if (this.#nextFailure === undefined) this.#error = undefined;
        failuresInRow = 0;
        if (outcome === 'more') continue;
      } catch (error) {
        this.#reportFailure(error);
        delayMs = this.#retryDelayMs(failuresInRow++);
      }
      if (isLast) return;
      await sleep(clock, startMs + delayMs - clock.monotonic(), this.#closing.signal);
    }
  }

  #retryDelayMs(earlierFailures: number): number {
    return Math.min(this.#limits.intervalMs * 2 ** Math.floor(earlierFailures / 4), MAX_RETRY_DELAY_MS);
  }

  async #runRounds(isLast: boolean): Promise<RoundOutcome> {
    const { clock, disk, dir, owner } = this.#sources;
    if (owner.isPassive) {
      this.#forgetWriters();
      return 'complete';
    }
    const space = await disk.space(dir).catch(() => undefined);
    if (space !== undefined) this.#holds.limitBytes = space.free * HELD_SPACE_FRACTION;
    this.#holds.releaseUnneeded();
    if (!owner.isConfirmed && !(await owner.confirm())) {
      if (owner.error !== undefined) throw new BackupError('NOT_OWNER', owner.error);
      return 'complete';
    }
    const context = await this.#openOnce();
    // Another node can have written a cycle before this one claimed the record again.
    if (this.#claimSequence !== owner.claimSequence) this.#nextCheckMs = -Infinity;
    this.#claimSequence = owner.claimSequence;
    if (clock.monotonic() >= this.#nextCheckMs) {
      // Another check can be requested during this one.
      this.#nextCheckMs = clock.monotonic() + CHECK_INTERVAL_MS;
      await this.#check(context).catch((error: unknown) => {
        this.#nextCheckMs = -Infinity;
        throw error;
      });
    }
    const current = this.#current!;
    const { outcome, point } = await this.#write(current, isLast);
    if (outcome !== 'complete' || isLast) return outcome;
    this.#repairs.check(point, context.store, current.head!);
    // A full copy could not be completed.
    if (current.unread.size > 0) {
      this.#nextFailure = undefined;
      return outcome;
    }
    if (this.#next === undefined && this.#isNextCycleDue(current.head!, point))
      this.#next = new CycleWriter(context, ++this.#lastCycle);
    if (this.#next !== undefined) return await this.#writeNext(this.#next);
    this.#nextFailure = undefined;
    return outcome;
  }

  /** Another node writes the backup meanwhile, and can expire this node's cycles. */
  #forgetWriters(): void {
    this.#current = undefined;
    this.#next = undefined;
    this.#files?.stop();
    this.#files = undefined;
    this.#exactMs = undefined;
    this.#nextCheckMs = -Infinity;
    this.#upToDateMs = this.#sources.clock.monotonic();
    this.#holds.releaseUnneeded();
  }

  async #confirmOwner(): Promise<void> {
    const { owner } = this.#sources;
    if (!(await owner.confirm()))
      throw new BackupError('NOT_OWNER', owner.error ?? 'The broker is no longer the owner.');
  }

  /** A failure of the next cycle must not slow down the points of the current one. */
  async #writeNext(next: CycleWriter): Promise<RoundOutcome> {
    const { clock } = this.#sources;
    if (clock.monotonic() < (this.#nextFailure?.retryMs ?? -Infinity)) return 'complete';
    try {
      const { outcome } = await this.#write(next, false);
      const [unread] = next.unread.values();
      if (unread !== undefined && outcome !== 'more') throw unread.error;
      this.#nextFailure = undefined;
      if (outcome !== 'complete') return outcome;
      this.#current = next;
      this.#next = undefined;
    } catch (error) {
      this.#reportFailure(error);
      const nowMs = clock.monotonic();
      const { count = 0, sinceMs = nowMs } = this.#nextFailure ?? {};
      const retryMs = nowMs + this.#retryDelayMs(count);
      this.#nextFailure = { error: (error as Error).message, count: count + 1, sinceMs, retryMs };
    }
    return 'complete';
  }

  async #write(
    writer: CycleWriter,
    isLast: boolean,
  ): Promise<{ outcome: RoundOutcome; point: ConsistentPoint }> {
    const { clock, logger } = this.#sources;
    const taken = await waitForPoint(this.#sources, this.#closed.signal);
    const takenMs = clock.monotonic();
    const files = this.#files!;
    const point: BrokerState = { ...taken, files, secrets: await this.#readSecrets(taken.image, isLast) };
    // A sink commits its offsets after it has written files, so an idle broker scans only for a due point.
    const scansFirst = isLast || files.behindSinceMs < Infinity;
    if (scansFirst) await files.update();
    const changes =
      takenMs < this.#pointDueMs && writer.unread.size === 0 ? writer.listChanges(point) : undefined;
    // If this round fails, the next one must not take the inspected changes for renewals.
    const dueMs = this.#pointDueMs;
    if (writer === this.#current) this.#pointDueMs = -Infinity;
    if (
      changes !== undefined &&
      (changes.length === 0 || (!isLast && (await this.#renewals.explain(changes))))
    ) {
      this.#pointDueMs = dueMs;
      this.#markUpToDate(takenMs, changes.length === 0);
      return { outcome: 'complete', point };
    }
    if (!scansFirst) await files.update();
    const isFirstPoint = !hasPoint(writer.head);
    // The next cycle would hide the current one, which has the older records of an unreadable log.
    const outcome = await writer.write(point, writer !== this.#current).catch((error: unknown) => {
      // The manifest is either an earlier attempt that seemed to fail, or that of another data directory.
      if (error instanceof ObjectStoreError && error.code === 'EXISTS') this.#nextCheckMs = -Infinity;
      throw error;
    });
    if (outcome !== 'complete') return { outcome, point };
    if (writer.cycle > (this.#damage?.cycle ?? Infinity)) this.#damage = undefined;
    this.#pointDueMs = takenMs + MAX_POINT_INTERVAL_MS - this.#limits.intervalMs / 2;
    if (writer.unread.size === 0) this.#markUpToDate(takenMs, true);
    if (isFirstPoint)
      logger.info(
        {
          event: 'backup.full_copy_completed',
          cycle: writer.cycle,
          bytes: writer.head!.totalBytes,
        },
        'backup has a new full copy',
      );
    return { outcome, point };
  }

  #markUpToDate(takenMs: number, isExact: boolean): void {
    if (this.#damage !== undefined) return;
    this.#upToDateMs = Math.min(takenMs, this.#files!.behindSinceMs);
    if (isExact) this.#exactMs = takenMs;
  }

  /** A key file is durable before the metadata change that needs it, so it is read after each change. */
  async #readSecrets({ version: imageVersion }: MetadataImage, isLast: boolean): Promise<SecretFiles> {
    const { disk, dir, clock } = this.#sources;
    const last = this.#secrets;
    const readMs = clock.monotonic();
    if (!isLast && last?.imageVersion === imageVersion && readMs - last.readMs < SECRETS_INTERVAL_MS)
      return last.files;
    const read = this.#options.secret === undefined ? {} : await readSecretFiles(disk, dir);
    const files = last !== undefined && isDeepStrictEqual(last.files, read) ? last.files : read;
    this.#secrets = { files, imageVersion, readMs };
    return files;
  }

  #findFirstNeededTombstone(log: PartitionLog): number {
    if (this.#sources.partitions.get(log.id.topicId, log.id.partition)?.log !== log) return Infinity;
    const writers = [this.#current, this.#next];
    return Math.min(...writers.map((writer) => writer?.findFirstNeededTombstone(log) ?? Infinity));
  }

  #isNextCycleDue(
    { point, totalBytes, inventory }: Manifest,
    { partitions, timeMs }: ConsistentPoint,
  ): boolean {
    const { firstTimeMs, changedMs } = point!;
    if (this.#damage !== undefined || timeMs < point!.timeMs - MAX_CLOCK_STEP_MS) return true;
    // Without a change, only the manifests could expire. That is not worth a copy of larger logs.
    const hasWaste = changedMs > firstTimeMs || inventory.bytes > 2 * totalBytes + MIB;
    if (hasWaste && timeMs - firstTimeMs >= this.#options.retentionMs) return true;
    const logBytes = partitions.reduce((sum, { partition }) => sum + partition.log.sizeInBytes, 0);
    return totalBytes > 2 * logBytes + this.#limits.minWastedBytes;
  }

  async #openOnce(): Promise<BackupContext> {
    this.#context ??= await (this.#opening ??= this.#open().finally(() => (this.#opening = undefined)));
    return this.#context;
  }

  async #open(): Promise<BackupContext> {
    const { clock, random, staticConfig } = this.#sources;
    const { enabled, topic } = staticConfig.schemaRegistry;
    const objects = await this.#options.openStore();
    const cipher = new BackupCipher(this.#options.secret, random);
    const store = new BackupStore(objects, cipher);
    return {
      ...this.#limits,
      backupId: Buffer.from(random.bytes(ID_BYTES)).toString('hex'),
      confirmOwner: () => this.#confirmOwner(),
      holds: this.#holds,
      objects,
      cipher,
      store,
      audit: new BackupAudit(store),
      random,
      scheduler: new CooperativeScheduler(clock),
      signal: this.#closed.signal,
      spareBuffers: [],
      isBusy: false,
      schemasTopic: enabled ? topic : null,
      onUploaded: (bytes) => void (this.#uploadedBytes += bytes),
    };
  }

  /** Compares the writers with the store, and starts the audit. */
  async #check(context: BackupContext): Promise<void> {
    const { clock, random } = this.#sources;
    const heads = await this.#readHeads(context);
    if (!this.#isProbed) await probeObjectStore(context.objects, { clock, random });
    this.#isProbed = true;
    this.#files ??= await this.#openFiles(context, heads);
    const [current, next] = await this.#findWriters(context, heads);
    const point = current.head?.point ?? null;
    if (this.#current === undefined && point !== null)
      this.#upToDateMs = clock.monotonic() - Math.max(0, clock.now() - point.timeMs);
    context.backupId =
      (current.head ?? heads[0])?.backupId ?? (await context.store.findBackupId()) ?? context.backupId;
    this.#current = current;
    this.#next = next;
    if (!this.#isAuditing) void this.#audit(context, heads);
  }

  #openFiles(context: BackupContext, heads: readonly StoredManifest[]): Promise<FileCopies> {
    const { store, signal, onUploaded } = context;
    const { disk, clock, random, dir } = this.#sources;
    const onFailure = (error: unknown): void => this.#reportFailure(error);
    return FileCopies.open(
      { store, disk, clock, random, root: `${dir}/${CONNECT_DIRECTORY}`, signal, onUploaded, onFailure },
      heads,
      (cycle, error) => this.#reportDamage(cycle, catchBackupError(error), true),
    );
  }

  /** Returns the valid last manifests of the cycles, oldest first. */
  async #readHeads({ store }: BackupContext): Promise<StoredManifest[]> {
    const heads: StoredManifest[] = [];
    for (const cycle of (await store.listCycles()).reverse()) {
      const head = await store.readHead(cycle).catch(catchBackupError);
      if (head === undefined || head instanceof BackupError) checkCycle(cycle);
      this.#lastCycle = Math.max(this.#lastCycle, cycle);
      if (head === undefined) continue;
      if (!(head instanceof BackupError)) heads.unshift(head);
      else if (heads.length === 0 && head.code !== 'DAMAGED') throw head;
      else this.#reportDamage(cycle, head, !heads.some(hasPoint));
    }
    for (const written of [this.#current?.head, this.#next?.head]) {
      if (written === undefined) continue;
      const { cycle, sequence } = written;
      if (!heads.some((head) => head.cycle === cycle && head.sequence >= sequence))
        this.#reportDamage(cycle, damageError(manifestKey(cycle, sequence), 'is missing'), true);
    }
    return heads;
  }

  /** Returns the writer of the current cycle, and that of the next one if it has been started. */
  async #findWriters(
    context: BackupContext,
    heads: readonly StoredManifest[],
  ): Promise<[current: CycleWriter, next?: CycleWriter | undefined]> {
    const newest = heads.at(-1);
    const writer = await this.#resume(context, newest);
    // A writer without a manifest is kept, because another one would upload its first round again.
    const unused = [this.#current, this.#next].find(
      (each) => each?.head === undefined && each?.cycle === this.#lastCycle && each.cycle !== newest?.cycle,
    );
    if (writer === undefined) return [unused ?? new CycleWriter(context, ++this.#lastCycle)];
    if (hasPoint(writer.head)) return [writer, unused];
    const older = hasPoint(heads.at(-2)) ? await this.#resume(context, heads.at(-2)) : undefined;
    return older === undefined ? [writer] : [older, writer];
  }

  /** Returns undefined if this broker cannot continue the cycle. */
  async #resume(context: BackupContext, head: StoredManifest | undefined): Promise<CycleWriter | undefined> {
    const { store } = context;
    if (head === undefined || this.#damaged.has(head.cycle) || store.isEarlier(head.cycle)) return undefined;
    const { metadata, partitions, owner } = this.#sources;
    const { image } = metadata;
    if (head.ownerEpoch > image.ownerEpoch) return undefined;
    const known = [this.#current, this.#next].find(
      (writer) => writer?.head?.link.digest === head.link.digest,
    );
    if (known !== undefined) return known;
    const reading =
      head.ownerEpoch < image.ownerEpoch
        ? findCommonPoint(store, head, { image, partitions }, owner.inheritedMs)
        : store.readState(head);
    const state = await reading.catch(catchBackupError);
    if (!(state instanceof BackupError)) return new CycleWriter(context, head.cycle, head, state);
    this.#reportDamage(head.cycle, state, true);
    return undefined;
  }

  /** Looks for missing objects, and deletes the expired cycles. The points continue meanwhile. */
  async #audit({ audit, backupId }: BackupContext, heads: readonly StoredManifest[]): Promise<void> {
    const { clock, logger } = this.#sources;
    this.#isAuditing = true;
    const firstWritten = this.#current!.cycle;
    const files = this.#files!;
    this.#checks += 1;
    try {
      for (const head of heads.toReversed()) {
        const { cycle, inventory } = head;
        const isWritten = cycle >= firstWritten;
        const isDue =
          isWritten || this.#checks % Math.ceil(inventory.count / EARLIER_OBJECTS_PER_CHECK) === 0;
        const damage = isDue && !this.#damaged.has(cycle) ? await audit.findDamage(head) : undefined;
        if (damage !== undefined) this.#reportDamage(cycle, damage, isWritten);
      }
      const isFilesDue = (this.#checks - 1) % Math.ceil(files.files.size / EARLIER_OBJECTS_PER_CHECK) === 0;
      const lost = isFilesDue || this.#damage !== undefined ? await files.findDamage() : undefined;
      if (lost !== undefined) this.#logDamage(firstWritten, lost.message, true);
      await this.#confirmOwner();
      const cycles = await audit.expire(backupId, expiryNow(clock) - this.#options.retentionMs);
      if (cycles.length > 0)
        logger.info({ event: 'backup.expired', cycles }, 'deleted expired cycles of the backup');
      const oldest = heads.find((head) => hasPoint(head) && !cycles.includes(head.cycle));
      if (oldest !== undefined) await files.sweep(oldest);
    } catch (err) {
      if (this.#closed.signal.aborted || this.#sources.owner.isPassive) return;
      this.#failures += 1;
      logger.warn({ event: 'backup.audit_failed', err }, 'cannot check or expire the backup, will retry');
    } finally {
      this.#isAuditing = false;
    }
  }

  /** @param needsRepair false if a later cycle has the newest point */
  #reportDamage(cycle: number, error: BackupError, needsRepair: boolean): void {
    if (this.#damaged.has(cycle)) return;
    const message = this.#context!.store.toStoredNames(error.message);
    this.#damaged.add(cycle);
    if (needsRepair && cycle > (this.#damage?.cycle ?? 0)) this.#damage = { cycle, message };
    this.#logDamage(cycle, message, needsRepair);
  }

  #logDamage(cycle: number, reason: string, needsRepair: boolean): void {
    this.#failures += 1;
    this.#sources.logger.warn(
      { event: 'backup.damaged', cycle, reason, needsRepair },
      'backup has a missing or invalid object',
    );
  }

  #reportFailure(err: unknown): void {
    if (this.#closed.signal.aborted || this.#sources.owner.isPassive) return;
    this.#failures += 1;
    if (this.status.error === undefined)
      this.#sources.logger.warn({ event: 'backup.failed', err }, 'backup failed, will retry');
    this.#error = (err as Error).message;
  }
}

const hasPoint = (manifest: Manifest | undefined): boolean =>
  manifest !== undefined && manifest.point !== null;
