// The database interface of the bucket ownership protocol (bucket-ownership.ts). Implemented by
// PostgresOwnership and SimulatedDatabase.
//
// The database that owns the bucket regularly advances a counter, the generation, by storing the same random
// token in the database and in the bucket. A takeover (`moldau takeover`) makes another database the
// owner. A "blocked" database is marked so that brokers refuse to start on it. A session is a broker
// process's registration in the database.
// Invariants: every method is atomic. A method that writes resolves only once the write is durable.
import { partitionIdKey } from '../../partition-log.ts';

/** Distinguishes a database from its copies. */
export interface ServerIdentity {
  /**
   * Identifies the database. A logical copy (pg_dump, logical replication) has a different value. A physical
   * copy has the same value.
   */
  readonly database: string;
  /**
   * Identifies one run of the server. The value differs in every copy, in a promoted standby, and after a
   * restart.
   */
  readonly instance: string;
  /** PostgreSQL's timeline. It changes when a standby is promoted, and with point-in-time recovery. */
  readonly timeline: number;
  /** Whether commits wait for a physical standby, and no other replication client can confirm them. */
  readonly synchronous: boolean;
}

/**
 * Why a database is blocked.
 *
 * - `behind`: the bucket has a generation that the database did not write.
 * - `copy`: the database is a logical copy of the owner.
 * - `lost`: a broker found that the database lacks acknowledged data.
 * - `unproven`: an asynchronous standby was promoted, and not every broker survived to confirm that the
 *   standby has all acknowledged data.
 * - `read-only`: the database is a copy that was used in read-only mode.
 * - `takeover`: a takeover began and did not finish.
 */
export type BlockReason = 'behind' | 'copy' | 'lost' | 'unproven' | 'read-only' | 'takeover';

export interface OwnershipState {
  readonly generation: number;
  readonly token: string;
  /** The token for `generation + 1`, if an advance has begun. */
  readonly nextToken: string | null;
  /** The number of the generation that the last takeover wrote, or 0 if there has been no takeover. */
  readonly takeover: number;
  readonly blocked: BlockReason | null;
  /** The PostgreSQL server that returned this state. */
  readonly server: ServerIdentity;
}

/** The log end offset of one partition at some moment. */
export interface LogEnd {
  readonly topicId: string;
  readonly partition: number;
  /** The topic's name, if it is known. */
  readonly topic?: string | undefined;
  readonly leaderEpoch: number;
  readonly endOffset: number;
}

export interface PreparedAdvance {
  /**
   * The token for the next generation. This is the caller's token, unless an earlier advance had already
   * stored one.
   */
  readonly token: string;
  /** The IDs of the candidate objects that this database has marked for deletion. */
  readonly deletable: readonly string[];
  /** True if no broker has a session. */
  readonly idle: boolean;
  /** PostgreSQL's time, in ms since the Unix epoch. */
  readonly preparedAtMs: number;
}

/**
 * The database operations of the ownership protocol. Every method rejects with a DatabaseError on failure.
 */
export interface OwnershipTables {
  read(): Promise<OwnershipState>;
  /**
   * Stores `token` as the token for the next generation, unless one is stored already. Does nothing and
   * returns undefined if the database is blocked, or if its generation or server instance differs from
   * `seen`.
   *
   * @param candidates ids of objects that the caller wants to delete
   */
  prepare(
    seen: OwnershipState,
    token: string,
    candidates: readonly string[],
  ): Promise<PreparedAdvance | undefined>;
  /**
   * Advances the database's generation from `generation - 1` to `generation`, if `token` is the token that
   * `prepare` stored.
   * @param unownedSinceMs if set, the grace period restarts for all objects that were marked for deletion
   *   since that time
   */
  confirmGeneration(generation: number, token: string, unownedSinceMs?: number): Promise<void>;
  /**
   * Blocks the database, and records `acknowledged`, the end offsets that the caller has acknowledged to
   * producers. If the database is already blocked, the earlier reason is kept. Does nothing if the server
   * instance or the last takeover differs from `seen`.
   */
  block(seen: OwnershipState, reason: BlockReason, acknowledged: readonly LogEnd[]): Promise<void>;
  /** Returns each partition's highest end offset that `block` has recorded since the last takeover. */
  acknowledgedEnds(): Promise<readonly LogEnd[]>;
  /**
   * Returns the end offsets of all partitions that are not deleted.
   *
   * @param exact if false, the journal (the table that holds the newest commits) is not read. That is
   *   cheaper, but the result can be a few seconds out of date.
   */
  logEnds(exact: boolean): Promise<readonly LogEnd[]>;
  /**
   * Records that the broker with this session ID has checked the server instance in `seen`, and found all
   * data that the broker acknowledged.
   */
  vouch(seen: OwnershipState, session: string): Promise<void>;
  /** Returns, for each broker session ID, whether that broker has called `vouch` for this server instance. */
  sessions(): Promise<ReadonlyMap<string, boolean>>;
  /**
   * Makes `generation` the current generation and unblocks the database. Restarts the grace period of objects
   * that are marked for deletion.
   */
  finishTakeover(generation: number, token: string): Promise<void>;
}

/** Merges lists by partition, keeping the highest end offset and the highest leader epoch. */
export function highestEnds(...lists: readonly (readonly LogEnd[])[]): Map<string, LogEnd> {
  const highest = new Map<string, LogEnd>();
  for (const end of lists.flat()) {
    const key = partitionIdKey(end);
    const other = highest.get(key) ?? end;
    highest.set(key, {
      topicId: end.topicId,
      partition: end.partition,
      topic: end.topic ?? other.topic,
      leaderEpoch: Math.max(end.leaderEpoch, other.leaderEpoch),
      endOffset: Math.max(end.endOffset, other.endOffset),
    });
  }
  return highest;
}
