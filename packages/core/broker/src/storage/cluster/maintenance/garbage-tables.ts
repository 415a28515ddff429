// The database operations of garbage collection.
//
// The `objects` table tracks the state of each object. An 'intent' is the reservation of an object ID before
// its upload. 'doomed' means marked for deletion.
//
//   'intent' --never committed--> 'doomed' --deleted--> 'removed' --deleted again an hour later--> no row
//   'used'   --unreferenced-----> 'doomed'
//
// Triggers add an object to the queue `object_checks` when it is committed, and whenever it loses a row. A
// statement cannot tell whether it drops the last reference, because it does not see concurrent deletions.
//
// A long snapshot leaves millions of dead rows at the head of each queue. One statement per run passes them
// (`findQueueHeads`), and the others start where it ended.
//
// Invariants:
// - An object is marked for deletion only when no commit can reference it. Either its intent has expired, or
//   all rows that referenced it are deleted. References are created only by the commit that changes 'intent'
//   to 'used'.
// - A queue entry becomes visible together with its deletion. The check that takes an object's last entry
//   therefore sees all of the deletions.
// - A reader that found a row just before the row was deleted has a grace period to read the object.
// - Each statement handles a bounded number of rows, and finds them through an index.
// - A remembered position can delay work until the next run, but never loses it.
import { InternalLimit } from '@moldau/primitives';
import type { Database, Statement } from '../../postgres/database.ts';

/** Every method can reject with a DatabaseError. */
export interface GarbageTables {
  /**
   * Finds the first entry of each queue. Until the next call, `markForDeletion` and `listDeletable` may miss
   * an entry that is committed before that position.
   */
  findQueueHeads(): Promise<void>;
  /** Marks expired intents and unreferenced objects for deletion. Returns the number of objects marked. */
  markForDeletion(limits: GcLimits): Promise<number>;
  /**
   * Returns the IDs of objects that are due to be deleted from object storage.
   *
   * @param nowMs the caller's current time, in ms since the Unix epoch. An object's grace period must have
   *   ended according to both this time and the database's clock.
   */
  listDeletable(limits: GcLimits, nowMs: number): Promise<readonly string[]>;
  /**
   * Records that the objects were deleted from object storage. Each object is deleted twice (see
   * `GcLimits.redeleteMs`). After the second deletion, its entry in the `objects` table is dropped.
   */
  markRemoved(objects: readonly string[], limits: GcLimits): Promise<void>;
  /** Deletes up to `maxRows` rows of deleted topics. Returns false at the end, and then starts again. */
  purge(maxRows: number): Promise<boolean>;
  /**
   * Returns the log IDs of deleted partitions that have no rows left. An in-flight merge can still add a row
   * to such a partition.
   */
  listPurged(): Promise<readonly number[]>;
  /**
   * Drops deleted partitions from the `partitions` table, along with their snapshots and aborted
   * transactions. Pass only partitions that have stayed empty since the previous garbage collection.
   */
  dropPartitions(partitions: readonly number[]): Promise<void>;
}

export interface GcLimits {
  /** An object that is still uncommitted this long after its reservation is marked for deletion. */
  readonly intentMs: number;
  /** An object is deleted no sooner than this long after it was marked. */
  readonly graceMs: number;
  /**
   * The delay after which a deleted object is deleted a second time, in case a late upload has recreated it.
   */
  readonly redeleteMs: number;
}

/** The maximum number of objects that `listDeletable` returns. */
export const MAX_OBJECTS = new InternalLimit('cluster.deletable-objects', 4000);

/** The intents or queue entries that one statement handles. An object can have thousands of rows. */
const MARK_PAGE = new InternalLimit('cluster.marked-objects', 200);

/** A deletion writes the pages of its inline rows to the WAL. */
const PURGE_PAGE_BYTES = 32 * 1024 * 1024;

/** The result of a statement that marks objects. `last` is the ID of the last queue entry that it took. */
interface MarkedPage {
  readonly taken: number;
  readonly marked: number;
  readonly last?: number;
}

/** The queue entry after which checks start, and the earliest `since` of each state in Unix seconds. */
interface QueueHeads {
  readonly checked: number;
  readonly intent: number;
  readonly marked: number;
  readonly removed: number;
}

const firstSince = (state: string): string => `
      floor(extract(epoch from coalesce((select min(since) from objects where state = '${state}' and since is not null), now())))::bigint`;

