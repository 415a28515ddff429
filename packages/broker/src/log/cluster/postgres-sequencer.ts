// The PostgreSQL implementation of the sequencer's tables. Each operation is a single statement in its own
// transaction.
//
// Invariants:
// - Rows are locked in the order documented with the journal schema, so statements of different processes
//   cannot deadlock.
// - Conditions are checked on locked rows. For other rows, a statement sees only the snapshot from when it
//   started.
// - A statement whose result decides a partition's state also writes to that partition. The response to a
//   write waits for the standby. A plain read could return data that is lost in a failover.
import type { Database, Queries, Value } from '../../database/database.ts';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import type {
  Ends,
  FollowedPartition,
  Owned,
  PartitionToFollow,
  PartitionToOpen,
  RowLevel,
  RowLimits,
  SnapshotToSave,
  Span,
  Start,
  StoredRow,
} from './sequencer.ts';
import {
  decodeEntries,
  encodeEntries,
  type JournalEntry,
  type JournalPiece,
  type JournalPlace,
  type NotedCommit,
} from './journal.ts';
import type { Settlement } from './settlement.ts';
import { epochsText, inOrder, type OpenedRow } from './opened-rows.ts';
import type {
  Followed,
  Noted,
  NotedRows,
  Opened,
  SequencerTables,
  SettleOutcome,
  Turn,
} from './sequencer-tables.ts';
import {
  ABORTED,
  CLAIM,
  COMMIT,
  CONFIRM,
  END_TURN,
  FIND_LARGEST_TIME,
  FIND_TIME,
  FOLLOW,
  IS_LED,
  JOURNAL,
  JOURNAL_ENDS,
  MOVE_START,
  LOOK,
  NOTED,
  OPEN,
  RESERVE,
  ROWS,
  SAVE_SNAPSHOTS,
  SETTLE,
  SPANS,
  TAKE,
} from './statements.ts';

interface TurnRow {
  readonly turn: number;
  /** Null if the writer holds no partitions. */
  readonly id: number | null;
  readonly leader_epoch: number;
  readonly claim: number;
  readonly next_offset: number;
}

interface JournalRow {
  readonly writer: string;
  readonly turn: number;
  /** Space-separated object IDs. */
  readonly objects: string;
  readonly entries: Uint8Array;
  /** Base64-encoded. */
  readonly bytes: string;
}

interface SpanRow {
  readonly base_offset: number;
  readonly next_offset: number;
  readonly max_timestamp: number;
  readonly length: number;
  readonly level: RowLevel;
}

interface BatchesRow extends SpanRow {
  readonly object_id: string | null;
  readonly position: number;
  /** Base64-encoded. */
  readonly bytes: string | null;
  readonly parts: Uint8Array | null;
}

/** Either the materialized offset range of a partition, or a journal commit. */
type FollowedRow =
  | {
      readonly writer: null;
      readonly id: number;
      readonly start_offset: number;
      readonly next_offset: number;
    }
  | {
      readonly writer: string;
      readonly turn: number;
      /** Space-separated object IDs. */
      readonly objects: string;
      /** Base64-encoded. */
      readonly entries: string;
    };

interface AbortedRow {
  readonly producer_id: number;
  readonly first_offset: number;
  readonly last_offset: number;
  readonly last_stable_offset: number;
}

/** The approximate size limit of one journal read. */
const JOURNAL_BYTES = 8 * 1024 * 1024;

export class PostgresSequencer implements SequencerTables {
  readonly #database: Database;
  /** A dedicated connection, so that commits never wait for the pool. */
  readonly #commits: Queries & { close(): void };

  constructor(database: Database) {
    this.#database = database;
    this.#commits = database.ordered();
  }

  close(): void {
    this.#commits.close();
  }

  async take(writer: string, asked: readonly PartitionToOpen[]): Promise<boolean> {
    const [answer] = await this.#database.query<{ owned: boolean }>(TAKE, [writer, ...namesOf(asked)]);
    return answer!.owned;
  }

