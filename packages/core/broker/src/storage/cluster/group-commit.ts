// Group commit for the cluster engine. One SQL statement commits the pending batches of all partitions. Small
// writes are committed inline, which means that their bytes are stored in PostgreSQL. Large writes are first
// uploaded to object storage, and the statement stores their location. `WritePolicy` chooses the path.
//
// A "member" is the log of one partition that takes part in the group commit. A "section" is a range of
// consecutive batches of one member within a commit or upload.
//
//   append --> pending --+-- small write -------------+--> commit in flight
//                        +-- large write --> upload --+
//
//   commit in flight --+-- success ----------------------> committed
//                      +-- rejected, or no response -----> new claim --> committed, fenced or retried
//                      +-- database full or read-only ---> rolled back
//
// A statement whose response was lost might still be in a network buffer or running on the server. To learn
// its outcome, the process takes a new claim, which is a per-partition fencing token. PostgreSQL rejects
// commits that carry an older claim, and grants the new claim only once it has locked the partition's row.
// The end offset that is returned with the claim is therefore final.
// While object storage is stalled, batches that are stuck in an upload are committed inline if they fit.
//
// Only one statement is in flight at a time. A second statement would block anyway, because it needs the same
// rows and connection. Uploads start and run while a statement is in flight, and one partition can have
// batches in several of them.
//
// Invariants:
// - A partition's batches are committed in order. Batches that are appended during an upload wait for that
//   upload.
// - A log is not notified about a commit before the outcome is known.
// - A commit is retried or rolled back only once it is known to have failed.
// - Partitions take turns, so a busy partition cannot keep a large batch of another one out of every commit.
import assert from 'node:assert';
import { sleep } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { LogError } from '../partition-log.ts';
import { asNotWritable, DatabaseError } from '../postgres/database.ts';
import type { StorageMetrics } from '../storage-metrics.ts';
import type { ClusterLogConfig } from './config.ts';
import type { OutageTracker } from './outage-tracker.ts';
import type { CommitGroup, CommitRow, Sequencer } from './sequencer/sequencer.ts';
import {
  type CommitMember,
  isDiscarded,
  type Section,
  takeSection,
  type Upload,
  type UploadQueue,
} from './uploads.ts';
import type { InlineBudget } from './inline-budget.ts';
import { type Backlog, type JournalState, WritePolicy } from './write-policy.ts';
import { WriteRates } from './write-rates.ts';
import { toRowTimestamp } from './row-time.ts';

/**
 * The pause between two commits, like PostgreSQL's `commit_delay`. A producer with a limit of requests in
 * flight sends its next one in response to a commit. Without a pause, that request just misses the following
 * commit, so a record waits for two and a half commits instead of one and a half.
 */
const COMMIT_DELAY_MS = 1;

export interface GroupCommitDeps {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly journal: JournalState;
  readonly uploads: UploadQueue;
  readonly usesBucket: () => boolean;
  readonly database: OutageTracker;
  readonly config: ClusterLogConfig;
  readonly metrics: StorageMetrics;
  /** Called if PostgreSQL has lost data that it had reported as committed. The process must stop. */
  readonly onFatal: (reason: LogError) => void;
}

export class GroupCommit {
  readonly inlineBudget: InlineBudget;
  readonly #deps: GroupCommitDeps;
  readonly #rates: WriteRates;
  readonly #policy: WritePolicy;
  /** The partitions with pending batches, in the order of their turns. */
  readonly #pending = new Set<CommitMember>();
  #scheduled = false;
  #committing = false;
  #stopped = false;
  #timer: Timer | undefined;
  #waiters: (() => void)[] = [];
  /** The number of commits since startup. */
  count = 0;
  /** Set from a commit that finds the database full or read-only, until a retry has another outcome. */
  notWritable: DatabaseError | undefined;

  constructor(deps: GroupCommitDeps) {
    this.#deps = deps;
    this.#rates = new WriteRates(deps.clock, deps.config);
    this.inlineBudget = this.#rates.budget;
    this.#policy = new WritePolicy(deps.clock, deps.config, deps.journal, this.#rates);
  }

  /** True if every appended batch has been committed or discarded. */
  get idle(): boolean {
    return !this.#committing && this.#pending.size === 0 && this.#deps.uploads.count === 0;
  }

  add(member: CommitMember): void {
    this.#pending.add(member);
    this.schedule();
  }

