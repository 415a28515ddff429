// Group commit for the local engine. One durable write of one WAL frame commits the pending batches of all
// partitions. Batches appended during the write join the next commit.
//
// Invariants:
// - Only one group is in flight at a time, so each frame proves that all earlier frames were durable.
// - No observer is notified before the write has completed.
// - A failure discards the non-durable batches of every partition.
import type { Clock, Timer } from '@moldau/runtime';

import type { LocalLogSettings } from '../settings.ts';
import type { Tail } from '../../tail.ts';
import type { WalFile, WalFiles } from './wal-files.ts';
import {
  FRAME_FIXED_BYTES,
  FrameWriter,
  WAL_ALIGNMENT,
  sectionBytesBound,
  type WalPartition,
} from './wal-frame.ts';

/** The view of a partition that the group commit needs. */
export interface CommitMember extends WalPartition {
  readonly tail: Tail;
  /** True while the partition is in the pending queue. */
  waiting: boolean;
  /** A new log start offset to include in the commit. */
  readonly pendingStart: number | undefined;
  /** Returns true if a new segment starts at this offset. */
  beginsSegment(offset: number): boolean;
  /**
   * Called when frame `sequence` has made the batches below tail index `upTo`, and the start offset, durable.
   */
  committed(upTo: number, start: number | undefined, sequence: number): void;
  /**
   * Returns where a direct write would put the batches from tail index `from` on. Returns undefined if they
   * and the earlier unflushed batches cannot go to one segment.
   */
  directTarget(from: number): DirectTarget | undefined;
  /**
   * Durably writes all unflushed batches below `upTo` to the segment. They take effect when the result's
   * `commit` is called.
   */
  writeDirect(upTo: number, target: DirectTarget): Promise<DirectWrite>;
}

export interface DirectTarget {
  readonly segmentBase: number;
  /** The file position of the first new batch. */
  readonly position: number;
}

/** A direct write that is durable but not yet committed. Either method releases the partition's I/O mutex. */
export interface DirectWrite {
  commit(): void;
  abandon(): void;
}

/** One partition's part of a group. */
interface Share {
  readonly member: CommitMember;
  readonly from: number;
  readonly upTo: number;
  readonly start: number | undefined;
  /** Set if the batches are written directly to their segment. */
  target: DirectTarget | undefined;
}

export interface GroupCommitState {
  readonly nextSequence: number;
  /** All frames up to this one are known to be durable. */
  readonly durableSequence: number;
}

export class GroupCommit {
  readonly #clock: Clock;
  readonly #wal: WalFiles;
  readonly #settings: LocalLogSettings;
  readonly #frame = new FrameWriter();
  #waiting: CommitMember[] = [];
  #running = false;
  #scheduled = false;
  #stopped = false;
  #untouched = true;
  #frameBytes = 0;
  #nextSequence: number;
  #durableSequence: number;
  #idleMark: Timer | undefined;
  #settled: (() => void)[] = [];
  /** Called first when a commit fails, so that the store can handle the error. */
  onFailure: (error: unknown) => void = () => {};
  /** Called after each successful commit. */
  onCommitted: () => void = () => {};

  constructor(clock: Clock, wal: WalFiles, settings: LocalLogSettings, state: GroupCommitState) {
    this.#clock = clock;
    this.#wal = wal;
    this.#settings = settings;
    this.#nextSequence = state.nextSequence;
    this.#durableSequence = state.durableSequence;
  }

  /** The sequence number of the next frame. All earlier frames are durable. */
  get nextSequence(): number {
    return this.#nextSequence;
  }

  /** True if every appended batch is durable or discarded. */
  get idle(): boolean {
    return !this.#running && this.#waiting.length === 0;
  }

  add(member: CommitMember): void {
    if (!member.waiting) {
      member.waiting = true;
      this.#waiting.push(member);
    }
    this.#schedule();
  }

