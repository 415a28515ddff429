// Group commit for the cluster engine. One SQL statement commits the pending batches of all partitions. Small
// writes are committed inline, which means that their bytes are stored in PostgreSQL. Large writes are first
// uploaded to object storage, and the statement stores their location.
//
// A "member" is the log of one partition that takes part in the group commit. A "section" is a range of
// consecutive batches of one member within a commit or upload.
//
//   append --> pending --+-- small write -------------+--> commit in flight
//                        +-- large write --> upload --+
//
//   commit in flight --+-- success ----------------------> committed
//                      +-- rejected, or no response -----> new claim --> committed, fenced or retried
//
// A statement whose response was lost might still be in a network buffer or running on the server. To learn
// its outcome, the process takes a new claim, which is a per-partition fencing token. PostgreSQL rejects
// commits that carry an older claim, and grants the new claim only once it has locked the partition's row.
// The end offset that is returned with the claim is therefore final.
// While object storage is stalled, batches that are stuck in an upload are committed inline if they fit.
//
// Only one statement is in flight at a time. A second statement would block anyway, because it needs the same
// rows and connection.
//
// Invariants:
// - A partition's batches are committed in order. Batches that are appended during an upload wait for that
//   upload.
// - A log is not notified about a commit before the outcome is known.
// - A commit is retried only once it is known to have failed.
import assert from 'node:assert';
import type { Clock, Timer } from '@moldau/runtime';
import { LogError } from '../partition-log.ts';
import { DatabaseError } from '../postgres/database.ts';
import type { StorageMetrics } from '../storage-metrics.ts';
import type { ClusterLogConfig } from './config.ts';
import type { OutageTracker } from './outage-tracker.ts';
import type { CommitGroup, CommitRow, Sequencer } from './sequencer/sequencer.ts';
import { type CommitMember, type Section, takeSection, type Upload, type UploadQueue } from './uploads.ts';

// InlineBudget is a token bucket that limits how many batch bytes are stored inline in PostgreSQL. Inline
// commits have the lowest latency, but they put load on PostgreSQL's disk, WAL and standby.
//
// Invariant: every commit may carry at least `GUARANTEED_BYTES` inline, so large writes cannot force small
// writes to wait for an upload.

const GUARANTEED_BYTES = 64 * 1024;
/** The capacity of the token bucket, in seconds of the configured rate. */
const BURST_SECONDS = 0.5;

type InlineBudgetConfig = Pick<ClusterLogConfig, 'inlineMaxBytes' | 'inlineBytesPerSecond'>;

export class InlineBudget {
  readonly #clock: Clock;
  readonly #config: InlineBudgetConfig;
  #bytes: number;
  #lastRefillMs: number;

  constructor(clock: Clock, config: InlineBudgetConfig) {
    this.#clock = clock;
    this.#config = config;
    this.#bytes = config.inlineBytesPerSecond * BURST_SECONDS;
    this.#lastRefillMs = clock.monotonic();
  }

