// The database interface of the checks that a database is the cluster's: against the former server
// (server-guard.ts), and against the bucket (bucket-ownership.ts). Implemented by PostgresOwnership and
// SimulatedDatabase.
//
// The database that owns the bucket regularly advances a counter, the revision, by storing the same random
// token in the database and in the bucket. A takeover (`moldau takeover`) makes another database the
// owner. A "blocked" database is marked so that brokers refuse to start on it. A session is a broker
// process's registration in the database.
// Invariants: every method is atomic. A method that writes resolves only once the write is durable.
import { type PartitionId, partitionIdKey } from '../../partition-log.ts';
import type { Standbys } from '../../postgres/synchronous-standby.ts';

export type PartitionKey = Pick<PartitionId, 'topicId' | 'partition'>;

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
}

/**
 * Why a database is blocked.
 *
 * - `behind`: the bucket has a revision that the database did not write.
 * - `copy`: the database is a logical copy of the owner.
 * - `lost`: a broker found that the database lacks acknowledged data.
 * - `read-only`: the database is a copy that was used in read-only mode.
 * - `takeover`: a takeover began and did not finish.
 */
export type BlockReason = 'behind' | 'copy' | 'lost' | 'read-only' | 'takeover';

export interface OwnershipState {
  readonly revision: number;
  readonly token: string;
  /** The token for the next revision, if an advance has begun. */
  readonly nextToken: string | null;
  /** The time of the last takeover in ms since the Unix epoch, or 0. It increases with each takeover. */
  readonly takeover: number;
  readonly blocked: BlockReason | null;
  /** The PostgreSQL server that returned this state. */
  readonly server: ServerIdentity;
}

/** What the database stores about the server that the brokers last used. A standby inherits it. */
export interface ServerRecord extends ServerIdentity {
  /**
   * PostgreSQL's timeline, which changes when a standby is promoted, and with point-in-time recovery. Null
   * if the server does not reveal it.
   */
  readonly timeline: number | null;
  readonly standbys: Standbys;
  /** True if the provider keeps every commit through a failover. */
  readonly isStorageReplicated: boolean;
  /** The hosts by which a broker has last found this instance. Absent after a takeover. */
  readonly address?: string;
  /** Present if this timeline was not known to be complete when the brokers first used it. */
  readonly doubt?: {
    /** The server instance on which the doubt began. */
    readonly instance: string;
    /** The sessions of the former server that have not compared the new one with their memory. */
    readonly witnesses: readonly string[];
    /** The asynchronous standbys that the server may have been. Null if no standby can prove it complete. */
    readonly suspects: readonly string[] | null;
    /** The synchronous standbys that it may have been. */
    readonly synchronous: readonly string[];
    /** True until a witness, or its data directory, has found its last lease renewal on the server. */
    readonly needsWitness: boolean;
  };
}

/** A server as it is now, with its record. Times are in ms since the Unix epoch. */
export interface Observation
  extends
    Pick<OwnershipState, 'takeover' | 'blocked' | 'server'>,
    Pick<ServerRecord, 'timeline' | 'standbys' | 'isStorageReplicated'> {
  /** Undefined until the first broker has started. */
  readonly record: ServerRecord | undefined;
  readonly startedAtMs: number;
  /** When the brokers last wrote the record, or when the last of their leases ends. */
  readonly lastUsedAtMs: number;
  /** The number of lease renewals of each session, by its ID. */
  readonly sessions: ReadonlyMap<string, number>;
  /** The partitions that may lack acknowledged records. */
  readonly doubts: readonly PartitionKey[];
}

/** The changes that follow from an observation, in the order in which they apply. */
export interface Verdict {
  readonly record: ServerRecord;
  /** If true, the existing doubts become final: only an operator can end them. */
  readonly finalizesDoubts: boolean;
  /** If true, all partitions are now in doubt. */
  readonly doubtsAll: boolean;
  /** The ends that the database lacks. The doubts about these partitions become final. */
  readonly lost: readonly LogEnd[];
  /** The partitions whose doubts end, unless they are final. */
  readonly confirmed: readonly PartitionKey[] | 'all';
  /** Present if the server lacks commits of this session. Its count of renewals is restored. */
  readonly renewal: { readonly session: string; readonly renewals: number } | undefined;
}

/** The log end offset of one partition at some moment. */
export interface LogEnd extends PartitionKey {
  /** The topic's name, if it is known. */
  readonly topic?: string | undefined;
  readonly leaderEpoch: number;
  readonly endOffset: number;
}

export interface PreparedAdvance {
  /**
   * The token for the next revision. This is the caller's token, unless an earlier advance had already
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
  /** @param isStorageReplicated the broker's config. Some providers are also recognized without it. */
  observe(isStorageReplicated: boolean): Promise<Observation>;
  /** Returns false, and does nothing, if the record, the server instance or the block differs from `seen`. */
  applyVerdict(seen: Observation, verdict: Verdict): Promise<boolean>;
  /** Resolves once the synchronous standby, if there is one, has confirmed a write. */
  awaitReplication(): Promise<void>;
  /**
   * Stores `token` as the token for the next revision, unless one is stored already. Does nothing and
   * returns undefined if the database is blocked, or if its revision or server instance differs from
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
   * Advances the database's revision to `revision`, if `token` is the token that `prepare` stored.
   * @param unownedSinceMs if set, the grace period restarts for all objects that were marked for deletion
   *   since that time
   */
  confirmRevision(revision: number, token: string, unownedSinceMs?: number): Promise<void>;
  /**
   * Blocks the database, and records `acknowledged`, the end offsets that the caller has acknowledged to
   * producers. If the database is already blocked, the earlier reason is kept. Does nothing if the server
   * instance or the last takeover differs from `seen`.
   */
  block(
    seen: Pick<OwnershipState, 'takeover' | 'server'>,
    reason: BlockReason,
    acknowledged: readonly LogEnd[],
  ): Promise<void>;
  /** Returns each partition's highest end offset that was recorded as lost, and is not yet accepted. */
  acknowledgedEnds(): Promise<readonly LogEnd[]>;
  /**
   * Returns the end offsets of all partitions that are not deleted.
   *
   * @param exact if false, the journal (the table that holds the newest commits) is not read. That is
   *   cheaper, but the result can be a few seconds out of date.
   */
  logEnds(exact: boolean): Promise<readonly LogEnd[]>;
  /**
   * Unblocks the database, ends all doubts, and records its server. Restarts the grace period of objects that
   * are marked for deletion.
   * @param claim the revision that was written to the bucket, if the cluster has one
   */
  finishTakeover(record: ServerRecord, claim?: Pick<OwnershipState, 'revision' | 'token'>): Promise<void>;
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