  /** Resolves when the in-flight commit succeeds or fails, or the next one if none is in flight. */
  next(): Promise<void> {
    return new Promise((resolve) => this.#settled.push(resolve));
  }

  /** Records that an fsync of the WAL has made all frames up to `sequence` durable. */
  synced(sequence: number): void {
    this.#durableSequence = Math.max(this.#durableSequence, sequence);
  }

  /** The number of successful commits. */
  count = 0;
  /** Bytes written directly since the last checkpoint, which resets this counter. */
  directBytes = 0;

  /** True if no frame has been written since startup. */
  get untouched(): boolean {
    return this.#untouched;
  }

  /** Clears the pending queue after its batches were discarded. */
  forgetWaiting(): void {
    for (const member of this.#waiting) member.waiting = false;
    this.#waiting = [];
  }

  /** Stops committing. */
  stop(): void {
    this.#stopped = true;
    this.#idleMark?.cancel();
    this.forgetWaiting();
    this.#wake();
  }

  #schedule(): void {
    if (!this.#scheduled && !this.#running && !this.#stopped) {
      this.#scheduled = true;
      this.#clock.defer(() => {
        this.#scheduled = false;
        void this.#run();
      });
    }
  }

  async #run(): Promise<void> {
    if (this.#running || this.#stopped || this.#waiting.length === 0) return;
    this.#running = true;
    this.#idleMark?.cancel();
    const { shares, bound } = this.#take();
    try {
      const direct = await this.#write(shares, bound);
      if (this.#stopped) {
        // The store failed during the write and has discarded all non-durable batches.
        for (const write of direct) write.abandon();
        return;
      }
      const sequence = this.#nextSequence - 1;
      for (const { member, upTo, start } of shares) member.committed(upTo, start, sequence);
      for (const write of direct) write.commit();
      this.count += 1;
      this.onCommitted();
      if (this.#waiting.length === 0) this.#markWhenIdle();
    } catch (error) {
      for (const { member } of shares) member.definedInEpoch = 0;
      this.onFailure(error);
    } finally {
      this.#running = false;
      this.#wake();
      if (this.#waiting.length > 0) this.#schedule();
    }
  }

  #take(): { shares: Share[]; bound: number } {
    const shares: Share[] = [];
    let bytes = 0;
    let bound = FRAME_FIXED_BYTES + WAL_ALIGNMENT;
    let count = 0;
    for (const member of this.#waiting) {
      if (bytes >= this.#settings.commitMaxBytes) break;
      count += 1;
      member.waiting = false;
      const { tail } = member;
      const from = tail.taken;
      const upTo = tail.end;
      for (let i = from; i < upTo; i++) bytes += tail.at(i).bytes.length;
      tail.taken = upTo;
      // Each partition has up to two sections: batches and start offset.
      bound += 2 * sectionBytesBound(member.id, 0) + (upTo - from) * 28;
      shares.push({ member, from, upTo, start: member.pendingStart, target: undefined });
    }
    this.#waiting.splice(0, count);
    if (this.#aimDirectly(shares, bytes)) {
      this.directBytes += bytes;
      return { shares, bound };
    }
    return { shares, bound: bound + bytes };
  }

  /**
   * Chooses direct writes if the group has many bytes for few partitions and each partition has a target
   * segment.
   */
  #aimDirectly(shares: readonly Share[], bytes: number): boolean {
    const { directMaxPartitions, directMinBytes } = this.#settings;
    if (shares.length > directMaxPartitions || bytes < directMinBytes * shares.length) return false;
    for (const share of shares) {
      if (share.from === share.upTo) continue;
      share.target = share.member.directTarget(share.from);
      if (share.target === undefined) {
        for (const other of shares) other.target = undefined;
        return false;
      }
    }
    return true;
  }

  async #write(shares: readonly Share[], bound: number): Promise<readonly DirectWrite[]> {
    const file = this.#wal.current(bound) ?? (await this.#wal.advance(bound));
    const frame = this.#frame;
    frame.begin(this.#nextSequence, this.#durableSequence, file.epoch);
    for (const share of shares) this.#addToFrame(share);
    const direct = shares.filter((share) => share.target !== undefined);
    if (direct.length === 0) {
      await this.#writeFrame(file);
      this.#frameCounts(file);
      return [];
    }
    const writes = direct.map(({ member, upTo, target }) => member.writeDirect(upTo, target!));
    const outcomes = await Promise.allSettled([this.#writeFrame(file), ...writes]);
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    const written = outcomes.flatMap((outcome) =>
      outcome.status === 'fulfilled' && outcome.value !== undefined ? [outcome.value] : [],
    );
    if (failed === undefined) {
      this.#frameCounts(file);
      return written;
    }
    for (const write of written) write.abandon();
    throw failed.reason;
  }

  #addToFrame({ member, from, upTo, start, target }: Share): void {
    const frame = this.#frame;
    if (target !== undefined) {
      frame.segmentBatches(member, target.segmentBase, target.position);
      for (let i = from; i < upTo; i++) frame.batchInSegment(member.tail.at(i), false);
    } else if (from < upTo) {
      frame.batches(member);
      for (let i = from; i < upTo; i++) {
        const batch = member.tail.at(i);
        frame.batch(batch, member.beginsSegment(batch.baseOffset));
      }
    }
    if (start !== undefined) frame.startOffset(member, start);
  }

  async #writeFrame(file: WalFile): Promise<void> {
    const { buffers, byteLength } = this.#frame.finish();
    this.#untouched = false;
    this.#frameBytes = byteLength;
    if (this.#settings.durability === 'fsync') {
      await file.file.writeDurably(buffers, file.end);
    } else {
      await file.file.write(buffers, file.end);
    }
  }

  /** Called once the frame and its direct writes are complete. */
  #frameCounts(file: WalFile): void {
    if (this.#settings.durability === 'fsync') this.#durableSequence = this.#nextSequence;
    this.#wal.wrote(file, this.#frameBytes, this.#nextSequence);
    this.#nextSequence += 1;
  }

  /**
   * Schedules an empty frame for when the WAL becomes idle. Recovery can then distinguish corruption of the
   * last frame from a torn write.
   */
  #markWhenIdle(): void {
    if (this.#settings.durability !== 'fsync') return;
    this.#idleMark?.cancel();
    this.#idleMark = this.#clock.setTimer(this.#settings.idleMarkMs, () => void this.mark());
  }

  /** Writes an empty frame, which confirms that all earlier frames are durable. */
  async mark(): Promise<void> {
    this.#idleMark?.cancel();
    if (this.#untouched || this.#settings.durability !== 'fsync') return;
    if (this.#running || this.#stopped || this.#waiting.length > 0) return;
    this.#running = true;
    try {
      const file = this.#wal.current(WAL_ALIGNMENT) ?? (await this.#wal.advance(WAL_ALIGNMENT));
      this.#frame.begin(this.#nextSequence, this.#durableSequence, file.epoch);
      await this.#writeFrame(file);
      this.#frameCounts(file);
    } catch (error) {
      this.onFailure(error);
    } finally {
      this.#running = false;
      this.#wake();
      if (this.#waiting.length > 0) this.#schedule();
    }
  }

  #wake(): void {
    const settled = this.#settled;
    this.#settled = [];
    for (const wake of settled) wake();
  }
}
