// One process's sequencer. It caches the epoch, claim and end offset of the partitions that it holds, and
// checks commits against that cache. PostgreSQL checks only the writer's fencing token, so committing 1,000
// partitions costs little more than committing 10.
//
//   commit -> matches the cache? -- no --> rejected
//                 | yes
//                 v
//             token is current? -- yes --> written to the journal, token + 1
//                 | no, or no response
//                 v
//             all commits are rejected until `claim` refreshes the cache
//
// The journal is materialized periodically, and before a read that needs its entries.
//
// Invariants:
// - Any change to a partition that this process holds advances its fencing token in the same transaction. The
//   cache is therefore valid as long as commits succeed.
// - A response older than the last claim is never cached.
import { DatabaseError } from '../../database/database.ts';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { FollowedJournal } from './followed-journal.ts';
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
import { Settler, type SettlerOptions } from './settler.ts';

interface Held extends HeldPartition {
  nextOffset: number;
  /** The fencing token at the time PostgreSQL returned this state. */
  readonly turn: number;
}

export class TurnSequencer implements Sequencer {
  readonly #tables: SequencerTables;
  readonly #writer: string;
  readonly #held = new Map<number, Held>();
  /** Undefined while the token is unknown. */
  #turn: number | undefined;
  /** The fencing token at the last claim. */
  #claimedAt = -1;
  readonly #followed: FollowedJournal;
  readonly settler: Settler;

  /** @param writer a new, unique ID */
  constructor(
    tables: SequencerTables,
    writer: string,
    options: SettlerOptions = { settings: DEFAULT_SHARED_LOG_SETTINGS },
  ) {
    this.settler = new Settler(tables, options);
    this.#tables = tables;
    this.#followed = new FollowedJournal(tables);
    this.#writer = writer;
  }

  async open(asked: readonly PartitionToOpen[]): Promise<readonly (OpenedPartition | undefined)[]> {
    const tables = this.#tables;
    if (await tables.take(this.#writer, asked)) await this.settler.all();
    const { turn, partitions } = await tables.open(this.#writer, asked);
    if (this.#claimedAt === -1 && partitions.some((found) => found !== undefined)) {
      // These are the writer's first partitions, so it has no commits yet.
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
    await this.settler.upTo({ writer: this.#writer, turn: Number.MAX_SAFE_INTEGER });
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
    if (this.settler.failure !== undefined) throw this.settler.failure;
    if (this.settler.isFull) await this.settler.own();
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
    // The outcome is unknown until the response arrives.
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
    for (const { number, nextOffset } of heads) {
      const held = this.#held.get(number);
      if (held !== undefined) held.nextOffset = nextOffset;
    }
    this.settler.noted({ writer: this.#writer, turn, ...noted });
    return { lostObjects: [], refused };
  }

  /** Returns the log IDs of the heads that do not match the cached state. */
  #refusedOf(heads: readonly CommitHead[]): number[] {
    const refused: number[] = [];
    for (const { number, leaderEpoch, claim, baseOffset } of heads) {
      const held = this.#held.get(number);
      if (held?.leaderEpoch !== leaderEpoch || held.claim !== claim || held.nextOffset !== baseOffset)
        refused.push(number);
    }
    return refused;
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
    await this.settler.ownAt(number, offset);
    return this.#tables.rows(number, offset, limits);
  }

  async spans(number: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    await this.settler.ownAt(number, offset);
    return this.#tables.spans(number, offset, maxRows);
  }

  async findTime(number: number, offset: number, timestamp: number): Promise<Span | undefined> {
    await this.settler.ownAt(number, Infinity);
    return this.#tables.findTime(number, offset, timestamp);
  }

  async findLargestTime(number: number, offset: number): Promise<Span | undefined> {
    await this.settler.ownAt(number, Infinity);
    return this.#tables.findLargestTime(number, offset);
  }

  async moveStart(partition: Owned, offset: number): Promise<Start | undefined> {
    await this.settler.ownAt(partition.number, offset);
    return this.#tables.moveStart(partition, offset);
  }

  async look(asked: readonly PartitionToFollow[]): Promise<readonly (FollowedPartition | undefined)[]> {
    await this.settler.all();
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
