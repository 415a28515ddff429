// Group commit: everything that waits, of all partitions, counts by one statement.
//
//   append --> waiting --+-- few bytes ----------------------------------+--> in flight --+--> committed
//                        |                                               |                |
//                        +-- many, or behind some --> upload --> finished +               +--> refused ------------+--> fenced
//                                                                        ^                +--> answer lost --> claim
//                                                                        |                                         |
//                                                                        +------------------ not committed --------+
//
// A statement whose answer was lost may still be under way, in a buffer of the network or in the server. The claim that asks what became of it ends that: the
// server carries out no commit with an older claim, and answers only once it holds the partition's row. So what it says of the partition's end is final.
//
// While the store stalls, what waits in an upload and fits into a statement goes there after all.
//
// One statement is in flight at a time. A second one could not be carried out before the first has ended anyway: both need the same rows, on one connection.
//
// Must stay true:
//   - a partition's batches are committed in order: what comes behind an upload waits for it;
//   - nobody is told anything before the answer is known; nothing is committed again before it is known that it was not.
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

/** Commits of offsets, markers, single records: they do not wait for an upload because of a crowd. */
const CROWDED_INLINE_BYTES = 4 * 1024;

export interface GroupCommitParts {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly uploads: Uploads;
  readonly database: Outage;
  readonly settings: SharedLogSettings;
  /** What PostgreSQL has is not what it said before: the process must not go on. */
  readonly onFatal: (reason: LogError) => void;
}

export class GroupCommit {
  readonly #parts: GroupCommitParts;
  readonly #budget: InlineBudget;
  readonly #pace: UploadPace;
  #waiting: CommitMember[] = [];
  #scheduled = false;
  #running = false;
  /** Something came while it ran. */
  #again = false;
  #stopped = false;
  #uploadTimer: Timer | undefined;
  #settled: (() => void)[] = [];
  /** Commits since the start. */
  count = 0;

  constructor(parts: GroupCommitParts) {
    this.#parts = parts;
    this.#budget = new InlineBudget(parts.clock, parts.settings);
    this.#pace = new UploadPace(parts.clock, parts.settings);
  }

  /** Everything that was appended counts, or never will. */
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

  /** Looks, once the I/O that is ready now has been handled, whether there is something to commit. */
  schedule(): void {
    if (this.#running) this.#again = true;
    if (this.#scheduled || this.#running || this.#stopped) return;
    this.#scheduled = true;
    this.#parts.clock.defer(() => {
      this.#scheduled = false;
      void this.#run();
    });
  }

  /** Resolves after the group that is in flight, or the next one, has ended. */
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
    // What still waits for an upload is looked at when one has finished, or may begin.
    if (this.#again) this.schedule();
    this.#again = false;
  }

  /** What fits into the statement itself, partition by partition; the others go on waiting. */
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
   * So many bytes of one partition go into the statement. Where there is no room for all that could, an object is written anyway, and a request is answered when its
   * last batch counts: PostgreSQL would carry some of them for nothing. While the store stalls it carries what it can.
   */
  #inlineLimit(): number {
    const { inlinePartitionMaxBytes } = this.#parts.settings;
    let bytes = 0;
    for (const { untakenBytes } of this.#waiting)
      if (untakenBytes <= inlinePartitionMaxBytes) bytes += untakenBytes;
    const isCrowded = bytes > this.#budget.room && this.#pace.stalledInMs > 0;
    return isCrowded ? Math.min(inlinePartitionMaxBytes, CROWDED_INLINE_BYTES) : inlinePartitionMaxBytes;
  }

  /** Begins an object with what is too much for the statement, unless more is coming. Returns how long that is waited for, in ms. */
  #upload(mostOfOne: number): number {
    const { settings, uploads } = this.#parts;
    // A little behind an upload has its turn in a statement as soon as that is done.
    const bulk = this.#waiting.filter((member) => member.uploads === 0 || member.untakenBytes > mostOfOne);
    if (bulk.length === 0 || uploads.count >= settings.maxUploads) return Infinity;
    const waitMs = this.#pace.waitFor(bulk.reduce((sum, member) => sum + member.untakenBytes, 0));
    if (waitMs > 0) return waitMs;
    this.#pace.begun();
    uploads.begin(takeSections(bulk, settings.objectMaxBytes));
    return Infinity;
  }

  /** After so many ms, or when the store stalls; while it does, whenever statements may have room again. */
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

  /** Goes on until each section counts, belongs to a partition that is led elsewhere, or has to be uploaded again. */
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

  /** Finds out, for good, what became of these sections. @throws DatabaseError (rejects): ask again */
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

  /** Nobody else may have written in this epoch: the partition ends where it ended before. */
  #expectEnd({ tail, number, leaderEpoch }: CommitMember, nextOffset: number): void {
    const expected = tail.at(tail.durable).baseOffset;
    if (nextOffset === expected) return;
    throw new LogError(
      'FAILED',
      `PostgreSQL says that partition ${number} ends at offset ${nextOffset}, but in epoch ${leaderEpoch} only this process writes there, and has come ` +
        `to ${expected}: the database was restored to an older state, or a standby that lacked the newest commits has taken over.`,
    );
  }

  #wake(): void {
    const settled = this.#settled;
    this.#settled = [];
    for (const wake of settled) wake();
  }
}

/** What waits, until there are so many bytes, in the order of the partitions: who reads them all finds neighbours side by side in each object. */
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

/** Those of which it is not known that they count, nor that they never will. */
function unsettled(sections: readonly Section[]): Set<Section> {
  return new Set(sections.filter(({ member, upTo }) => !member.gone && member.tail.durable < upTo));
}

/** Tells every partition how far it counts now, but those that were refused. */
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
      'the batches of a partition follow one another',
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
