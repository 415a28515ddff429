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
  OffsetRange,
  FollowedPartition,
  OpenedPartition,
  OwnedPartition,
  PartitionToFollow,
  PartitionToOpen,
  RowLimits,
  Sequencer,
  SnapshotToSave,
  Span,
  MoveStartResult,
  StoredRow,
} from './sequencer.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from './settings.ts';
import { JournalMaterializer, type MaterializerOptions } from './settler.ts';

interface CachedPartition extends HeldPartition {
  nextOffset: number;
  /** The fencing token at the time PostgreSQL returned this state. */
  readonly fencingToken: number;
}

export class FencedSequencer implements Sequencer {
  readonly #tables: SequencerTables;
  readonly #writer: string;
  readonly #held = new Map<number, CachedPartition>();
  /** Undefined while the token is unknown. */
  #fencingToken: number | undefined;
  /** The fencing token at the last claim. */
  #claimedAt = -1;
  readonly #followed: FollowedJournal;
  readonly materializer: JournalMaterializer;

  /** @param writer a new, unique ID */
  constructor(
    tables: SequencerTables,
    writer: string,
    options: MaterializerOptions = { config: DEFAULT_CLUSTER_LOG_CONFIG },
  ) {
    this.materializer = new JournalMaterializer(tables, options);
    this.#tables = tables;
    this.#followed = new FollowedJournal(tables);
    this.#writer = writer;
  }

  async open(requested: readonly PartitionToOpen[]): Promise<readonly (OpenedPartition | undefined)[]> {
    const tables = this.#tables;
    if (await tables.assign(this.#writer, requested)) await this.materializer.materializeAll();
    const { fencingToken, partitions } = await tables.open(this.#writer, requested);
    if (this.#claimedAt === -1 && partitions.some((found) => found !== undefined)) {
      // These are the writer's first partitions, so it has no commits yet.
      this.#claimedAt = fencingToken;
      this.#fencingToken = fencingToken;
    }
    for (const [i, found] of partitions.entries()) {
      if (found === undefined) continue;
      const { logId, claim, nextOffset } = found;
      if (fencingToken < this.#claimedAt) this.#held.delete(logId);
      else this.#held.set(logId, { logId, claim, nextOffset, leaderEpoch: requested[i]!.leaderEpoch, fencingToken });
    }
    return partitions;
  }

  async claim(requested: readonly OwnedPartition[]): Promise<ReadonlyMap<number, Claim>> {
    await this.#tables.advanceFencingToken(this.#writer);
    await this.materializer.materializeUpTo({ writer: this.#writer, fencingToken: Number.MAX_SAFE_INTEGER });
    const { fencingToken, held } = await this.#tables.claim(this.#writer, requested);
    this.#fencingToken = fencingToken;
    this.#claimedAt = fencingToken;
    for (const [logId, known] of this.#held) if (known.fencingToken < fencingToken) this.#held.delete(logId);
    for (const partition of held)
      if (!this.#held.has(partition.logId)) this.#held.set(partition.logId, { ...partition, fencingToken });
    const claims = new Map<number, Claim>();
    for (const { logId, leaderEpoch } of requested) {
      const found = this.#held.get(logId);
      if (found?.leaderEpoch === leaderEpoch)
        claims.set(logId, { claim: found.claim, nextOffset: found.nextOffset });
    }
    return claims;
  }

  async commit(group: CommitGroup): Promise<CommitOutcome> {
    if (this.materializer.failure !== undefined) throw this.materializer.failure;
    if (this.materializer.isFull) await this.materializer.materializeOwn();
    const fencingToken = this.#fencingToken;
    const rejected =
      fencingToken === undefined ? group.heads.map(({ logId }) => logId) : this.#findRejected(group.heads);
    if (fencingToken === undefined || rejected.length === group.heads.length) return { lostObjects: [], rejected };
    const { objects } = group;
    const isRejected = ({ logId }: { readonly logId: number }): boolean => rejected.includes(logId);
    const [heads, rows] =
      rejected.length === 0
        ? [group.heads, group.rows]
        : [group.heads.filter((head) => !isRejected(head)), group.rows.filter((row) => !isRejected(row))];
    const write = { rows, objects, bytes: Buffer.concat(group.inline) };
    // The outcome is unknown until the response arrives.
    this.#fencingToken = undefined;
    try {
      const { done, lostObjects } = await this.#tables.commit(this.#writer, fencingToken, write);
      if (!done) {
        if (lostObjects.length > 0) this.#fencingToken = fencingToken;
        return { lostObjects, rejected: group.heads.map(({ logId }) => logId) };
      }
    } catch (error) {
      if (error instanceof DatabaseError && error.code !== 'UNKNOWN') this.#fencingToken = fencingToken;
      throw error;
    }
    this.#fencingToken = fencingToken + 1;
    for (const { logId, nextOffset } of heads) {
      const held = this.#held.get(logId);
      if (held !== undefined) held.nextOffset = nextOffset;
    }
    this.materializer.track({ writer: this.#writer, fencingToken, ...write });
    return { lostObjects: [], rejected };
  }

  /** Returns the log IDs of the heads that do not match the cached state. */
  #findRejected(heads: readonly CommitHead[]): number[] {
    const rejected: number[] = [];
    for (const { logId, leaderEpoch, claim, baseOffset } of heads) {
      const held = this.#held.get(logId);
      if (held?.leaderEpoch !== leaderEpoch || held.claim !== claim || held.nextOffset !== baseOffset)
        rejected.push(logId);
    }
    return rejected;
  }

  follow(logIds: readonly number[]): Promise<ReadonlyMap<number, OffsetRange>> {
    return this.#followed.poll(logIds);
  }

  isLeader(partition: OwnedPartition): Promise<boolean> {
    return this.#tables.isLeader(partition);
  }

  async rows(logId: number, offset: number, limits: RowLimits): Promise<readonly StoredRow[]> {
    const journalRows = await this.#followed.rows(logId, offset, limits);
    if (journalRows !== undefined) return journalRows;
    await this.materializer.materializeOwnAt(logId, offset);
    return this.#tables.rows(logId, offset, limits);
  }

  async spans(logId: number, offset: number, maxRows: number): Promise<readonly Span[]> {
    await this.materializer.materializeOwnAt(logId, offset);
    return this.#tables.spans(logId, offset, maxRows);
  }

  async findByTimestamp(logId: number, offset: number, timestamp: number): Promise<Span | undefined> {
    await this.materializer.materializeOwnAt(logId, Infinity);
    return this.#tables.findByTimestamp(logId, offset, timestamp);
  }

  async findMaxTimestamp(logId: number, offset: number): Promise<Span | undefined> {
    await this.materializer.materializeOwnAt(logId, Infinity);
    return this.#tables.findMaxTimestamp(logId, offset);
  }

  async moveStart(partition: OwnedPartition, offset: number): Promise<MoveStartResult | undefined> {
    await this.materializer.materializeOwnAt(partition.logId, offset);
    return this.#tables.moveStart(partition, offset);
  }

  async describe(requested: readonly PartitionToFollow[]): Promise<readonly (FollowedPartition | undefined)[]> {
    await this.materializer.materializeAll();
    const found = await this.#tables.describe(requested);
    await this.#tables.awaitReplication();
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
