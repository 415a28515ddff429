// Group commit for the cluster engine. One SQL statement commits the pending batches of all partitions.
//
//   append -> pending -+- small ------------------------+-> in flight -+-> committed
//                      +- large, or after -> upload ----+              +-> rejected ------+
//                         an upload                     ^              +-> no response ---+-> claim
//                                                       +------ not committed <-----------------+
//                                                                       committed or fenced <---+
//
// A statement whose response was lost may still be in a network buffer or running on the server. A new claim
// resolves this. The server rejects commits with an older claim, and it responds only once it has locked the
// partition's row. The end offset that it returns is therefore final.
//
// While object storage is stalled, batches that are stuck in an upload are committed inline if they fit.
//
// Only one statement is in flight at a time. A second one would block anyway, because it needs the same rows
// and connection.
//
// Invariants:
// - A partition's batches are committed in order. Batches appended after an upload wait for it.
// - No observer is notified before the outcome is known.
// - A commit is retried only once it is known to have failed.
import assert from 'node:assert';

import { DatabaseError } from '../../database/database.ts';
import type { Clock, Timer } from '@moldau/runtime';
import { LogError } from '../partition-log.ts';
import { InlineBudget } from './inline-budget.ts';
import type { Outage } from './outage.ts';
import { takeSection, type CommitMember, type Section } from './section.ts';
import type { CommitGroup, CommitRow, Sequencer } from './sequencer.ts';
import type { SharedLogSettings } from './settings.ts';
import { UploadPace } from './upload-pace.ts';
import type { Upload, Uploads } from './uploads.ts';

/**
 * Under load, writes up to this size (offset commits, markers, single records) are still committed inline.
 */
const CROWDED_INLINE_BYTES = 4 * 1024;

export interface GroupCommitParts {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly uploads: Uploads;
  readonly database: Outage;
  readonly settings: SharedLogSettings;
  /** Called if PostgreSQL has lost data that it had confirmed. The process must stop. */
  readonly onFatal: (reason: LogError) => void;
}

export class GroupCommit {
  readonly #parts: GroupCommitParts;
  readonly #budget: InlineBudget;
  readonly #pace: UploadPace;
  #waiting: CommitMember[] = [];
  #scheduled = false;
  #running = false;
  /** True if more work arrived during the current run. */
  #again = false;
  #stopped = false;
  #uploadTimer: Timer | undefined;
  #settled: (() => void)[] = [];
  /** The number of commits since startup. */
  count = 0;

  constructor(parts: GroupCommitParts) {
    this.#parts = parts;
    this.#budget = new InlineBudget(parts.clock, parts.settings);
    this.#pace = new UploadPace(parts.clock, parts.settings);
  }

  /** True if every appended batch has been committed or discarded. */
  get idle(): boolean {
    return !this.#running && this.#waiting.length === 0 && this.#parts.uploads.count === 0;
  }

  add(member: CommitMember): void {
    if (!member.waiting) {
      member.waiting = true;
      this.#waiting.push(member);
    }
    this.schedule();
  }

  /** Schedules a commit for after the currently ready I/O has been handled. */
  schedule(): void {
    if (this.#running) this.#again = true;
    if (this.#scheduled || this.#running || this.#stopped) return;
    this.#scheduled = true;
    this.#parts.clock.defer(() => {
      this.#scheduled = false;
      void this.#run();
    });
  }

