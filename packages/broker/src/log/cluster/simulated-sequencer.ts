// An in-memory implementation of the sequencer's tables, shared by the processes of a simulated cluster. It
// follows the same rules as the PostgreSQL implementation.
//
// Every call is atomic and immediate. `Unreliable` adds delays, lost responses and late execution.
import assert from 'node:assert/strict';

import type { AbortedTransaction } from '../aborted-transaction.ts';
import type {
  FollowedPartition,
  Owned,
  PartitionToFollow,
  PartitionToOpen,
  RowLimits,
  Snapshot,
  SnapshotToSave,
  Span,
  Start,
  StoredRow,
} from './sequencer.ts';
import { storedRow, type JournalEntry, type JournalPiece, type JournalPlace } from './journal.ts';
import type { Settlement } from './settlement.ts';
import type {
  Followed,
  HeldPartition,
  Noted,
  NotedRows,
  Opened,
  SequencerTables,
  SettleOutcome,
  Turn,
} from './sequencer-tables.ts';

export interface SimulatedPartition {
  readonly number: number;
  writer: string | undefined;
  leaderEpoch: number;
  claim: number;
  startOffset: number;
  nextOffset: number;
  bytes: number;
  deleted: boolean;
  rows: StoredRow[];
  snapshot: Omit<Snapshot, 'logId'> | undefined;
  aborted: AbortedTransaction[];
}

export interface SimulatedObject {
  state: 'intent' | 'used' | 'doomed' | 'removed';
  sinceMs: number;
}

/** Checks that a test disables, to prove that the checker detects the resulting anomalies. */
export interface LeftOut {
  /** Skip the fencing token check in commits. */
  readonly fence?: boolean;
  /** Skip the check, during materialization, that batches start at the partition's end offset. */
  readonly offset?: boolean;
  readonly intent?: boolean;
}

const JOURNAL_ROWS = 20;
/** How far a fencing token advances when its writer is fenced. */
const JUMP = 1_000_000;

export class SimulatedSequencer implements SequencerTables {
  readonly partitions: SimulatedPartition[] = [];
  readonly #byName = new Map<string, SimulatedPartition>();
  readonly objects = new Map<string, SimulatedObject>();
  readonly #turns = new Map<string, number>();
  entries: (JournalEntry & { readonly objects: readonly string[] })[] = [];
  readonly #leftOut: LeftOut;
  readonly now: () => number;

  /** @param now the clock that determines the age of objects */
  constructor(leftOut: LeftOut = {}, now: () => number = () => 0) {
    this.#leftOut = leftOut;
    this.now = now;
  }