const QUEUE_HEADS: Statement = {
  name: 'log_queue_heads',
  canBeSlow: true,
  text: `
    select coalesce((select min(id) from object_checks), (select last_value from object_checks_id_seq)) - 1 as checked,
      ${firstSince('intent')} as intent, ${firstSince('doomed')} as marked, ${firstSince('removed')} as removed`,
};

/** $1: `intentMs`. $2: `QueueHeads.intent`. $3: MARK_PAGE. */
const EXPIRE_INTENTS: Statement = {
  name: 'log_expire_intents',
  text: `
    with doomed as (
      update objects set state = 'doomed', since = now()
      where id = any (array(
        select id from objects
        where state = 'intent' and since >= to_timestamp($2::float8) and since < now() - $1::float8 * interval '1 millisecond'
        order by since limit $3::int
        for update skip locked))
      returning 1
    )
    select count(*) as taken, count(*) as marked from doomed`,
};

/**
 * Takes $2 queue entries after the ID $1, and marks their objects if they have no reference. An object stays
 * in the queue while the journal references it. If its rows cover only a part of it, it needs an erasure.
 */
const CHECK_OBJECTS: Statement = {
  name: 'log_check_objects',
  text: `
    with taken as (
      delete from object_checks where id = any (array(
        select id from object_checks
        where id > $1::bigint and object_id not in (select unnest(objects) from live_journal where objects <> '{}')
        order by id limit $2::int
        for update skip locked))
      returning id, object_id
    ), checked as materialized (
      select id, (select sum(length) from batches where object_id = queued.id) as covered
      from (select distinct object_id as id from taken) queued
    ), partly_covered as (
      insert into erasures (object_id)
      select id from checked where covered < (select size from objects where id = checked.id) order by id
      on conflict do nothing
    ), erased as (
      delete from erasures where object_id = any (array(select id from checked where covered is null))
    ), marked as (
      update objects set state = 'doomed', since = now()
      where id = any (array(
        select id from objects where id = any (array(select id from checked where covered is null)) and state = 'used'
        order by id for update))
      returning 1
    )
    select count(*) as taken, max(id) as last, (select count(*) from marked) as marked from taken`,
};

/**
 * $1: `graceMs`. $2: `redeleteMs`. $3: the caller's time, in ms since the Unix epoch. $4: MAX_OBJECTS.
 * $5: `QueueHeads.marked`. $6: `QueueHeads.removed`.
 */
const LIST_DELETABLE: Statement = {
  name: 'log_doomed',
  text: `
    with grace as (
      select least(now(), to_timestamp($3::float8 / 1000)) - $1::float8 * interval '1 millisecond' as start
    )
    (select id from objects
     where state = 'doomed' and since >= to_timestamp($5::float8)
       and since < (select least(start, (select min(marked_since) from grace_restarts where at >= start)) from grace)
     order by since limit $4::int)
    union all
    (select id from objects
     where state = 'removed' and since >= to_timestamp($6::float8) and since < now() - $2::float8 * interval '1 millisecond'
     order by since limit $4::int)
    limit $4::int`,
};

/**
 * $1: object IDs. $2: the minimum time since the first deletion, in ms. The minimum prevents a late or
 * repeated statement from being counted as the second deletion.
 */
const MARK_REMOVED: Statement = {
  name: 'log_removed',
  text: `
    with twice as (
      delete from objects where id = any ($1::uuid[]) and state = 'removed'
        and since < now() - $2::float8 * interval '1 millisecond'
    )
    update objects set state = 'removed', since = now() where id = any ($1::uuid[]) and state = 'doomed'`,
};

/** The key of the last row that a page has deleted. */
interface PageEnd {
  readonly logId: number;
  readonly offset: number;
}

/**
 * Deletes $3 rows of deleted partitions after the `PageEnd` ($1, $2), and returns the new one. $4: the log
 * IDs, or null for all. A page can pass any number of dead rows. It ends early after PURGE_PAGE_BYTES.
 * @param inlineBytes an expression for the bytes of records that a row stores
 */
const deletePage = (table: string, offset: string, inlineBytes = '0'): Statement => ({
  name: `log_purge_${table}`,
  canBeSlow: true,
  text: `
    with listed as materialized (
      select t.place, p.id, t.${offset}, t.size from (
        select id from partitions where deleted and id >= $1::int and ($4::int[] is null or id = any ($4::int[])) order by id
      ) p cross join lateral (
        select ctid as place, ${offset}, ${inlineBytes} as size from ${table}
        where partition_id = p.id and ${offset} > case when p.id = $1::int then $2::bigint else -1 end
        order by ${offset} limit $3::int
      ) t limit $3::int
    ), page as materialized (
      select * from (select *, sum(size) over (order by id, ${offset}) - size as before from listed) counted
      where before < ${PURGE_PAGE_BYTES}
    ), gone as (
      delete from ${table} where ctid = any (array(select place from page))
    )
    select id as "logId", ${offset} as "offset" from page order by 1 desc, 2 desc limit 1`,
});

