// The continuous backup of a broker process with the local engine (docs/decisions/continuous-backup.md).
//
//   check the ownership --> every interval: take a consistent point, and write one round of each generation
//            ^                                        |
//            +----------------------------------------+  hourly, and if another broker appears
//
// The next generation starts when the current one is as old as the retention period, or consists mostly of
// deleted records. The current one keeps getting points until the next one has its first.
//
// Invariants:
// - The backup never delays an append, retention or compaction, and stages nothing on the disk. It only keeps
//   unread tombstones, in a fraction of the free space.
// - No manifest is written and no generation is deleted unless this data directory wrote the newest manifest.
// - Every failure is retried, and shows in `status` until a round succeeds.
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
import type { BrokerConfig } from '../config/broker-config.ts';
import type { BackupFacts } from '../instrumentation/health/health-report.ts';
import type { Logger } from '../instrumentation/logger.ts';
import type { BrokerCollection } from '../instrumentation/metrics/catalog.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import { type ConsistentPoint, takeConsistentPoint } from '../partition/consistent-point.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import type { PartitionLog } from '../storage/partition-log.ts';
import { BackupStore, ignoreDamage } from './backup-store.ts';
import { GenerationWriter, type RoundOutcome, type WriterContext } from './generation-writer.ts';
import { BackupError, isDamage, type Manifest } from './manifest.ts';
import { Ownership } from './ownership.ts';
import { Presence } from './presence.ts';
import { encodeMetadata } from './stored-metadata.ts';
import { TombstoneHolds } from './tombstone-holds.ts';

const MIB = 1024 * 1024;
const CHECK_INTERVAL_MS = 3_600_000;
const MAX_RETRY_DELAY_MS = 60_000;
/** How long the next generation must fail before the health report says so. */
const REPORTED_FAILURE_MS = 600_000;
/** How long a shutdown waits for the last point. */
const CLOSE_TIMEOUT_MS = 5000;
/** The fraction of the free disk space that unread tombstones can take. */
const HELD_SPACE_FRACTION = 0.1;

const DEFAULT_LIMITS = {
  /** The time between two points. */
  intervalMs: 5000,
  objectBytes: 8 * MIB,
  roundBytes: 128 * MIB,
  /** A generation is replaced when it has this much more than twice the size of the logs. */
  minWastedBytes: 1024 * MIB,
};

export interface BackupOptions {
  /** Called again after a failure. The broker starts and runs without the store. */
  readonly openStore: () => Promise<ObjectStore>;
  /** How far back a restore can go, in milliseconds. */
  readonly retentionMs: number;
  /** The secret that encrypts password configs. Without it, they cannot be restored. */
  readonly secret?: string | undefined;
  readonly limits?: Partial<typeof DEFAULT_LIMITS>;
}

export interface BackupSources {
  readonly metadata: MetadataStore;
  readonly partitions: PartitionManager;
  readonly staticConfig: BrokerConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly disk: Disk;
  /** The data directory. */
  readonly dir: string;
}

/**
 * Whether another running broker has the same tokens:
 * - `unknown`: the store has not been asked yet.
 * - `none`: there is none, or it did not respond.
 * - `running`: it has responded. This process leaves the backup alone, even if that broker stops.
 */
type Duplicate = 'unknown' | 'none' | 'running';

interface NextFailure {
  readonly error: string;
  readonly count: number;
  readonly sinceMs: number;
  readonly retryMs: number;
}

export class Backup {
  readonly #options: BackupOptions;
  readonly #limits: typeof DEFAULT_LIMITS;
  readonly #sources: BackupSources;
  /** Aborted when the shutdown begins. */
  readonly #closing = new AbortController();
  /** Aborted when the shutdown no longer waits for the backup. */
  readonly #closed = new AbortController();
  readonly #running: Promise<void>;
  readonly #holds = new TombstoneHolds((log) => this.#findFirstNeededTombstone(log));
  #context: WriterContext | undefined;
  #presence: Presence | undefined;
  #duplicate: Duplicate = 'unknown';
  #isForeign = false;
  #isProbed = false;
  /** The generation that has the newest point, or else the first one. Undefined until the first check. */
  #current: GenerationWriter | undefined;
  #next: GenerationWriter | undefined;
  /** Set while the rounds of the next generation fail. Its times are monotonic. */
  #nextFailure: NextFailure | undefined;
  /** This time and `#upToDateMs` are monotonic. */
  #nextCheckMs = -Infinity;
  /** When the broker last had a state that the backup can restore. The startup, if that is unknown. */
  #upToDateMs: number;
  #hasStoredPoint = false;
  #isExpiring = false;
  #error: string | undefined;
  #failures = 0;
  #uploadedBytes = 0;