  /** Returns an independent copy of all tables, like a backup or a standby. */
  copy(): SimulatedSequencer {
    const copy = new SimulatedSequencer(this.#leftOut, this.now);
    for (const [name, partition] of this.#byName) {
      const copied = { ...partition, rows: [...partition.rows], aborted: [...partition.aborted] };
      copy.partitions.push(copied);
      copy.#byName.set(name, copied);
    }
    for (const [id, object] of this.objects) copy.objects.set(id, { ...object });
    for (const [writer, turn] of this.#turns) copy.#turns.set(writer, turn);
    copy.entries = [...this.entries];
    return copy;
  }

  /** Marks an object as used. */
  use(object: string): void {
    this.objects.set(object, { state: 'used', sinceMs: this.now() });
  }

  /** Simulates a leader change in the metadata: creates the partition or raises its epoch. */
  lead(topicId: string, partition: number, leaderEpoch: number): void {
    const name = `${partition} ${topicId}`;
    const known = this.#byName.get(name);
    if (known !== undefined) {
      assert(leaderEpoch > known.leaderEpoch, 'the leader epoch must increase');
      known.leaderEpoch = leaderEpoch;
      void this.endTurn(known.writer);
      return;
    }
    const made: SimulatedPartition = {
      number: this.partitions.length,
      writer: undefined,
      leaderEpoch,
      claim: 0,
      startOffset: 0,
      nextOffset: 0,
      bytes: 0,
      deleted: false,
      rows: [],
      snapshot: undefined,
      aborted: [],
    };
    this.partitions.push(made);
    this.#byName.set(name, made);
  }

  /** Simulates the deletion of the topic. */
  remove(topicId: string, partition: number): void {
    const known = this.#byName.get(`${partition} ${topicId}`);
    if (known === undefined) return;
    known.deleted = true;
    void this.endTurn(known.writer);
  }

  async endTurn(writer: string | undefined): Promise<void> {
    if (writer !== undefined) this.#turns.set(writer, (this.#turns.get(writer) ?? 0) + JUMP);
  }

  /** Simulates failover to a standby that lacks the latest commit. */
  forgetLast(): void {
    const last = this.entries.pop()!;
    this.#turns.set(last.writer, last.turn);
  }

  async take(writer: string, asked: readonly PartitionToOpen[]): Promise<boolean> {
    const found = asked.flatMap((partition) => this.#find(partition) ?? []);
    const owners = new Set(found.flatMap((partition) => partition.writer ?? []));
    for (const owner of owners) await this.endTurn(owner);
    for (const partition of found) partition.writer = writer;
    return owners.size > 0;
  }

  async open(writer: string, asked: readonly PartitionToOpen[]): Promise<Opened> {
    const partitions = asked.map((each) => {
      const partition = this.#find(each);
      if (partition?.writer !== writer) return undefined;
      partition.claim += 1;
      const { number, claim, startOffset, nextOffset, bytes, snapshot } = partition;
      return { number, claim, startOffset, nextOffset, sizeInBytes: bytes, snapshot };
    });
    return { turn: this.#turns.get(writer) ?? 0, partitions };
  }

  #find({ topicId, partition, leaderEpoch }: PartitionToOpen): SimulatedPartition | undefined {
    const known = this.#byName.get(`${partition} ${topicId}`);
    return known?.leaderEpoch === leaderEpoch && !known.deleted ? known : undefined;
  }

  async look(asked: readonly PartitionToFollow[]): Promise<readonly (FollowedPartition | undefined)[]> {
    return asked.map(({ topicId, partition }) => {
      const found = this.#byName.get(`${partition} ${topicId}`);
      if (found === undefined || found.deleted) return undefined;
      const { number, startOffset, nextOffset, bytes, snapshot } = found;
      return { number, startOffset, nextOffset, sizeInBytes: bytes, snapshot };
    });
  }

  async follow(numbers: readonly number[], turns: ReadonlyMap<string, number>): Promise<Followed> {
    const found = numbers.map((number) => this.partitions[number]!).filter(({ deleted }) => !deleted);
    const isWanted = ({ writer, turn }: JournalEntry): boolean =>
      turn > (turns.get(writer) ?? -1) && found.some((partition) => partition.writer === writer);
    return {
      settled: new Map(
        found.map(({ number, startOffset, nextOffset }) => [number, { startOffset, nextOffset }]),
      ),
      commits: this.entries.filter(isWanted).map(({ writer, turn, rows }) => ({
        writer,
        turn,
        rows: rows.filter(({ number }) => numbers.includes(number)),
      })),
    };
  }

  async noted(pieces: readonly JournalPiece[]): Promise<readonly Uint8Array[] | undefined> {
    const found = pieces.flatMap(({ writer, turn, position, length }) => {
      const entry = this.entries.find((each) => each.writer === writer && each.turn === turn);
      return entry === undefined ? [] : [entry.bytes.subarray(position, position + length)];
    });
    return found.length === pieces.length ? found : undefined;
  }

  async confirm(): Promise<void> {}

  async isLed({ number, leaderEpoch }: Owned): Promise<boolean> {
    const partition = this.partitions[number]!;
    return !partition.deleted && partition.leaderEpoch === leaderEpoch;
  }

  async claim(writer: string, asked: readonly Owned[]): Promise<Turn> {
    const held = this.partitions.filter((partition) => partition.writer === writer && !partition.deleted);
    for (const { number, leaderEpoch } of asked) {
      const found = held.find((partition) => partition.number === number);
      if (found?.leaderEpoch === leaderEpoch) found.claim += 1;
    }
    return { turn: this.#turns.get(writer) ?? 0, held: held.map(heldPartition) };
  }

  async reserve(objects: readonly string[]): Promise<void> {
    for (const object of objects) {
      if (!this.objects.has(object)) this.objects.set(object, { state: 'intent', sinceMs: this.now() });
    }
  }

  async commit(writer: string, turn: number, noted: NotedRows): Promise<Noted> {
    const { objects } = noted;
    const lostObjects = this.#leftOut.intent
      ? []
      : objects.filter((object) => this.objects.get(object)?.state !== 'intent');
    const now = this.#turns.get(writer) ?? 0;
    if (lostObjects.length > 0 || (now !== turn && !this.#leftOut.fence)) return { done: false, lostObjects };
    this.#turns.set(writer, now + 1);
    this.entries.push({ writer, turn: now, ...noted });
    for (const object of objects) this.use(object);
    return { done: true, lostObjects };
  }

  async journalEnds(): Promise<readonly JournalPlace[]> {
    return [...new Map(this.entries.map(({ writer, turn }) => [writer, { writer, turn }])).values()];
  }

  async journal(upTo: JournalPlace): Promise<readonly JournalEntry[]> {
    return this.entries
      .filter(({ writer, turn }) => writer === upTo.writer && turn <= upTo.turn)
      .slice(0, JOURNAL_ROWS);
  }

  async settle({ places, heads, rows, inline, object: written }: Settlement): Promise<SettleOutcome> {
    const isGivenUp = written !== undefined && this.objects.get(written)?.state !== 'intent';
    if (isGivenUp && !this.#leftOut.intent) return 'changed';
    const settled = new Set(places.map(({ writer, turn }) => `${turn} ${writer}`));
    const left = this.entries.filter(({ writer, turn }) => !settled.has(`${turn} ${writer}`));
    if (this.entries.length - left.length !== places.length) return 'changed';
    for (const { number, baseOffset, nextOffset, offsets } of heads) {
      const partition = this.partitions[number]!;
      const follows = partition.nextOffset === baseOffset && nextOffset - baseOffset === offsets;
      if (!partition.deleted && !follows && !this.#leftOut.offset) return 'broken';
    }
    this.entries = left;
    if (written !== undefined) this.use(written);
    const bytes = Buffer.concat(inline);
    for (const row of rows) {
      const partition = this.partitions[row.number]!;
      if (partition.deleted) continue;
      partition.nextOffset = row.nextOffset;
      partition.bytes += row.length;
      const { object, position, length } = row;
      const own = object === undefined ? bytes.subarray(position, position + length) : undefined;
      partition.rows.push({ ...storedRow(row, own), parts: row.parts });
    }
    return 'done';
  }

  async rows(number: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[]> {
    const found: StoredRow[] = [];
    let bytes = 0;
    for (const row of this.partitions[number]?.rows ?? []) {
      if (row.nextOffset <= offset) continue;
      if (found.length === limits.maxRows || bytes >= limits.maxBytes) break;
      found.push(row);
      bytes += row.length;
    }
    return found;
  }

  async saveSnapshots(snapshots: readonly SnapshotToSave[]): Promise<void> {
    for (const { number, aborted, ...snapshot } of snapshots) {
      const partition = this.partitions[number]!;
      for (const entry of aborted) {
        if (entry.lastOffset < (partition.snapshot?.offset ?? 0)) continue;
        if (partition.aborted.every(({ lastOffset }) => lastOffset !== entry.lastOffset))
          partition.aborted.push(entry);
      }
      partition.aborted.sort((one, other) => one.lastOffset - other.lastOffset);
      if (snapshot.offset > (partition.snapshot?.offset ?? -1)) partition.snapshot = snapshot;
    }
  }

  async aborted(
    number: number,
    fromOffset: number,
    endOffset: number,
    upToOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    const entries = this.partitions[number]!.aborted.filter(
      ({ lastOffset }) => lastOffset >= fromOffset && lastOffset < endOffset,
    );
    const last = entries.findIndex(({ lastStableOffset }) => lastStableOffset >= upToOffset);
    return last === -1 ? entries : entries.slice(0, last + 1);
  }

  async spans(number: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    return this.#from(number, offset).slice(0, maxRows).map(spanOf);
  }

  async findTime(number: number, offset: number, timestamp: number): Promise<Span | undefined> {
    return this.#from(number, offset)
      .map(spanOf)
      .find(({ maxTimestamp }) => maxTimestamp >= timestamp);
  }

  async findLargestTime(number: number, offset: number): Promise<Span | undefined> {
    const rows = this.#from(number, offset);
    const largest = Math.max(...rows.map(({ maxTimestamp }) => maxTimestamp));
    return rows.map(spanOf).find(({ maxTimestamp }) => maxTimestamp === largest);
  }

  async moveStart({ number, leaderEpoch }: Owned, offset: number): Promise<Start | undefined> {
    const partition = this.partitions[number]!;
    if (partition.deleted || partition.leaderEpoch !== leaderEpoch || partition.nextOffset < offset)
      return undefined;
    const gone = partition.rows.filter(({ nextOffset }) => nextOffset <= offset);
    partition.rows = partition.rows.filter(({ nextOffset }) => nextOffset > offset);
    partition.aborted = partition.aborted.filter(({ lastOffset }) => lastOffset >= partition.startOffset);
    partition.startOffset = Math.max(partition.startOffset, offset);
    const freedBytes = gone.reduce((sum, { length }) => sum + length, 0);
    partition.bytes -= freedBytes;
    return { startOffset: partition.startOffset, freedBytes };
  }

  #from(number: number, offset: number): StoredRow[] {
    return this.partitions[number]!.rows.filter(({ nextOffset }) => nextOffset > offset);
  }
}

function spanOf({ baseOffset, nextOffset, maxTimestamp, length, level }: Span): Span {
  return { baseOffset, nextOffset, maxTimestamp, length, level };
}

function heldPartition({ number, leaderEpoch, claim, nextOffset }: SimulatedPartition): HeldPartition {
  return { number, leaderEpoch, claim, nextOffset };
}
