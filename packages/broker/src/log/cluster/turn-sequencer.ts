// The sequencer as one process has it. A commit of a thousand partitions costs PostgreSQL hardly more than one of ten: it checks whose turn it is, not each
// partition, since the process knows what it has as of its turn.
//
//   open, claim --> held: epoch, claim, end of each partition, as of a turn
//                     |
//   commit ----- all as it was told? ---no---> refused
//                     | yes
//                     +---> journal, if it is still that turn ---> the next turn
//                                |                  \--not, or no answer--> nothing is known: all is refused until `claim` has asked
//                                \--settled now and then, and before anybody reads what only the journal has
//
// Must stay true:
//   - whoever changes a partition that this process has ends its turn in the same transaction: so what is held is true as long as commits succeed;
//   - an answer that is older than the last claim tells nothing of what is held.
import { DatabaseError } from '../../database/database.ts';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { LogError } from '../partition-log.ts';
import { Serial } from '../serial.ts';
import { FollowedJournal } from './followed-journal.ts';
import { ROW_BYTES, settlementOf, type JournalEntry, type JournalPlace } from './journal.ts';
import type { HeldPartition, SequencerTables } from './sequencer-tables.ts';
import type {
  Claim,
  CommitGroup,
  CommitHead,
  CommitOutcome,
  Ends,
  FollowedPartition,
  OpenedPartition,
  Owned,
  PartitionToFollow,
  PartitionToOpen,
  RowLimits,
  Sequencer,
  SnapshotToSave,
  Span,
  Start,
  StoredRow,
} from './sequencer.ts';
import { DEFAULT_SHARED_LOG_SETTINGS } from './settings.ts';

/** What a row counts besides its bytes: those that name objects stay as many as they are, others come together. */
const BYTES_OF_ROW = 100;
const BYTES_OF_OBJECT_ROW = 1000;
/** With room for the commit that goes over it, which would make a row of its own. */
const NEARLY_FULL_BYTES = 0.9 * ROW_BYTES;

interface Unsettled {
  readonly entries: JournalEntry[];
  /** By partition: where the first of its batches begin. */
  readonly from: Map<number, number>;
  bytes: number;
}

function newUnsettled(): Unsettled {
  return { entries: [], from: new Map(), bytes: 0 };
}

function weightOf({ rows, bytes }: JournalEntry): number {
  let weight = bytes.length;
  for (const { object } of rows) weight += object === undefined ? BYTES_OF_ROW : BYTES_OF_OBJECT_ROW;
  return weight;
}

function joined(one: Unsettled, other: Unsettled): Unsettled {
  return {
    entries: [...one.entries, ...other.entries],
    from: new Map([...other.from, ...one.from]),
    bytes: one.bytes + other.bytes,
  };
}

interface Held extends HeldPartition {
  nextOffset: number;
  /** When PostgreSQL said so. */
  readonly turn: number;
}

export class TurnSequencer implements Sequencer {
  readonly #tables: SequencerTables;
  readonly #writer: string;
  readonly #settleBytes: number;
  readonly #held = new Map<number, Held>();
  /** Undefined: not known. */
  #turn: number | undefined;
  /** When all was asked for the last time. */
  #claimedAt = -1;
  readonly #settles = new Serial();
  readonly #followed: FollowedJournal;
  /** What this process has committed cannot be right: it must not go on. */
  #failure: LogError | undefined;
  /** What only the journal has. */
  #unsettled = newUnsettled();
  /** What is being settled. */
  #settling = newUnsettled();

  /** `writer`: an id that nobody had before. */
  constructor(tables: SequencerTables, writer: string, { settleBytes } = DEFAULT_SHARED_LOG_SETTINGS) {
    this.#settleBytes = settleBytes;
    this.#tables = tables;
    this.#followed = new FollowedJournal(tables);
    this.#writer = writer;
  }

