// What the owner of a partition knows from its batches (idempotent producers, epochs) is kept in PostgreSQL now and then, so that the next owner reads seconds
// of log, not hours.
//
//   append --> changed --a second or more, many bytes or a while--> taken at the log's end --its batches count--> saved, many in one statement
//
// Must stay true: a snapshot is saved only once everything below its offset counts; it costs no more bytes than the batches that it spares.
import type { Clock, Timer } from '@moldau/runtime';

import type { LeaderEpochs } from '../leader-epochs.ts';
import type { LogConfig } from '../partition-log.ts';
import type { AbortedTransactions } from './aborted-transactions.ts';
import type { Sequencer, Snapshot } from './sequencer.ts';
import type { SharedLogSettings } from './settings.ts';

export interface SnapshotMember {
  readonly number: number;
  readonly config: Pick<LogConfig, 'compacts' | 'maxCompactionLagMs'>;
  readonly endOffset: number;
  readonly durableEndOffset: number;
  readonly epochs: LeaderEpochs;
  readonly aborted: AbortedTransactions;
  readonly gone: boolean;
  takeSnapshot(): Uint8Array | undefined;
  /** The next owner needs nothing below `offset`. */
  snapshotSaved(offset: number): void;
}

interface Changes {
  bytes: number;
  readonly sinceMs: number;
}

interface Taken extends Snapshot {
  readonly member: SnapshotMember;
}

export interface SnapshotParts {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly settings: Pick<SharedLogSettings, 'snapshotBytes' | 'snapshotIntervalMs'>;
}

const LOOK_EVERY_MS = 1000;
/** One statement takes so many, or so many bytes of them. */
const MAX_AT_ONCE = 1000;
const MAX_BYTES_AT_ONCE = 8 * 1024 * 1024;

export class Snapshots {
  readonly #parts: SnapshotParts;
  readonly #changed = new Map<SnapshotMember, Changes>();
  /** How large the last one was. */
  readonly #sizes = new WeakMap<SnapshotMember, number>();
  #taken: Taken[] = [];
  #timer: Timer | undefined;
  #stopped = false;

  constructor(parts: SnapshotParts) {
    this.#parts = parts;
  }

  /** `bytes` were appended, or replayed: the next owner would read them. */
  appended(member: SnapshotMember, bytes: number): void {
    const changes = this.#changed.get(member);
    if (changes === undefined) this.#changed.set(member, { bytes, sinceMs: this.#parts.clock.monotonic() });
    else changes.bytes += bytes;
    this.#lookLater();
  }

  /** Takes nothing more by itself. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Saves everything that has changed. @throws DatabaseError (rejects) */
  async saveAll(): Promise<void> {
    for (const member of this.#changed.keys()) this.#take(member);
    while (await this.#save());
  }

  /**
   * Takes one of everything that has changed, and saves them when `work` is done, by when their batches count as a rule.
   * @throws DatabaseError (rejects), what `work` throws
   */
  async saveAfter(work: () => Promise<void>): Promise<void> {
    for (const [member, { bytes }] of this.#changed)
      if (bytes >= (this.#sizes.get(member) ?? 0)) this.#take(member);
    await work();
    while (!this.#stopped && (await this.#save()));
  }

  /** Saves one of the log's end as it is now. @param committed resolves when more may count @throws DatabaseError (rejects) */
  async saveNow(member: SnapshotMember, committed: () => Promise<void>): Promise<void> {
    const taken = this.#snapshotOf(member);
    while (!member.gone && member.durableEndOffset < taken.offset) await committed();
    if (!member.gone) await this.#store([taken]);
  }

  #lookLater(): void {
    if (this.#stopped) return;
    const { clock, settings } = this.#parts;
    const everyMs = Math.min(LOOK_EVERY_MS, settings.snapshotIntervalMs);
    this.#timer ??= clock.setTimer(everyMs, () => void this.#look());
  }

  async #look(): Promise<void> {
    const { clock, settings } = this.#parts;
    const now = clock.monotonic();
    for (const [member, { bytes, sinceMs }] of this.#changed) {
      // Only what lies below a snapshot is compacted.
      const lagMs = member.config.compacts ? member.config.maxCompactionLagMs : Infinity;
      const isMuch =
        bytes >= settings.snapshotBytes || now - sinceMs >= Math.min(settings.snapshotIntervalMs, lagMs);
      if (member.gone) this.#changed.delete(member);
      else if (isMuch && bytes >= (this.#sizes.get(member) ?? 0)) this.#take(member);
    }
    try {
      while (await this.#save());
    } catch {
      // Whoever commits tells that PostgreSQL is away; these are saved when it is back.
    }
    this.#timer = undefined;
    if (this.#changed.size > 0 || this.#taken.length > 0) this.#lookLater();
  }

  #take(member: SnapshotMember): void {
    this.#changed.delete(member);
    // Whoever derived the state has forgotten it.
    if (!member.gone) this.#taken.push(this.#snapshotOf(member));
  }

  #snapshotOf(member: SnapshotMember): Taken {
    const content = member.takeSnapshot();
    this.#sizes.set(member, content?.length ?? 0);
    const { number, endOffset: offset, epochs } = member;
    return { member, number, offset, content, epochs: epochs.entries };
  }

  /** Saves some of those that count by now; false when there is none. */
  async #save(): Promise<boolean> {
    const saved = new Map<number, Taken>();
    const left: Taken[] = [];
    let bytes = 0;
    for (const snapshot of this.#taken) {
      const { member, number, offset, content } = snapshot;
      const isFull = saved.size === MAX_AT_ONCE || bytes >= MAX_BYTES_AT_ONCE;
      if (isFull || offset > member.durableEndOffset) {
        if (!member.gone) left.push(snapshot);
        continue;
      }
      bytes += content?.length ?? 0;
      saved.set(number, snapshot);
    }
    this.#taken = left;
    if (saved.size === 0) return false;
    try {
      await this.#store([...saved.values()]);
    } catch (error) {
      this.#taken.unshift(...saved.values());
      throw error;
    }
    return true;
  }

  async #store(snapshots: readonly Taken[]): Promise<void> {
    await this.#parts.sequencer.saveSnapshots(
      snapshots.map((taken) => ({ ...taken, aborted: taken.member.aborted.unstored(taken.offset) })),
    );
    for (const { member, offset } of snapshots) member.snapshotSaved(offset);
  }
}
