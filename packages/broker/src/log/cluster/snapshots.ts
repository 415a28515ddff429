// Periodically saves each partition's producer state and leader epochs in PostgreSQL, so that the next leader
// replays seconds of log rather than hours.
//
// A snapshot is taken at the log end offset once enough bytes or time have accumulated. One statement saves
// the snapshots of many partitions.
//
// Invariants:
// - A snapshot is saved only after all batches below its offset are committed.
// - A periodic snapshot is taken only if the new batches are at least as large as the previous snapshot.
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
  /** Called when the snapshot at `offset` has been saved. */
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
/** Limits on the number and total size of the snapshots in one statement. */
const MAX_AT_ONCE = 1000;
const MAX_BYTES_AT_ONCE = 8 * 1024 * 1024;

export class Snapshots {
  readonly #parts: SnapshotParts;
  readonly #changed = new Map<SnapshotMember, Changes>();
  /** The size of each partition's last snapshot. */
  readonly #sizes = new WeakMap<SnapshotMember, number>();
  #taken: Taken[] = [];
  #timer: Timer | undefined;
  #stopped = false;

  constructor(parts: SnapshotParts) {
    this.#parts = parts;
  }

  /** Records `bytes` of appended or replayed batches that no snapshot covers yet. */
  appended(member: SnapshotMember, bytes: number): void {
    const changes = this.#changed.get(member);
    if (changes === undefined) this.#changed.set(member, { bytes, sinceMs: this.#parts.clock.monotonic() });
    else changes.bytes += bytes;
    this.#lookLater();
  }

  /** Stops taking periodic snapshots. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /**
   * Saves a snapshot of every changed partition.
   * @throws DatabaseError
   */
  async saveAll(): Promise<void> {
    for (const member of this.#changed.keys()) this.#take(member);
    while (await this.#save());
  }

  /**
   * Takes snapshots of the changed partitions, runs `work`, then saves them. Their batches are usually
   * committed by then.
   * @throws DatabaseError, or the error from `work`
   */
  async saveAfter(work: () => Promise<void>): Promise<void> {
    for (const [member, { bytes }] of this.#changed)
      if (bytes >= (this.#sizes.get(member) ?? 0)) this.#take(member);
    await work();
    while (!this.#stopped && (await this.#save()));
  }

  /**
   * Takes and saves a snapshot at the current log end offset.
   * @param committed resolves after the next group commit
   * @throws DatabaseError
   */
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
      // Only offsets below a snapshot can be compacted.
      const lagMs = member.config.compacts ? member.config.maxCompactionLagMs : Infinity;
      const isMuch =
        bytes >= settings.snapshotBytes || now - sinceMs >= Math.min(settings.snapshotIntervalMs, lagMs);
      if (member.gone) this.#changed.delete(member);
      else if (isMuch && bytes >= (this.#sizes.get(member) ?? 0)) this.#take(member);
    }
    try {
      while (await this.#save());
    } catch {
      // The group commit logs the outage. The snapshots are saved once PostgreSQL is available again.
    }
    this.#timer = undefined;
    if (this.#changed.size > 0 || this.#taken.length > 0) this.#lookLater();
  }

  #take(member: SnapshotMember): void {
    this.#changed.delete(member);
    // The observer of an inactive log has already dropped its state.
    if (!member.gone) this.#taken.push(this.#snapshotOf(member));
  }

  #snapshotOf(member: SnapshotMember): Taken {
    const content = member.takeSnapshot();
    this.#sizes.set(member, content?.length ?? 0);
    const { number, endOffset: offset, epochs } = member;
    return { member, number, offset, content, epochs: epochs.entries };
  }

  /** Saves one batch of the snapshots whose offsets are committed. Returns false if there are none. */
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