  /** Resolves when the in-flight commit finishes, or the next one if none is in flight. */
  next(): Promise<void> {
    return new Promise((resolve) => this.#settled.push(resolve));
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
      const mostOfOne = this.#inlineLimit();
      const inline = this.#takeInline(mostOfOne);
      this.#lookAgain(this.#upload(mostOfOne));
      const finished = this.#parts.uploads.takeFinished();
      if (this.#pace.stalledInMs === 0) inline.push(...this.#takeStuck(mostOfOne));
      if (inline.length > 0 || finished.length > 0) {
        await this.#commit(inline, finished);
        this.count += 1;
        this.#again = true;
      }
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      this.stop();
      this.#parts.onFatal(error);
    } finally {
      this.#running = false;
      this.#wake();
    }
    // Batches that wait for an upload are reconsidered when an upload finishes or the upload timer fires.
    if (this.#again) this.schedule();
    this.#again = false;
  }

  /** Takes the pending batches of the partitions that fit inline. Other partitions stay pending. */
  #takeInline(mostOfOne: number): Section[] {
    const { room } = this.#budget;
    const sections: Section[] = [];
    const left: CommitMember[] = [];
    let bytes = 0;
    for (const member of this.#waiting) {
      const { untakenBytes } = member;
      if (member.gone || untakenBytes === 0) {
        member.waiting = false;
      } else if (member.uploads === 0 && untakenBytes <= mostOfOne && bytes + untakenBytes <= room) {
        member.waiting = false;
        bytes += untakenBytes;
        sections.push(takeSection(member, Infinity));
      } else {
        left.push(member);
      }
    }
    this.#waiting = left;
    this.#budget.spend(bytes);
    return sections;
  }

  /**
   * Returns how many bytes one partition may commit inline. If the pending batches exceed the budget, an
   * object will be written anyway. A request completes only with its last batch, so inlining some of its
   * batches would load PostgreSQL for no benefit. The limit is not lowered while object storage is stalled.
   */
  #inlineLimit(): number {
    const { inlinePartitionMaxBytes } = this.#parts.settings;
    let bytes = 0;
    for (const { untakenBytes } of this.#waiting)
      if (untakenBytes <= inlinePartitionMaxBytes) bytes += untakenBytes;
    const isCrowded = bytes > this.#budget.room && this.#pace.stalledInMs > 0;
    return isCrowded ? Math.min(inlinePartitionMaxBytes, CROWDED_INLINE_BYTES) : inlinePartitionMaxBytes;
  }

  /**
   * Starts uploading the batches that do not fit inline, unless it is better to linger. Returns the linger
   * time in ms.
   */
  #upload(mostOfOne: number): number {
    const { settings, uploads } = this.#parts;
    // A small write that follows an upload is committed inline once that upload finishes.
    const bulk = this.#waiting.filter((member) => member.uploads === 0 || member.untakenBytes > mostOfOne);
    if (bulk.length === 0 || uploads.count >= settings.maxUploads) return Infinity;
    const waitMs = this.#pace.waitFor(bulk.reduce((sum, member) => sum + member.untakenBytes, 0));
    if (waitMs > 0) return waitMs;
    this.#pace.begun();
    uploads.begin(takeSections(bulk, settings.objectMaxBytes));
    return Infinity;
  }

  /**
   * Schedules a run after `waitMs`, or when object storage would be considered stalled. During a stall, it
   * polls for inline budget.
   */
  #lookAgain(waitMs: number): void {
    const { clock, settings } = this.#parts;
    const ms = Math.min(waitMs, Math.max(this.#pace.stalledInMs, settings.uploadWaitMs));
    this.#uploadTimer?.cancel();
    this.#uploadTimer = ms === Infinity ? undefined : clock.setTimer(ms, () => this.schedule());
  }

  #takeStuck(mostOfOne: number): Section[] {
    const sections = this.#parts.uploads.takeStuck(this.#budget.room, mostOfOne);
    for (const { length } of sections) this.#budget.spend(length);
    return sections;
  }