const PURGE_BATCHES = deletePage(
  'batches',
  'base_offset',
  'case when object_id is null then length else 0 end',
);
const PURGE_INDEXES = [
  deletePage('aborted_transactions', 'last_offset'),
  deletePage('time_index', 'next_offset'),
];

const LIST_PURGED: Statement = {
  name: 'log_emptied',
  canBeSlow: true,
  text: `
    select id from partitions p
    where deleted and (select min(base_offset) from batches where partition_id = p.id) is null`,
};

/** The maximum number of rows that one statement of `dropPartitions` deletes from a table. */
const DROP_PAGE = new InternalLimit('cluster.dropped-rows', 5000);

/** $1: log IDs. */
const DROP_PARTITIONS: Statement = {
  name: 'log_forget',
  canBeSlow: true,
  text: `
    with gone as (
      delete from partitions where id = any ($1::int[]) and deleted returning id
    )
    delete from snapshots where partition_id in (select id from gone)`,
};

export class PostgresGarbageTables implements GarbageTables {
  readonly #database: Database;
  #heads: QueueHeads = { checked: 0, intent: 0, marked: 0, removed: 0 };
  #purgedTo: PageEnd | undefined;

  constructor(database: Database) {
    this.#database = database;
  }

  async findQueueHeads(): Promise<void> {
    const [heads] = await this.#database.query<QueueHeads>(QUEUE_HEADS);
    this.#heads = heads!;
  }

  async markForDeletion({ intentMs }: GcLimits): Promise<number> {
    const { intent, checked } = this.#heads;
    const expired = await this.#markPages(EXPIRE_INTENTS, () => [intentMs, intent]);
    return expired + (await this.#markPages(CHECK_OBJECTS, (previous) => [previous?.last ?? checked]));
  }

  async #markPages(statement: Statement, values: (previous?: MarkedPage) => number[]): Promise<number> {
    let marked = 0;
    let page: MarkedPage | undefined;
    do {
      [page] = await this.#database.query<MarkedPage>(statement, [...values(page), MARK_PAGE.value]);
      marked += page!.marked;
    } while (page!.taken === MARK_PAGE.value);
    return marked;
  }

  async listDeletable({ graceMs, redeleteMs }: GcLimits, nowMs: number): Promise<readonly string[]> {
    const rows = await this.#database.query<{ id: string }>(LIST_DELETABLE, [
      graceMs,
      redeleteMs,
      nowMs,
      MAX_OBJECTS.value,
      this.#heads.marked,
      this.#heads.removed,
    ]);
    return rows.map(({ id }) => id);
  }

  async markRemoved(objects: readonly string[], { redeleteMs }: GcLimits): Promise<void> {
    await this.#database.query(MARK_REMOVED, [objects, redeleteMs]);
  }

  async purge(maxRows: number): Promise<boolean> {
    this.#purgedTo = await this.#deletePage(PURGE_BATCHES, this.#purgedTo, maxRows, null);
    return this.#purgedTo !== undefined;
  }

  async listPurged(): Promise<readonly number[]> {
    return (await this.#database.query<{ id: number }>(LIST_PURGED)).map(({ id }) => id);
  }

  async dropPartitions(partitions: readonly number[]): Promise<void> {
    const limit = DROP_PAGE.value;
    for (let from = 0; from < partitions.length; from += limit) {
      const logIds = partitions.slice(from, from + limit);
      for (const statement of PURGE_INDEXES) {
        let end: PageEnd | undefined;
        do end = await this.#deletePage(statement, end, limit, logIds);
        while (end !== undefined);
      }
      await this.#database.query(DROP_PARTITIONS, [logIds]);
    }
  }

  async #deletePage(
    statement: Statement,
    after: PageEnd | undefined,
    maxRows: number,
    logIds: readonly number[] | null,
  ): Promise<PageEnd | undefined> {
    const values = [after?.logId ?? -1, after?.offset ?? -1, maxRows, logIds];
    return (await this.#database.query<PageEnd>(statement, values))[0];
  }
}
