// Gives followers (KIP-392) access to commits that are still only in another writer's journal. The entries
// are read in place. Materializing them many times a second would double the write load of that writer's
// partitions.
//
//   materialized rows ...... next offset | [token 7: 10 to 12] [token 9: 13] ...
//                                          tracked here: location, and bytes until first read
//
// Invariants:
// - Each poll reads the rows and the journal from the same snapshot, so there is no gap between them.
// - An end offset is reported only once it is as durable as an acknowledged write.
import { storedRow, type JournalPiece, type JournalPlace } from './journal.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { CommitRow, Ends, RowLimits, StoredRow } from './sequencer.ts';

/** The number of bytes to prefetch per poll, across all partitions. The rest is fetched on demand. */
const FETCHED_BYTES = 4 * 1024 * 1024;

interface NotedRow extends CommitRow, JournalPlace {
  bytes: Uint8Array | undefined;
}

type Tables = Pick<SequencerTables, 'follow' | 'noted' | 'confirm'>;

export class FollowedJournal {
  readonly #tables: Tables;
  /** By log ID: the rows that were still in the journal at the last poll, in offset order. */
  #rows: ReadonlyMap<number, readonly NotedRow[]> = new Map();
  /** By writer: the last fencing token seen. */
  #turns: ReadonlyMap<string, number> = new Map();
  #ends: ReadonlyMap<number, Ends> = new Map();

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  /**
   * Returns the current offset range of each partition. Always pass all followed partitions. Deleted
   * partitions are omitted from the result.
   * @throws DatabaseError
   */
  async look(numbers: readonly number[]): Promise<ReadonlyMap<number, Ends>> {
    // Commits seen earlier may contain rows of a partition that was not followed at the time.
    const isNew = numbers.some((number) => !this.#rows.has(number));
    const turns = new Map(isNew ? [] : this.#turns);
    const { settled, commits } = await this.#tables.follow(numbers, turns);
    const fresh: NotedRow[] = [];
    for (const { writer, turn, rows } of commits) {
      turns.set(writer, turn);
      for (const row of rows) fresh.push({ ...row, writer, turn, bytes: undefined });
    }
    const rows = new Map<number, readonly NotedRow[]>();
    const ends = new Map<number, Ends>();
    for (const [number, { startOffset, nextOffset }] of settled) {
      const known = isNew ? [] : this.#rows.get(number)!;
      const noted = [...known, ...fresh.filter((row) => row.number === number)];
      const left = noted.filter(({ baseOffset }) => baseOffset >= nextOffset);
      rows.set(number, left);
      ends.set(number, { startOffset, nextOffset: left.at(-1)?.nextOffset ?? nextOffset });
    }
    if ([...ends].some(([number, { nextOffset }]) => nextOffset !== this.#ends.get(number)?.nextOffset))
      await Promise.all([this.#tables.confirm(), this.#fetch(fresh)]);
    this.#rows = rows;
    this.#turns = turns;
    this.#ends = ends;
    return ends;
  }

  async #fetch(rows: readonly NotedRow[]): Promise<void> {
    let length = 0;
    const wanted = rows.filter((row) => row.object === undefined && (length += row.length) <= FETCHED_BYTES);
    const pieces = await this.#noted(wanted);
    for (const [i, bytes] of (pieces ?? []).entries()) wanted[i]!.bytes = bytes;
  }

  async #noted(pieces: readonly JournalPiece[]): Promise<readonly Uint8Array[] | undefined> {
    return pieces.length === 0 ? [] : this.#tables.noted(pieces);
  }

  /**
   * Returns the journal rows of a partition, starting with the row that contains `offset`. Returns undefined
   * if that row has been materialized or is unknown.
   */
  async rows(number: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[] | undefined> {
    const noted = this.#rows.get(number) ?? [];
    const first = noted.findIndex(({ nextOffset }) => nextOffset > offset);
    if (first === -1 || noted[first]!.baseOffset > offset) return undefined;
    let length = 0;
    const taken = noted.slice(first, first + limits.maxRows).filter((row) => {
      const isWanted = length < limits.maxBytes;
      length += row.length;
      return isWanted;
    });
    // The read cache keeps the bytes from now on. Detach them before the await, so that no other reader gets
    // them.
    const known = taken.map((row) => {
      const { bytes } = row;
      row.bytes = undefined;
      return bytes;
    });
    const unread = taken.filter((_, i) => known[i] === undefined);
    // For rows in objects, only check that the journal entry still exists. If not, the object may have been
    // replaced.
    const pieces = await this.#noted(
      unread.map((row) => (row.object === undefined ? row : { ...row, length: 0 })),
    );
    if (pieces === undefined) return undefined;
    const fetched = pieces.values();
    return taken.map((row, i) => {
      const bytes = known[i] ?? fetched.next().value;
      return storedRow(row, row.object === undefined ? bytes : undefined);
    });
  }
}