  async open(writer: string, asked: readonly PartitionToOpen[]): Promise<Opened> {
    const rows = await this.#database.query<OpenedRow & { readonly turn: number }>(OPEN, [
      writer,
      ...namesOf(asked),
    ]);
    return { turn: rows[0]?.turn ?? 0, partitions: inOrder(asked, rows) };
  }

  async look(asked: readonly PartitionToFollow[]): Promise<readonly (FollowedPartition | undefined)[]> {
    const topicIds = asked.map(({ topicId }) => topicId);
    const partitions = asked.map(({ partition }) => partition);
    return inOrder(asked, await this.#database.query<OpenedRow>(LOOK, [topicIds, partitions]));
  }

  async follow(numbers: readonly number[], turns: ReadonlyMap<string, number>): Promise<Followed> {
    const values = [numbers, [...turns.keys()], [...turns.values()]];
    const rows = await this.#database.query<FollowedRow>(FOLLOW, values);
    const wanted = new Set(numbers);
    const settled = new Map<number, Ends>();
    const commits: NotedCommit[] = [];
    for (const row of rows) {
      if (row.writer === null)
        settled.set(row.id, { startOffset: row.start_offset, nextOffset: row.next_offset });
      else {
        const entries = decodeEntries(Buffer.from(row.entries, 'base64'), row.objects.split(' '), wanted);
        commits.push({ writer: row.writer, turn: row.turn, rows: entries });
      }
    }
    return { settled, commits };
  }

  async noted(pieces: readonly JournalPiece[]): Promise<readonly Uint8Array[] | undefined> {
    const rows = await this.#database.query<{ bytes: string }>(NOTED, [
      pieces.map(({ writer }) => writer),
      pieces.map(({ turn }) => turn),
      pieces.map(({ position }) => position),
      pieces.map(({ length }) => length),
    ]);
    if (rows.length < pieces.length) return undefined;
    return rows.map(({ bytes }) => Buffer.from(bytes, 'base64'));
  }

  async confirm(): Promise<void> {
    await this.#database.query(CONFIRM);
  }

  async isLed({ number, leaderEpoch }: Owned): Promise<boolean> {
    const [answer] = await this.#database.query<{ led: boolean }>(IS_LED, [number, leaderEpoch]);
    return answer!.led;
  }

  async endTurn(writer: string): Promise<void> {
    await this.#database.query(END_TURN, [writer]);
  }

  async claim(writer: string, asked: readonly Owned[]): Promise<Turn> {
    const rows = await this.#database.query<TurnRow>(CLAIM, [
      writer,
      asked.map(({ number }) => number),
      asked.map(({ leaderEpoch }) => leaderEpoch),
    ]);
    const held = rows.flatMap(({ id, leader_epoch, claim, next_offset }) =>
      id === null ? [] : [{ number: id, leaderEpoch: leader_epoch, claim, nextOffset: next_offset }],
    );
    return { turn: rows[0]!.turn, held };
  }

  async journalEnds(): Promise<readonly JournalPlace[]> { const rows = await this.#database.query<{ writer: string; turn: number }>(JOURNAL_ENDS); return rows.map((row) => ({ writer: row.writer, turn: row.turn })); }

  async journal(upTo: JournalPlace): Promise<readonly JournalEntry[]> {
    const rows = await this.#database.query<JournalRow>(JOURNAL, [upTo.writer, upTo.turn, JOURNAL_BYTES]);
    return rows.map(({ writer, turn, objects, entries, bytes }) => ({
      writer,
      turn,
      rows: decodeEntries(entries, objects.split(' ')),
      bytes: Buffer.from(bytes, 'base64'),
    }));
  }

  async settle({ places, heads, rows, inline, object: written }: Settlement): Promise<SettleOutcome> {
    const [answer] = await this.#database.query<{ outcome: SettleOutcome }>(SETTLE, [
      places[0]!.writer,
      places.map(({ turn }) => turn),
      heads.map(({ number }) => number),
      heads.map(({ baseOffset }) => baseOffset),
      heads.map(({ nextOffset }) => nextOffset),
      heads.map(({ offsets }) => offsets),
      heads.map(({ length }) => length),
      rows.map(({ number }) => number),
      rows.map(({ baseOffset }) => baseOffset),
      rows.map(({ nextOffset }) => nextOffset),
      rows.map(({ maxTimestamp }) => maxTimestamp),
      rows.map(({ object }) => object ?? null),
      rows.map(({ position }) => position),
      rows.map(({ length }) => length),
      Buffer.concat(inline),
      rows.map(({ parts }) => (parts === undefined ? null : Buffer.from(parts).toString('hex'))),
      written === undefined ? [] : [written],
    ]);
    return answer!.outcome;
  }

  async reserve(objects: readonly string[]): Promise<void> {
    await this.#database.query(RESERVE, [objects]);
  }

  async commit(writer: string, turn: number, { rows, objects, bytes }: NotedRows): Promise<Noted> {
    const [answer] = await this.#commits.query<{ done: boolean; lost: string | null }>(COMMIT, [
      writer,
      turn,
      objects,
      encodeEntries(rows, objects),
      bytes,
    ]);
    return { done: answer!.done, lostObjects: answer!.lost?.split(' ') ?? [] };
  }

  async rows(partition: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[]> {
    const { maxRows, maxBytes } = limits;
    const rows = await this.#database.query<BatchesRow>(ROWS, [partition, offset, maxRows, maxBytes]);
    return rows.map((row) => ({
      ...spanOf(row),
      object: row.object_id ?? undefined,
      position: row.position,
      bytes: row.bytes === null ? undefined : Buffer.from(row.bytes, 'base64'),
      parts: row.parts ?? undefined,
    }));
  }

  async saveSnapshots(snapshots: readonly SnapshotToSave[]): Promise<void> {
    const contents = snapshots.map(({ content }) => content ?? new Uint8Array(0));
    let end = 0;
    const positions = contents.map(({ length }) => (end += length) - length);
    await this.#database.query(SAVE_SNAPSHOTS, [
      snapshots.map(({ number }) => number),
      snapshots.map(({ offset }) => offset),
      snapshots.map(({ epochs }) => epochsText(epochs)),
      positions,
      snapshots.map(({ content }) => content?.length ?? null),
      Buffer.concat(contents),
      ...abortedValues(snapshots),
    ]);
  }

  async aborted(
    partition: number,
    fromOffset: number,
    endOffset: number,
    upToOffset: number,
  ): Promise<readonly AbortedTransaction[]> {
    const rows = await this.#database.query<AbortedRow>(ABORTED, [
      partition,
      fromOffset,
      endOffset,
      upToOffset,
    ]);
    return rows.map((row) => ({
      producerId: row.producer_id,
      firstOffset: row.first_offset,
      lastOffset: row.last_offset,
      lastStableOffset: row.last_stable_offset,
    }));
  }

  async spans(partition: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    return (await this.#database.query<SpanRow>(SPANS, [partition, offset, maxRows])).map(spanOf);
  }

  async findTime(partition: number, offset: number, timestamp: number): Promise<Span | undefined> {
    const [row] = await this.#database.query<SpanRow>(FIND_TIME, [partition, offset, timestamp]);
    return row && spanOf(row);
  }

  async findLargestTime(partition: number, offset: number): Promise<Span | undefined> {
    const [row] = await this.#database.query<SpanRow>(FIND_LARGEST_TIME, [partition, offset]);
    return row && spanOf(row);
  }

  async moveStart({ number, leaderEpoch }: Owned, offset: number): Promise<Start | undefined> {
    const [row] = await this.#database.query<{ start_offset: number; freed_bytes: number }>(MOVE_START, [
      number,
      leaderEpoch,
      offset,
    ]);
    return row && { startOffset: row.start_offset, freedBytes: row.freed_bytes };
  }
}

function namesOf(asked: readonly PartitionToOpen[]): Value[] {
  return [
    asked.map(({ topicId }) => topicId),
    asked.map(({ partition }) => partition),
    asked.map(({ leaderEpoch }) => leaderEpoch),
  ];
}

function spanOf(row: SpanRow): Span {
  return {
    baseOffset: row.base_offset,
    nextOffset: row.next_offset,
    maxTimestamp: row.max_timestamp,
    length: row.length,
    level: row.level,
  };
}

function abortedValues(snapshots: readonly SnapshotToSave[]): number[][] {
  const all = snapshots.flatMap(({ number, aborted }) => aborted.map((entry) => ({ number, ...entry })));
  return [
    all.map(({ number }) => number),
    all.map(({ lastOffset }) => lastOffset),
    all.map(({ firstOffset }) => firstOffset),
    all.map(({ producerId }) => producerId),
    all.map(({ lastStableOffset }) => lastStableOffset),
  ];
}