  /** Schedules a dispatch, which runs after the event loop has handled the I/O that is currently ready. */
  schedule(): void {
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    this.#deps.clock.defer(() => {
      this.#scheduled = false;
      if (!this.#stopped) this.#dispatch();
    });
  }

  /**
   * Resolves when the current commit finishes, or when a dispatch finds nothing to commit. Also resolves when
   * `stop` is called.
   */
  next(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#wake();
  }

  /** Starts the upload and the commit that are due. An upload does not wait for the commit in flight. */
  #dispatch(): void {
    const { config, uploads } = this.#deps;
    const policy = this.#policy;
    for (const member of this.#pending) if (member.inactive) this.#pending.delete(member);
    this.#rates.update();
    const { small, large } = this.#splitSmall();
    const usesBucket = this.#deps.usesBucket();
    const backlog = measureBacklog(large, config.inlineMaxBytes);
    const decision = usesBucket ? policy.decide(backlog) : policy.decideWithoutBucket(backlog);
    this.#scheduleRecheck(typeof decision === 'number' ? decision : Infinity);
    if (decision === 'upload' && uploads.count < config.maxUploads) {
      const sections = takeSections(large, config.objectMaxBytes);
      policy.onUploadStarted(totalLength(sections));
      uploads.begin(sections);
      this.#endTurns(sections);
      this.schedule();
    }
    if (this.#committing) return;
    // Without a bucket, an oversized batch is committed inline when its partition has the first turn.
    const minBytes = usesBucket || large[0] === undefined ? 0 : nextBatchBytes(large[0]);
    const inline = decision === 'inline' ? takeReady(large, Math.max(policy.inlineBytes, minBytes)) : [];
    if (decision === 'inline') policy.onBacklogInline(totalLength(inline));
    // A small write that follows an upload of its partition is committed inline once that upload finishes.
    const smallSections = takeReady(small, Infinity);
    policy.onInline(totalLength(smallSections));
    this.#endTurns([...inline, ...smallSections]);
    const finished = uploads.takeFinished();
    const sections = [...inline, ...smallSections, ...this.#takeStuck()];
    if (sections.length > 0 || finished.length > 0)
      void this.#run(sections, finished, sections.length === smallSections.length && finished.length === 0);
    else this.#wake();
  }

  /** Separates the small writes that fit in the reserve, slowest flow first, from the other partitions. */
  #splitSmall(): { readonly small: readonly CommitMember[]; readonly large: readonly CommitMember[] } {
    const flowOf = ({ id, untakenBytes, tail }: CommitMember) =>
      this.#rates.flowOf(id.topicId, untakenBytes, tail.end - tail.taken);
    const maxBytes = this.#policy.smallInlineBytes;
    // A bulk producer that waits for the journal has a low rate too, and must not fill the rest of it.
    const allowsLargeBatches = !this.#deps.journal.isBehind;
    const small: CommitMember[] = [];
    const large: CommitMember[] = [];
    let bytes = 0;
    for (const member of this.#pending) {
      const flow = flowOf(member);
      const isSmall =
        flow.isSmall && (flow.hasSmallBatches || allowsLargeBatches) && member.untakenBytes <= maxBytes;
      (isSmall ? small : large).push(member);
      if (isSmall) bytes += member.untakenBytes;
    }
    if (bytes > maxBytes)
      small.sort(
        (a, b) => flowOf(a).bytesPerSecond - flowOf(b).bytesPerSecond || a.untakenBytes - b.untakenBytes,
      );
    while (bytes > maxBytes && small.length > 0) {
      const member = small.pop()!;
      bytes -= member.untakenBytes;
      large.push(member);
    }
    return { small, large };
  }

  /** Moves the partitions of the sections to the end of the queue, or removes them if nothing is pending. */
  #endTurns(sections: readonly Section[]): void {
    for (const { member, length, buffers } of sections) {
      this.#rates.record(member.id.topicId, length, buffers.length);
      this.#pending.delete(member);
      if (member.untakenBytes > 0) this.#pending.add(member);
    }
  }

  /** @param isSmall whether it has only small writes. Others are limited by their bytes, and get no pause. */
  async #run(inline: readonly Section[], finished: readonly Upload[], isSmall: boolean): Promise<void> {
    const { clock, metrics } = this.#deps;
    const startMs = clock.monotonic();
    const bytes = finished.reduce((sum, { length }) => sum + length, totalLength(inline));
    this.#committing = true;
    try {
      await this.#commit(inline, finished);
      const durationMs = clock.monotonic() - startMs;
      metrics.recordCommit(bytes, durationMs);
      this.count += 1;
      if (isSmall && this.#pending.size > 0 && durationMs >= 2 * COMMIT_DELAY_MS)
        await sleep(clock, COMMIT_DELAY_MS);
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      this.stop();
      this.#deps.onFatal(error);
    } finally {
      this.#committing = false;
      this.notWritable = undefined;
      this.#wake();
    }
    this.schedule();
  }

  /**
   * Schedules a dispatch after `waitMs`, or earlier if object storage would be considered stalled by then.
   * During a stall, dispatches are scheduled periodically to use the inline budget as it refills.
   */
  #scheduleRecheck(waitMs: number): void {
    const { clock, config } = this.#deps;
    const ms = Math.min(waitMs, Math.max(this.#policy.stalledInMs, config.uploadWaitMs));
    this.#timer?.cancel();
    this.#timer = ms === Infinity ? undefined : clock.setTimer(ms, () => this.schedule());
  }

  #takeStuck(): Section[] {
    if (this.#policy.stalledInMs > 0) return [];
    const sections = this.#deps.uploads.takeStuck(this.#policy.inlineBytes);
    this.#policy.onInline(totalLength(sections));
    return sections;
  }

  /**
   * Commits the sections, and retries until each one is committed, discarded because its log was fenced or
   * rolled back, or requeued for another upload.
   */
  async #commit(inline: readonly Section[], uploads: readonly Upload[]): Promise<void> {
    const { clock, sequencer, database } = this.#deps;
    let finished = uploads;
    let mayBeCommitted = false;
    let failures = 0;
    // After a rollback, a commit of the same size without rows shows when the database has space again.
    let probe: CommitGroup | undefined;
    while (!this.#stopped) {
      const remaining = unresolvedSections([...inline, ...finished.flatMap(({ sections }) => sections)]);
      if (remaining.size === 0 && probe === undefined) {
        this.#deps.uploads.done(finished);
        this.#policy.onUploadsFinished(finished.length);
        return;
      }
      try {
        if (mayBeCommitted) {
          await this.#resolveOutcome(remaining);
          mayBeCommitted = false;
          continue;
        }
        const group = remaining.size === 0 ? probe! : buildCommitGroup(remaining, finished, clock.now());
        const { lostObjects, rejected } = await sequencer.commit(group);
        database.recordSuccess();
        probe = undefined;
        if (lostObjects.length > 0) {
          this.#deps.uploads.requeue(finished, new Set(lostObjects));
          finished = [];
          continue;
        }
        notifyCommitted(remaining, new Set(rejected));
        mayBeCommitted = rejected.length > 0;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        mayBeCommitted ||= error.code === 'OUTCOME_UNKNOWN';
        this.notWritable = asNotWritable(error);
        if (this.notWritable !== undefined && !mayBeCommitted) {
          probe ??= buildProbe(inline);
          this.#rollBack(remaining, notWritableError(this.notWritable));
        }
        failures += 1;
        this.#deps.metrics.commitFailures += 1;
        await database.backOff(failures, error);
      }
    }
  }

  /** Fails the appends of the failed commit, and those that wait for a later one. */
  #rollBack(failed: ReadonlySet<Section>, reason: LogError): void {
    const members = Array.from(failed, ({ member }) => member);
    for (const member of new Set([...members, ...this.#deps.uploads.members, ...this.#pending])) {
      member.rollBack(reason);
      if (member.untakenBytes === 0) this.#pending.delete(member);
    }
    this.#wake();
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
      // A log that was released during the claim has discarded its batches.
      if (member.inactive) continue;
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

/** Returns the error for an append that finds the database full or read-only. */
export function notWritableError(cause: DatabaseError): LogError {
  return new LogError('UNAVAILABLE', `The database is full or read-only: ${cause.message}`, { cause });
}

const nextBatchBytes = ({ tail }: CommitMember): number => tail.sizeAt(tail.taken);

function measureBacklog(members: readonly CommitMember[], inlineMaxBytes: number): Backlog {
  const backlog = { bytes: 0, readyBytes: 0, hasOversizedBatch: false };
  for (const member of members) {
    backlog.bytes += member.untakenBytes;
    if (nextBatchBytes(member) > inlineMaxBytes) backlog.hasOversizedBatch = true;
    else if (member.uploads === 0) backlog.readyBytes += member.untakenBytes;
  }
  return backlog;
}

/** Takes at most `maxBytes` of pending batches from the partitions that have no upload in flight. */
function takeReady(members: readonly CommitMember[], maxBytes: number): Section[] {
  const sections: Section[] = [];
  let availableBytes = maxBytes;
  for (const member of members) {
    if (member.uploads > 0 || nextBatchBytes(member) > availableBytes) continue;
    const section = takeSection(member, availableBytes);
    sections.push(section);
    availableBytes -= section.length;
  }
  return sections;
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
  return new Set(
    sections.filter((section) => !isDiscarded(section) && section.member.tail.durable < section.upTo),
  );
}

/**
 * Notifies the partitions that their sections are committed. Skips the partitions that PostgreSQL rejected.
 */
function notifyCommitted(sections: ReadonlySet<Section>, rejected: ReadonlySet<number>): void {
  for (const { member, upTo } of sections) {
    if (!member.inactive && !rejected.has(member.logId)) member.committed(upTo);
  }
}

function buildCommitGroup(
  sections: ReadonlySet<Section>,
  uploads: readonly Upload[],
  nowMs: number,
): CommitGroup {
  const needed = uploads.filter((upload) => upload.sections.some((section) => sections.has(section)));
  const locations = locateSections(needed);
  const heads = new Map<number, CommitGroup['heads'][number]>();
  const rows: CommitRow[] = [];
  const inline: Uint8Array[] = [];
  let inlineBytes = 0;
  for (const section of sections) {
    const { member, baseOffset, nextOffset, length } = section;
    const maxTimestamp = toRowTimestamp(section.maxTimestamp, nowMs);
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
  const objectSizes = needed.map(({ length }) => length);
  return { heads: [...heads.values()].sort((a, b) => a.logId - b.logId), rows, inline, objects, objectSizes };
}

/** The journal does not compress, so zeros need as much space as the batches. */
function buildProbe(inline: readonly Section[]): CommitGroup {
  return { heads: [], rows: [], inline: [new Uint8Array(totalLength(inline))], objects: [], objectSizes: [] };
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