  /**
   * The number of bytes that the next commit may carry inline. Reading this property also refills the token
   * bucket.
   */
  get availableBytes(): number {
    const { inlineMaxBytes, inlineBytesPerSecond } = this.#config;
    const now = this.#clock.monotonic();
    const refilled = this.#bytes + ((now - this.#lastRefillMs) / 1000) * inlineBytesPerSecond;
    this.#bytes = Math.min(refilled, inlineBytesPerSecond * BURST_SECONDS);
    this.#lastRefillMs = now;
    return Math.min(inlineMaxBytes, Math.max(this.#bytes, GUARANTEED_BYTES));
  }

  spend(bytes: number): void {
    this.#bytes -= bytes;
  }
}

// UploadPacer decides when to upload pending batches to object storage.
// Each object costs one PUT, so the pacer lingers while more batches keep arriving, for at most
// `uploadWaitMs`. It stops lingering once no more batches arrive, because a producer at its in-flight limit
// sends nothing until it gets a response. Acknowledging an upload triggers the next produce requests, so the
// pacer waits for that burst. Otherwise each request would end up in its own object.
//
// An upload starts immediately if enough bytes are pending, if object storage is stalled, or if the last
// upload finished more than `uploadWaitMs` ago.

type UploadPacerConfig = Pick<
  ClusterLogConfig,
  'objectBytes' | 'uploadIdleMs' | 'uploadWaitMs' | 'uploadStalledMs'
>;

export class UploadPacer {
  readonly #clock: Clock;
  readonly #config: UploadPacerConfig;
  #inFlight = 0;
  /**
   * When the last upload finished, on the monotonic clock. If an upload starts while no other is in flight,
   * this field is set to that upload's start time.
   */
  #lastProgressMs = -Infinity;
  #nextCheckMs = 0;
  /** The number of pending bytes at the last check. */
  #bytesAtLastCheck = 0;

  constructor(clock: Clock, config: UploadPacerConfig) {
    this.#clock = clock;
    this.#config = config;
  }

  /**
   * The time in ms until object storage is considered stalled, or 0 if it is already stalled. Infinity if no
   * upload is in flight.
   */
  get stalledInMs(): number {
    if (this.#inFlight === 0) return Infinity;
    return Math.max(0, this.#lastProgressMs + this.#config.uploadStalledMs - this.#clock.monotonic());
  }

  onUploadStarted(): void {
    if (this.#inFlight === 0) this.#lastProgressMs = this.#clock.monotonic();
    this.#inFlight += 1;
  }

  /** Records that `count` uploads have finished and that the commit of their batches has been resolved. */
  onUploadsFinished(count: number): void {
    if (count === 0) return;
    this.#inFlight -= count;
    this.#lastProgressMs = this.#clock.monotonic();
    this.#nextCheckMs = this.#lastProgressMs + this.#config.uploadIdleMs;
    this.#bytesAtLastCheck = 0;
  }

  /**
   * Returns how many ms to wait before uploading, given that `bytes` bytes are pending. 0 means upload now. A
   * call can also update the pacer's state, which is used to detect that no more batches are arriving.
   */
  lingerMs(bytes: number): number {
    const { objectBytes, uploadIdleMs, uploadWaitMs } = this.#config;
    if (bytes >= objectBytes) return 0;
    if (this.#inFlight > 0) return this.stalledInMs;
    const now = this.#clock.monotonic();
    if (now >= this.#lastProgressMs + uploadWaitMs) return 0;
    if (now < this.#nextCheckMs) return this.#nextCheckMs - now;
    if (bytes <= this.#bytesAtLastCheck) return 0;
    this.#bytesAtLastCheck = bytes;
    this.#nextCheckMs = now + uploadIdleMs;
    return uploadIdleMs;
  }
}

/**
 * When the pending batches exceed the inline budget, a partition's writes are still committed inline if they
 * total at most this many bytes. Examples are offset commits, markers and single records.
 */
const CONGESTED_INLINE_BYTES = 4 * 1024;

export interface GroupCommitDeps {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly uploads: UploadQueue;
  readonly database: OutageTracker;
  readonly config: ClusterLogConfig;
  readonly metrics: StorageMetrics;
  /** Called if PostgreSQL has lost data that it had reported as committed. The process must stop. */
  readonly onFatal: (reason: LogError) => void;
}

export class GroupCommit {
  readonly #deps: GroupCommitDeps;
  readonly #budget: InlineBudget;
  readonly #pacer: UploadPacer;
  #pending: CommitMember[] = [];
  #scheduled = false;
  #running = false;
  /**
   * True if another run is needed after the current one, because work arrived during the run or the run made
   * a commit.
   */
  #rerun = false;
  #stopped = false;
  #uploadTimer: Timer | undefined;
  #waiters: (() => void)[] = [];
  /** The number of commits since startup. */
  count = 0;

  constructor(deps: GroupCommitDeps) {
    this.#deps = deps;
    this.#budget = new InlineBudget(deps.clock, deps.config);
    this.#pacer = new UploadPacer(deps.clock, deps.config);
  }

  /** True if every appended batch has been committed or discarded. */
  get idle(): boolean {
    return !this.#running && this.#pending.length === 0 && this.#deps.uploads.count === 0;
  }

  add(member: CommitMember): void {
    if (!member.waiting) {
      member.waiting = true;
      this.#pending.push(member);
    }
    this.schedule();
  }

  /** Schedules a commit. The commit runs after the event loop has handled the I/O that is currently ready. */
  schedule(): void {
    if (this.#running) this.#rerun = true;
    if (this.#scheduled || this.#running || this.#stopped) return;
    this.#scheduled = true;
    this.#deps.clock.defer(() => {
      this.#scheduled = false;
      void this.#run();
    });
  }

  /**
   * Resolves when the current commit run finishes, or the next one if none is in progress. A run can finish
   * without committing anything. Also resolves when `stop` is called.
   */
  next(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  stop(): void {
    this.#stopped = true;
    this.#uploadTimer?.cancel();
    this.#wake();
  }

  async #run(): Promise<void> {
    if (this.#stopped) return;
    this.#running = true;
    try {
      const maxPartitionBytes = this.#inlineLimit();
      const inline = this.#takeInline(maxPartitionBytes);
      this.#scheduleRecheck(this.#upload(maxPartitionBytes));
      const finished = this.#deps.uploads.takeFinished();
      if (this.#pacer.stalledInMs === 0) inline.push(...this.#takeStuck(maxPartitionBytes));
      if (inline.length > 0 || finished.length > 0) {
        const { clock, metrics } = this.#deps;
        const startMs = clock.monotonic();
        const bytes = finished.reduce(
          (sum, { sections }) => sum + totalLength(sections),
          totalLength(inline),
        );
        await this.#commit(inline, finished);
        metrics.recordCommit(bytes, clock.monotonic() - startMs);
        this.count += 1;
        this.#rerun = true;
      }
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      this.stop();
      this.#deps.onFatal(error);
    } finally {
      this.#running = false;
      this.#wake();
    }
    // Batches that are still waiting to be uploaded need no rerun here. A run is scheduled for them when an
    // upload finishes or the upload timer fires.
    if (this.#rerun) this.schedule();
    this.#rerun = false;
  }

  /**
   * Takes the pending batches of each partition whose batches fit within the inline limits. The other
   * partitions stay pending.
   */
  #takeInline(maxPartitionBytes: number): Section[] {
    const { availableBytes } = this.#budget;
    const sections: Section[] = [];
    const remaining: CommitMember[] = [];
    let bytes = 0;
    for (const member of this.#pending) {
      const { untakenBytes } = member;
      if (member.inactive || untakenBytes === 0) {
        member.waiting = false;
      } else if (
        member.uploads === 0 &&
        untakenBytes <= maxPartitionBytes &&
        bytes + untakenBytes <= availableBytes
      ) {
        member.waiting = false;
        bytes += untakenBytes;
        sections.push(takeSection(member, Infinity));
      } else {
        remaining.push(member);
      }
    }
    this.#pending = remaining;
    this.#budget.spend(bytes);
    return sections;
  }

  /**
   * Returns how many bytes one partition may commit inline.
   *
   * The limit is lowered if the pending batches exceed the inline budget, because an object must then be
   * uploaded anyway. A produce request completes only when its last batch is committed, so inlining some of
   * its batches would load PostgreSQL for no benefit. The limit is not lowered while object storage is
   * stalled.
   */
  #inlineLimit(): number {
    const { inlinePartitionMaxBytes } = this.#deps.config;
    let bytes = 0;
    for (const { untakenBytes } of this.#pending)
      if (untakenBytes <= inlinePartitionMaxBytes) bytes += untakenBytes;
    const isCongested = bytes > this.#budget.availableBytes && this.#pacer.stalledInMs > 0;
    return isCongested ? Math.min(inlinePartitionMaxBytes, CONGESTED_INLINE_BYTES) : inlinePartitionMaxBytes;
  }

  /**
   * Starts uploading the batches that do not fit inline, unless the pacer decides to linger. Returns the
   * linger time in ms, or Infinity if there is nothing to wait for.
   */
  #upload(maxPartitionBytes: number): number {
    const { config, uploads } = this.#deps;
    // Skip small writes that are waiting for an earlier upload of their partition. They are committed inline
    // once that upload finishes.
    const uploadCandidates = this.#pending.filter(
      (member) => member.uploads === 0 || member.untakenBytes > maxPartitionBytes,
    );
    if (uploadCandidates.length === 0 || uploads.count >= config.maxUploads) return Infinity;
    const waitMs = this.#pacer.lingerMs(
      uploadCandidates.reduce((sum, member) => sum + member.untakenBytes, 0),
    );
    if (waitMs > 0) return waitMs;
    this.#pacer.onUploadStarted();
    uploads.begin(takeSections(uploadCandidates, config.objectMaxBytes));
    return Infinity;
  }

  /**
   * Schedules a run after `waitMs`, or earlier if object storage would be considered stalled by then. During
   * a stall, runs are scheduled periodically to use the inline budget as it refills.
   */
  #scheduleRecheck(waitMs: number): void {
    const { clock, config } = this.#deps;
    const ms = Math.min(waitMs, Math.max(this.#pacer.stalledInMs, config.uploadWaitMs));
    this.#uploadTimer?.cancel();
    this.#uploadTimer = ms === Infinity ? undefined : clock.setTimer(ms, () => this.schedule());
  }

  #takeStuck(maxPartitionBytes: number): Section[] {
    const sections = this.#deps.uploads.takeStuck(this.#budget.availableBytes, maxPartitionBytes);
    for (const { length } of sections) this.#budget.spend(length);
    return sections;
  }

  /**
   * Commits the sections, and retries until each one is committed, discarded because its log was fenced, or
   * requeued for another upload.
   */
  async #commit(inline: readonly Section[], uploads: readonly Upload[]): Promise<void> {
    const { sequencer, database } = this.#deps;
    let finished = uploads;
    let mayBeCommitted = false;
    let failures = 0;
    while (!this.#stopped) {
      const remaining = unresolvedSections([...inline, ...finished.flatMap(({ sections }) => sections)]);
      if (remaining.size === 0) {
        this.#deps.uploads.done(finished);
        this.#pacer.onUploadsFinished(finished.length);
        return;
      }
      try {
        if (mayBeCommitted) {
          await this.#resolveOutcome(remaining);
          mayBeCommitted = false;
          continue;
        }
        const { lostObjects, rejected } = await sequencer.commit(buildCommitGroup(remaining, finished));
        database.recordSuccess();
        if (lostObjects.length > 0) {
          this.#deps.uploads.requeue(finished, new Set(lostObjects));
          finished = [];
          continue;
        }
        notifyCommitted(remaining, new Set(rejected));
        mayBeCommitted = rejected.length > 0;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        mayBeCommitted ||= error.code === 'UNKNOWN';
        failures += 1;
        this.#deps.metrics.commitFailures += 1;
        await database.backOff(failures, error);
      }
    }
  }

  /**
   * Takes a new claim (fencing token) for each partition, to learn whether its sections were committed.
   * Notifies the logs that were committed or fenced.
   *
   * @throws DatabaseError, after which the caller retries
   */
  async #resolveOutcome(sections: ReadonlySet<Section>): Promise<void> {
    const members = new Map(Array.from(sections, (section) => [section.member, section]));
    const claims = await this.#deps.sequencer.claim([...members.keys()]);
    this.#deps.database.recordSuccess();
    for (const [member, last] of members) {
      const found = claims.get(member.logId);
      if (found === undefined) {
        member.fenced();
        continue;
      }
      member.claim = found.claim;
      if (found.nextOffset === last.nextOffset) member.committed(last.upTo);
      else this.#verifyEndOffset(member, found.nextOffset);
    }
  }

  /**
   * Throws unless PostgreSQL's end offset equals the end offset that this process last committed. No other
   * process may write to the partition in this leader epoch, so any other value means data loss.
   */
  #verifyEndOffset({ tail, logId, leaderEpoch }: CommitMember, nextOffset: number): void {
    const expected = tail.at(tail.durable).baseOffset;
    if (nextOffset === expected) return;
    throw new LogError(
      'FAILED',
      `PostgreSQL reports end offset ${nextOffset} for log ${logId}, but this process is the only writer in epoch ${leaderEpoch} and expected ` +
        `${expected}. The database was restored from an older backup, or failed over to a standby that lacked the latest commits.`,
    );
  }

  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }
}

/**
 * Takes about `maxBytes` of pending batches, as sections sorted by log ID. Because of the sorting, partitions
 * appear in the same order in every object, which helps a consumer that reads many partitions.
 */
function takeSections(members: readonly CommitMember[], maxBytes: number): Section[] {
  const sections: Section[] = [];
  let bytes = 0;
  for (const member of members) {
    if (bytes >= maxBytes) break;
    const section = takeSection(member, maxBytes - bytes);
    sections.push(section);
    bytes += section.length;
  }
  return sections.sort((a, b) => a.member.logId - b.member.logId);
}

const totalLength = (sections: readonly Section[]): number =>
  sections.reduce((sum, { length }) => sum + length, 0);

/** Returns the sections that are neither committed nor discarded. */
function unresolvedSections(sections: readonly Section[]): Set<Section> {
  return new Set(sections.filter(({ member, upTo }) => !member.inactive && member.tail.durable < upTo));
}

/**
 * Notifies the partitions that their sections are committed. Skips the partitions that PostgreSQL rejected.
 */
function notifyCommitted(sections: ReadonlySet<Section>, rejected: ReadonlySet<number>): void {
  for (const { member, upTo } of sections) {
    if (!member.inactive && !rejected.has(member.logId)) member.committed(upTo);
  }
}

function buildCommitGroup(sections: ReadonlySet<Section>, uploads: readonly Upload[]): CommitGroup {
  const needed = uploads.filter((upload) => upload.sections.some((section) => sections.has(section)));
  const locations = locateSections(needed);
  const heads = new Map<number, CommitGroup['heads'][number]>();
  const rows: CommitRow[] = [];
  const inline: Uint8Array[] = [];
  let inlineBytes = 0;
  for (const section of sections) {
    const { member, baseOffset, nextOffset, maxTimestamp, length } = section;
    const { logId, leaderEpoch, claim } = member;
    const location = locations.get(section) ?? { object: undefined, position: inlineBytes };
    if (location.object === undefined) {
      inline.push(...section.buffers);
      inlineBytes += length;
    }
    rows.push({ logId, baseOffset, nextOffset, maxTimestamp, length, ...location });
    const head = heads.get(logId);
    assert(
      head === undefined || head.nextOffset === baseOffset,
      'the sections of a partition must be contiguous',
    );
    heads.set(logId, {
      logId,
      leaderEpoch,
      claim,
      baseOffset: head?.baseOffset ?? baseOffset,
      nextOffset,
      length: (head?.length ?? 0) + length,
    });
  }
  const objects = needed.map(({ id }) => id!.id);
  return { heads: [...heads.values()].sort((a, b) => a.logId - b.logId), rows, inline, objects };
}

function locateSections(uploads: readonly Upload[]): Map<Section, { object: string; position: number }> {
  const locations = new Map<Section, { object: string; position: number }>();
  for (const { id, sections } of uploads) {
    let position = 0;
    for (const section of sections) {
      locations.set(section, { object: id!.id, position });
      position += section.length;
    }
  }
  return locations;
}