  async open(asked: readonly PartitionToOpen[]): Promise<readonly (OpenedPartition | undefined)[]> {
    const tables = this.#tables;
    if (await tables.take(this.#writer, asked)) await this.settleAll();
    const { turn, partitions } = await tables.open(this.#writer, asked);
    if (this.#claimedAt === -1 && partitions.some((found) => found !== undefined)) {
      // These are the first ones: nothing was committed before.
      this.#claimedAt = turn;
      this.#turn = turn;
    }
    for (const [i, found] of partitions.entries()) {
      if (found === undefined) continue;
      const { number, claim, nextOffset } = found;
      if (turn < this.#claimedAt) this.#held.delete(number);
      else this.#held.set(number, { number, claim, nextOffset, leaderEpoch: asked[i]!.leaderEpoch, turn });
    }
    return partitions;
  }

  async claim(asked: readonly Owned[]): Promise<ReadonlyMap<number, Claim>> {
    await this.#tables.endTurn(this.#writer);
    await this.#settleUpTo({ writer: this.#writer, turn: Number.MAX_SAFE_INTEGER });
    const { turn, held } = await this.#tables.claim(this.#writer, asked);
    this.#turn = turn;
    this.#claimedAt = turn;
    for (const [number, known] of this.#held) if (known.turn < turn) this.#held.delete(number);
    for (const partition of held)
      if (!this.#held.has(partition.number)) this.#held.set(partition.number, { ...partition, turn });
    const claims = new Map<number, Claim>();
    for (const { number, leaderEpoch } of asked) {
      const found = this.#held.get(number);
      if (found?.leaderEpoch === leaderEpoch)
        claims.set(number, { claim: found.claim, nextOffset: found.nextOffset });
    }
    return claims;
  }

  async commit(group: CommitGroup): Promise<CommitOutcome> {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#unsettled.bytes >= 2 * this.#settleBytes) await this.settle();
    const turn = this.#turn;
    const refused =
      turn === undefined ? group.heads.map(({ number }) => number) : this.#refusedOf(group.heads);
    if (turn === undefined || refused.length === group.heads.length) return { lostObjects: [], refused };
    const { objects } = group;
    const isRefused = ({ number }: { readonly number: number }): boolean => refused.includes(number);
    const [heads, rows] =
      refused.length === 0
        ? [group.heads, group.rows]
        : [group.heads.filter((head) => !isRefused(head)), group.rows.filter((row) => !isRefused(row))];
    const noted = { rows, objects, bytes: Buffer.concat(group.inline) };
    // Until there is an answer it may be done, or not.
    this.#turn = undefined;
    try {
      const { done, lostObjects } = await this.#tables.commit(this.#writer, turn, noted);
      if (!done) {
        if (lostObjects.length > 0) this.#turn = turn;
        return { lostObjects, refused: group.heads.map(({ number }) => number) };
      }
    } catch (error) {
      if (error instanceof DatabaseError && error.code !== 'UNKNOWN') this.#turn = turn;
      throw error;
    }
    this.#turn = turn + 1;
    this.#noted(heads, { writer: this.#writer, turn, ...noted });
    return { lostObjects: [], refused };
  }

  /** Those that are not as they were told here. */
  #refusedOf(heads: readonly CommitHead[]): number[] {
    const refused: number[] = [];
    for (const { number, leaderEpoch, claim, baseOffset } of heads) {
      const held = this.#held.get(number);
      if (held?.leaderEpoch !== leaderEpoch || held.claim !== claim || held.nextOffset !== baseOffset)
        refused.push(number);
    }
    return refused;
  }

  #noted(heads: readonly CommitHead[], entry: JournalEntry): void {
    for (const { number, baseOffset, nextOffset } of heads) {
      const held = this.#held.get(number);
      if (held !== undefined) held.nextOffset = nextOffset;
      if (!this.#unsettled.from.has(number)) this.#unsettled.from.set(number, baseOffset);
    }
    const { entries } = this.#unsettled;
    entries.push(entry);
    this.#unsettled.bytes += weightOf(entry);
    // Once rows are nearly full nothing is gained by waiting, and commits wait behind a large settlement in PostgreSQL's log.
    const dueBytes = Math.min(this.#settleBytes, this.#unsettled.from.size * NEARLY_FULL_BYTES);
    // What fails now is tried again, at the latest by who reads.
    if (this.#unsettled.bytes >= dueBytes && this.#settling.entries.length === 0)
      this.settle().catch(() => {});
  }

  /** Puts what the journal has of this process where all others find it. @throws DatabaseError, LogError (rejects) */
  settle(): Promise<void> {
    return this.#settles.run(async () => {
      if (this.#unsettled.entries.length === 0) return;
      this.#settling = this.#unsettled;
      this.#unsettled = newUnsettled();
      try {
        const isDone = await this.#settle(this.#settling.entries);
        if (!isDone) await this.#settleUpTo(this.#settling.entries.at(-1)!);
      } catch (error) {
        if (error instanceof LogError) this.#failure = error;
        this.#unsettled = joined(this.#settling, this.#unsettled);
        throw error;
      } finally {
        this.#settling = newUnsettled();
      }
    });
  }

  /** The same of all that the journal has now. Not of what comes meanwhile: in a busy cluster that has no end. */
  async settleAll(): Promise<void> {
    for (const last of await this.#tables.journalEnds()) await this.#settleUpTo(last);
  }

  async #settleUpTo(last: JournalPlace): Promise<void> {
    for (;;) {
      const entries = await this.#tables.journal(last);
      if (entries.length === 0) return;
      if ((await this.#settle(entries)) && entries.at(-1)!.turn === last.turn) return;
    }
  }

  /** False: others have done some of it. */
  async #settle(entries: readonly JournalEntry[]): Promise<boolean> {
    const outcome = await this.#tables.settle(settlementOf(entries));
    if (outcome !== 'broken') return outcome === 'done';
    throw new LogError(
      'FAILED',
      'PostgreSQL has batches that do not begin where their partitions end: the database was restored to an older state, or a standby that lacked the newest ' +
        'commits has taken over.',
    );
  }

  /** Where a partition is read from `offset` on, all that counts there is to be found. */
  async #settled(number: number, offset: number): Promise<void> {
    const from = this.#settling.from.get(number) ?? this.#unsettled.from.get(number) ?? Infinity;
    if (offset >= from) await this.settle();
  }

  follow(numbers: readonly number[]): Promise<ReadonlyMap<number, Ends>> {
    return this.#followed.look(numbers);
  }

  isLed(partition: Owned): Promise<boolean> {
    return this.#tables.isLed(partition);
  }

  async rows(number: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[]> {
    const noted = await this.#followed.rows(number, offset, limits);
    if (noted !== undefined) return noted;
    await this.#settled(number, offset);
    return this.#tables.rows(number, offset, limits);
  }

  async spans(number: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    await this.#settled(number, offset);
    return this.#tables.spans(number, offset, maxRows);
  }

  async findTime(number: number, offset: number, timestamp: number): Promise<Span | undefined> {
    await this.#settled(number, Infinity);
    return this.#tables.findTime(number, offset, timestamp);
  }

  async findLargestTime(number: number, offset: number): Promise<Span | undefined> {
    await this.#settled(number, Infinity);
    return this.#tables.findLargestTime(number, offset);
  }

  async moveStart(partition: Owned, offset: number): Promise<Start | undefined> {
    await this.#settled(partition.number, offset);
    return this.#tables.moveStart(partition, offset);
  }

  async look(asked: readonly PartitionToFollow[]): Promise<readonly (FollowedPartition | undefined)[]> {
    await this.settleAll();
    const found = await this.#tables.look(asked);
    await this.#tables.confirm();
    return found;
  }

  reserve(objects: readonly string[]): Promise<void> {
    return this.#tables.reserve(objects);
  }

  saveSnapshots(snapshots: readonly SnapshotToSave[]): Promise<void> {
    return this.#tables.saveSnapshots(snapshots);
  }

  aborted(
    partition: number,
    fromOffset: number,
    endOffset: number,
    upToOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    return this.#tables.aborted(partition, fromOffset, endOffset, upToOffset);
  }
}