  /** Retries until each section is committed, fenced or requeued for another upload. */
  async #commit(inline: readonly Section[], uploads: readonly Upload[]): Promise<void> {
    const { sequencer, database } = this.#parts;
    let finished = uploads;
    let mayBeDone = false;
    let failures = 0;
    while (!this.#stopped) {
      const left = unsettled([...inline, ...finished.flatMap(({ sections }) => sections)]);
      if (left.size === 0) {
        this.#parts.uploads.done(finished);
        this.#pace.ended(finished.length);
        return;
      }
      try {
        if (mayBeDone) {
          await this.#ask(left);
          mayBeDone = false;
          continue;
        }
        const { lostObjects, refused } = await sequencer.commit(groupOf(left, finished));
        database.worked();
        if (lostObjects.length > 0) {
          this.#parts.uploads.putBack(finished, new Set(lostObjects));
          finished = [];
          continue;
        }
        tell(left, new Set(refused));
        mayBeDone = refused.length > 0;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        mayBeDone ||= error.code === 'UNKNOWN';
        failures += 1;
        await database.pause(failures, error);
      }
    }
  }

  /**
   * Determines definitively whether these sections were committed.
   * @throws DatabaseError, after which the caller retries
   */
  async #ask(sections: ReadonlySet<Section>): Promise<void> {
    const members = new Map(Array.from(sections, (section) => [section.member, section]));
    const claims = await this.#parts.sequencer.claim([...members.keys()]);
    this.#parts.database.worked();
    for (const [member, last] of members) {
      const found = claims.get(member.number);
      if (found === undefined) {
        member.fenced();
        continue;
      }
      member.claim = found.claim;
      if (found.nextOffset === last.nextOffset) member.committed(last.upTo);
      else this.#expectEnd(member, found.nextOffset);
    }
  }

  /** Checks that the end offset is unchanged, as no other process may write in this epoch. */
  #expectEnd({ tail, number, leaderEpoch }: CommitMember, nextOffset: number): void {
    const expected = tail.at(tail.durable).baseOffset;
    if (nextOffset === expected) return;
    throw new LogError(
      'FAILED',
      `PostgreSQL reports end offset ${nextOffset} for log ${number}, but this process is the only writer in epoch ${leaderEpoch} and expected ` + `${expected}. The database was restored from an older backup, or failed over to a standby that lacked the latest commits.`,
    );
  }

  #wake(): void {
    const settled = this.#settled;
    this.#settled = [];
    for (const wake of settled) wake();
  }
}

/**
 * Takes up to `maxBytes` of pending batches, sorted by log ID. A consumer that reads many partitions then
 * finds them adjacent in each object.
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
  return sections.sort((left, right) => left.member.number - right.member.number);
}

/** Returns the sections that are neither committed nor discarded. */
function unsettled(sections: readonly Section[]): Set<Section> {
  return new Set(sections.filter(({ member, upTo }) => !member.gone && member.tail.durable < upTo));
}

/** Notifies every partition of the commit, except the rejected ones. */
function tell(sections: ReadonlySet<Section>, refused: ReadonlySet<number>): void {
  for (const { member, upTo } of sections) {
    if (!member.gone && !refused.has(member.number)) member.committed(upTo);
  }
}

function groupOf(sections: ReadonlySet<Section>, uploads: readonly Upload[]): CommitGroup {
  const needed = uploads.filter((upload) => upload.sections.some((section) => sections.has(section)));
  const places = placesIn(needed);
  const heads = new Map<number, CommitGroup['heads'][number]>();
  const rows: CommitRow[] = [];
  const inline: Uint8Array[] = [];
  let inlineBytes = 0;
  for (const section of sections) {
    const { member, baseOffset, nextOffset, maxTimestamp, length } = section;
    const { number, leaderEpoch, claim } = member;
    const place = places.get(section) ?? { object: undefined, position: inlineBytes };
    if (place.object === undefined) {
      inline.push(...section.buffers);
      inlineBytes += length;
    }
    rows.push({ number, baseOffset, nextOffset, maxTimestamp, length, ...place });
    const head = heads.get(number);
    assert(
      head === undefined || head.nextOffset === baseOffset,
      'the sections of a partition must be contiguous',
    );
    heads.set(number, {
      number,
      leaderEpoch,
      claim,
      baseOffset: head?.baseOffset ?? baseOffset,
      nextOffset,
      length: (head?.length ?? 0) + length,
    });
  }
  const objects = needed.map(({ id }) => id!.id);
  return { heads: [...heads.values()].sort((a, b) => a.number - b.number), rows, inline, objects };
}

function placesIn(uploads: readonly Upload[]): Map<Section, { object: string; position: number }> {
  const places = new Map<Section, { object: string; position: number }>();
  for (const { id, sections } of uploads) {
    let position = 0;
    for (const section of sections) {
      places.set(section, { object: id!.id, position });
      position += section.length;
    }
  }
  return places;
}