  /** Starts the backup. */
  constructor(options: BackupOptions, sources: BackupSources) {
    this.#options = options;
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.#sources = sources;
    this.#upToDateMs = sources.clock.monotonic();
    this.#running = this.#run();
  }

  get status(): BackupFacts {
    const nowMs = this.#sources.clock.monotonic();
    const failure = this.#nextFailure;
    return {
      ageMs: nowMs - this.#upToDateMs,
      hasPoint: hasPoint(this.#current?.head),
      isForeign: this.#isForeign,
      error: this.#error,
      fullCopyError:
        failure !== undefined && nowMs - failure.sinceMs > REPORTED_FAILURE_MS ? failure.error : undefined,
    };
  }

  /** The age of the newest point, in ms. Undefined until this process has stored one. */
  get pointAgeMs(): number | undefined {
    return this.#hasStoredPoint ? this.status.ageMs : undefined;
  }

  collectMetrics(out: Pick<BrokerCollection, 'set'>): void {
    out.set('moldau_backup_age_seconds', this.status.ageMs / 1000);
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
    this.#presence?.stopResponding();
    this.#context?.objects.close();
    // Without the mark, the next startup only waits longer for its first point.
    if (this.#duplicate === 'none') await this.#context!.ownership.markStopped().catch(() => {});
    if (this.#upToDateMs < startMs)
      logger.warn(
        { event: 'backup.incomplete', ageMs: Math.round(this.status.ageMs), reason: this.#error },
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
    const context = (this.#context ??= await this.#open());
    const { clock, disk, dir } = this.#sources;
    const space = await disk.space(dir).catch(() => undefined);
    if (space !== undefined) this.#holds.limitBytes = space.free * HELD_SPACE_FRACTION;
    this.#holds.releaseUnneeded();
    if (clock.monotonic() >= this.#nextCheckMs) {
      // Another check can be requested during this one.
      this.#nextCheckMs = clock.monotonic() + CHECK_INTERVAL_MS;
      await this.#check(context).catch((error: unknown) => {
        this.#nextCheckMs = -Infinity;
        throw error;
      });
    }
    const current = this.#current!;
    const { outcome, point } = await this.#write(current);
    if (outcome !== 'complete' || isLast) return outcome;
    if (this.#next === undefined && this.#isNextGenerationDue(current.head!, point))
      this.#next = new GenerationWriter(context, current.generation + 1);
    if (this.#next !== undefined) return await this.#writeNext(this.#next);
    this.#nextFailure = undefined;
    return outcome;
  }

  /** A failure of the next generation must not slow down the points of the current one. */
  async #writeNext(next: GenerationWriter): Promise<RoundOutcome> {
    const { clock } = this.#sources;
    if (clock.monotonic() < (this.#nextFailure?.retryMs ?? -Infinity)) return 'complete';
    try {
      const { outcome } = await this.#write(next);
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

  async #write(writer: GenerationWriter): Promise<{ outcome: RoundOutcome; point: ConsistentPoint }> {
    const { clock, logger } = this.#sources;
    const point = await this.#takePoint();
    const isNewGeneration = writer.head === undefined;
    const takenMs = clock.monotonic();
    const isFirstPoint = !hasPoint(writer.head);
    const outcome = await writer.write(point).catch((error: unknown) => {
      // The manifest is either an earlier attempt that seemed to fail, or that of another data directory.
      if (error instanceof ObjectStoreError && error.code === 'EXISTS') this.#nextCheckMs = -Infinity;
      throw error;
    });
    // An operator can have emptied the store, so a new generation needs a new announcement.
    if (isNewGeneration) this.#presence!.stopResponding();
    if (!this.#closed.signal.aborted) this.#presence!.startResponding();
    if (outcome !== 'complete') return { outcome, point };
    this.#upToDateMs = takenMs;
    this.#hasStoredPoint = true;
    if (isFirstPoint)
      logger.info(
        {
          event: 'backup.full_copy_completed',
          generation: writer.generation,
          bytes: writer.head!.totalBytes,
        },
        'backup has a new full copy',
      );
    return { outcome, point };
  }

  async #takePoint(): Promise<ConsistentPoint> {
    const { metadata, partitions, clock } = this.#sources;
    const take = () => takeConsistentPoint(metadata.image, partitions, Math.floor(clock.now()));
    let attempt = take();
    if (attempt.state === 'unavailable') {
      // Usually, a topic is being created.
      await partitions.whenIdle();
      attempt = take();
    }
    if (attempt.state === 'taken') return attempt.point;
    throw new BackupError('NO_POINT', `The partition ${attempt.partition} is not open.`);
  }

  #findFirstNeededTombstone(log: PartitionLog): number {
    if (this.#isForeign) return Infinity;
    if (this.#sources.partitions.get(log.id.topicId, log.id.partition)?.log !== log) return Infinity;
    const writers = [this.#current, this.#next];
    return Math.min(...writers.map((writer) => writer?.findFirstNeededTombstone(log) ?? Infinity));
  }

  #isNextGenerationDue({ point, totalBytes }: Manifest, { partitions, timeMs }: ConsistentPoint): boolean {
    const { firstTimeMs } = point!;
    // A generation with a single point has nothing that could expire.
    if (point!.timeMs > firstTimeMs && timeMs - firstTimeMs >= this.#options.retentionMs) return true;
    const logBytes = partitions.reduce((sum, { partition }) => sum + partition.log.sizeInBytes, 0);
    return totalBytes > 2 * logBytes + this.#limits.minWastedBytes;
  }

  async #open(): Promise<WriterContext> {
    const { disk, dir, clock, random, staticConfig } = this.#sources;
    const { enabled, topic } = staticConfig.schemaRegistry;
    const scheduler = new CooperativeScheduler(clock);
    return {
      ownership: await Ownership.open(disk, dir, random),
      holds: this.#holds,
      objects: await this.#options.openStore(),
      random,
      scheduler,
      signal: this.#closed.signal,
      objectBytes: this.#limits.objectBytes,
      roundBytes: this.#limits.roundBytes,
      spareBuffers: [],
      schemasTopic: enabled ? topic : null,
      encodeMetadata: (image) => encodeMetadata(image, { secret: this.#options.secret, random }, scheduler),
      onUploaded: (bytes) => void (this.#uploadedBytes += bytes),
    };
  }

  /** Compares the writers with the store, and starts deleting the expired generations. */
  async #check(context: WriterContext): Promise<void> {
    const { clock, random } = this.#sources;
    const store = new BackupStore(context.objects);
    const presence = (this.#presence ??= new Presence({
      objects: context.objects,
      clock,
      intervalMs: this.#limits.intervalMs,
      onContested: () => void (this.#nextCheckMs = -Infinity),
    }));
    let [current, next] = await this.#findWriters(store, context);
    if (!this.#isProbed) await probeObjectStore(context.objects, { clock, random });
    this.#isProbed = true;
    const point = current.head?.point ?? null;
    if (this.#current === undefined && point !== null)
      this.#upToDateMs = clock.monotonic() - Math.max(0, clock.now() - point.timeMs);
    if (this.#duplicate === 'unknown' && current.head !== undefined && !context.ownership.wasStopped) {
      this.#duplicate = (await presence.isOwnerRunning(this.#closing.signal)) ? 'running' : 'none';
      [current, next] = await this.#findWriters(store, context);
    }
    this.#duplicate = 'none';
    this.#isForeign = false;
    this.#current = current;
    this.#next = next;
    if (!this.#isExpiring) void this.#expire(store);
  }

  /** Returns the writer of the current generation, and that of the next one if it has been started. */
  async #findWriters(
    store: BackupStore,
    context: WriterContext,
  ): Promise<[current: GenerationWriter, next?: GenerationWriter | undefined]> {
    let newest: Awaited<ReturnType<BackupStore['readHead']>>;
    for (const generation of (await store.listGenerations()).reverse()) {
      newest = await store.readHead(generation).catch((error: unknown) => {
        throw isDamage(error)
          ? notOwnerError(context, `has a damaged last manifest. ${error.message}`)
          : error;
      });
      if (newest !== undefined) break;
    }
    if (newest === undefined) return [this.#findNewWriter(1) ?? new GenerationWriter(context, 1)];
    if (this.#duplicate === 'running')
      throw notOwnerError(
        context,
        'is written by a running broker, of whose data directory this one is a copy.',
      );
    if (!context.ownership.isOwn(newest.manifest))
      throw notOwnerError(
        context,
        'was written from another data directory, path or machine, so this broker leaves it alone.',
      );
    const { generation } = newest.manifest;
    const writer = await this.#resume(store, context, newest);
    const next = this.#findNewWriter(generation + 1);
    if (writer === undefined) return [next ?? new GenerationWriter(context, generation + 1)];
    if (hasPoint(writer.head)) return [writer, next];
    const older = await store.readHead(generation - 1).catch(ignoreDamage);
    const isUsable =
      older !== undefined && hasPoint(older.manifest) && context.ownership.isOwn(older.manifest);
    const olderWriter = isUsable ? await this.#resume(store, context, older) : undefined;
    return olderWriter === undefined ? [writer] : [olderWriter, writer];
  }

  /** A writer without a manifest is kept, because another one would upload its first round again. */
  #findNewWriter(generation: number): GenerationWriter | undefined {
    return [this.#current, this.#next].find(
      (writer) => writer?.generation === generation && writer.head === undefined,
    );
  }

  /** Returns undefined if the generation is damaged. */
  async #resume(
    store: BackupStore,
    context: WriterContext,
    { manifest, hasGaps }: { readonly manifest: Manifest; readonly hasGaps: boolean },
  ): Promise<GenerationWriter | undefined> {
    const { generation, sequence } = manifest;
    if (!hasGaps) {
      const known = [this.#current, this.#next].find((writer) => writer?.head?.token === manifest.token);
      if (known !== undefined) return known;
      const state = await store.readState(generation, sequence).catch(ignoreDamage);
      if (state !== undefined) return new GenerationWriter(context, generation, state);
    }
    this.#sources.logger.warn(
      { event: 'backup.damaged', generation },
      'backup has missing or invalid manifests, starting a new full copy',
    );
    return undefined;
  }

  async #expire(store: BackupStore): Promise<void> {
    const { clock, logger } = this.#sources;
    this.#isExpiring = true;
    try {
      const generations = await store.expire(expiryNow(clock) - this.#options.retentionMs);
      if (generations.length > 0)
        logger.info({ event: 'backup.expired', generations }, 'deleted expired generations of the backup');
    } catch (err) {
      if (this.#closed.signal.aborted) return;
      this.#failures += 1;
      logger.warn({ event: 'backup.expiry_failed', err }, 'cannot delete expired generations, will retry');
    } finally {
      this.#isExpiring = false;
    }
  }

  #reportFailure(err: unknown): void {
    if (this.#closed.signal.aborted) return;
    this.#failures += 1;
    const isNewlyForeign = !this.#isForeign && err instanceof BackupError && err.code === 'NOT_OWNER';
    if (isNewlyForeign) {
      this.#isForeign = true;
      this.#presence?.stopResponding();
    }
    if (this.#error === undefined || isNewlyForeign)
      this.#sources.logger.warn({ event: 'backup.failed', err }, 'backup failed, will retry');
    this.#error = (err as Error).message;
  }
}

const hasPoint = (manifest: Manifest | undefined): boolean =>
  manifest !== undefined && manifest.point !== null;

const notOwnerError = ({ objects }: WriterContext, problem: string): BackupError =>
  new BackupError(
    'NOT_OWNER',
    `The backup in ${objects.name} ${problem} Pass an empty prefix or directory to --backup.`,
  );
