// Fills a real PostgreSQL database with the rows of many objects, and runs the cluster engine's work on it.
// The objects themselves do not exist. Each has one full row, and another tenth is in its grace period.
import assert from 'node:assert/strict';
import { NodeClock } from '@moldau/runtime/node';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { type ClusterLogStore, openClusterLogStore } from '../../../src/storage/cluster/cluster-log-store.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG as CONFIG } from '../../../src/storage/cluster/config.ts';
import { PostgresGarbageTables } from '../../../src/storage/cluster/maintenance/garbage-tables.ts';
import { newObjectId } from '../../../src/storage/cluster/object-ids.ts';
import { createRecord } from '../../../src/storage/cluster/ownership/judge-server.ts';
import { PostgresOwnership } from '../../../src/storage/cluster/ownership/postgres-ownership.ts';
import { FencedSequencer } from '../../../src/storage/cluster/sequencer/fenced-sequencer.ts';
import {
  PostgresSequencer,
  TIME_INDEX_BYTES,
} from '../../../src/storage/cluster/sequencer/postgres-sequencer.ts';
import type { OpenedPartition } from '../../../src/storage/cluster/sequencer/sequencer.ts';
import type { PartitionLog } from '../../../src/storage/partition-log.ts';
import type { Database } from '../../../src/storage/postgres/database.ts';
import { migrate } from '../../../src/storage/postgres/migrate.ts';
import { openPostgres } from '../../../src/storage/postgres/postgres-database.ts';
import { range, RecordingObserver, TEST_CONFIG, TOPIC_ID } from '../log-fixture.ts';
import { partitionId } from './cluster-fixture.ts';
import { MeteredDatabase, type StatementCost } from './metered-database.ts';
import { commitGroup } from './tables-fixture.ts';

const DAY_MS = 86_400_000;
const ROW_BYTES = CONFIG.mergedMaxBytes;
/** The rows that one round of retention or of a topic's deletion removes. */
const DELETED_ROWS = 10;
/** Partition numbers, which are also log IDs. The log store leads COMPACTED and all later ones. */
const [WRITTEN, DELETED, COMPACTED, SEARCHED] = [0, 1, 2, 3];
/** A new leader lists the rows of a compacted partition once. They follow its keys, and not its history. */
const COMPACTED_ROWS = 100;

export class LongHistory implements AsyncDisposable {
  readonly database: MeteredDatabase;
  readonly #scheduler = SimulatedScheduler.fromSeed(1);
  readonly #sequencer: FencedSequencer;
  readonly #garbage: PostgresGarbageTables;
  readonly #partitions: number;
  /** The rows of each partition. Row n has the offset n and the timestamp `#firstMs + n`. */
  readonly #rows: number;
  readonly #firstMs = this.#scheduler.clock.now() - DAY_MS;
  readonly #warnings: unknown[] = [];
  #store: ClusterLogStore | undefined;
  #logs: PartitionLog[] = [];
  #written: OpenedPartition | undefined;
  #epoch = 0;

  /** Run them in this order, for any number of rounds up to a tenth of a partition's rows. */
  readonly operations: Record<string, () => Promise<unknown>> = {
    failover: () => this.#failOver(),
    'first five minutes of maintenance': () => this.#pass(CONFIG.retentionCheckIntervalMs),
    'five minutes of idle maintenance': () => this.#pass(CONFIG.retentionCheckIntervalMs),
    'inline commit': () => this.#commit(),
    'commit of an object': () => this.#commit(newObjectId(this.#scheduler.random)),
    materialization: () => this.#sequencer.materializer.materializeOwn(),
    'start of a replay': async () => {
      const limits = { maxRows: 16, maxBytes: ROW_BYTES };
      for (const logId of range(COMPACTED, this.#partitions))
        assert.equal((await this.#sequencer.rows(logId, this.#someRow(), limits)).length, 1);
    },
    'timestamp lookup': async () => {
      const row = this.#someRow();
      assert.equal(
        (await this.#sequencer.findByTimestamp(SEARCHED, 0, this.#firstMs + row))?.baseOffset,
        row,
      );
      assert.equal((await this.#sequencer.findMaxTimestamp(SEARCHED, 0))?.nextOffset, this.#rows);
    },
    'retention of ten objects': async () => {
      const log = this.#logs.at(-1)!;
      log.configure({
        ...TEST_CONFIG,
        retentionMs: -1,
        retentionBytes: log.sizeInBytes - DELETED_ROWS * ROW_BYTES,
      });
      assert.equal(await log.applyRetention(0), DELETED_ROWS);
      assert.equal(await this.#garbage.markForDeletion(CONFIG), DELETED_ROWS);
    },
    'purge of ten objects': async () => {
      await this.#sql(`update partitions set deleted = true where id = ${DELETED}`);
      await this.#garbage.purge(DELETED_ROWS);
      await this.#garbage.listPurged();
      await this.#sql(`update partitions set deleted = false where id = ${DELETED}`);
      assert.equal(await this.#garbage.markForDeletion(CONFIG), DELETED_ROWS);
    },
    'end of a takeover': async () => {
      const tables = new PostgresOwnership(this.database);
      await tables.finishTakeover(createRecord(await tables.observe(false)));
    },
  };

  private constructor(database: Database, objects: number, partitions: number) {
    this.database = new MeteredDatabase(database);
    this.#sequencer = new FencedSequencer(
      new PostgresSequencer(this.database),
      newObjectId(this.#scheduler.random),
    );
    this.#garbage = new PostgresGarbageTables(this.database);
    this.#partitions = partitions;
    this.#rows = Math.floor(objects / partitions);
  }

  /** @param url an empty database */
  static async load(url: string, objects: number, partitions: number): Promise<LongHistory> {
    const database = await openPostgres({ url, clock: new NodeClock() });
    await migrate(database);
    const history = new LongHistory(database, objects, partitions);
    await history.#fill();
    const requested = { topicId: TOPIC_ID, partition: WRITTEN, leaderEpoch: 0 };
    [history.#written] = await history.#sequencer.open([requested]);
    return history;
  }

  async measure(operation: string): Promise<StatementCost[]> {
    this.database.costs.length = 0;
    await this.operations[operation]!();
    assert.deepEqual(this.#warnings, []);
    return [...this.database.costs];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#store?.close();
    await this.database.close();
  }

  /** Builds the indexes last, which is many times faster. */
  async #fill(): Promise<void> {
    const [rows, partitions, firstMs] = [this.#rows, this.#partitions, this.#firstMs];
    const indexes = await this.#sql<{ drop: string; create: string }>(`
      select coalesce('alter table ' || conrelid::regclass || ' drop constraint ' || conname, 'drop index ' || indexrelid::regclass) as drop,
        coalesce('alter table ' || conrelid::regclass || ' add ' || pg_get_constraintdef(c.oid), pg_get_indexdef(indexrelid)) as create
      from pg_index left join pg_constraint c on conindid = indexrelid
      where indrelid = any ('{batches, objects, time_index}'::regclass[])`);
    const all = `(select generate_series(0, ${rows * partitions - 1}) as n) numbers`;
    const row = `n / ${partitions}`;
    for (const text of [
      ...indexes.map(({ drop }) => drop),
      `insert into partitions (id, topic_id, partition, leader_epoch) overriding system value
       select n, '${TOPIC_ID}', n, 0 from generate_series(0, ${partitions - 1}) n`,
      `update partition_ends set next_offset = ${rows}, total_bytes = ${rows * ROW_BYTES}, max_timestamp = ${firstMs + rows - 1}`,
      `update partitions set start_offset = ${Math.max(0, rows - COMPACTED_ROWS)} where id = ${COMPACTED}`,
      `insert into snapshots (partition_id, next_offset, epochs) select id, ${rows}, '0:0' from partitions`,
      `insert into batches (partition_id, base_offset, next_offset, max_timestamp, length, object_id, position, level)
       select n % ${partitions}, ${row}, ${row} + 1, ${firstMs} + ${row}, ${ROW_BYTES}, md5(n::text)::uuid, 0,
         case when n % ${partitions} = ${COMPACTED} then 2 else 1 end from ${all}`,
      `insert into objects (id, state) select object_id, 'used' from batches`,
      `insert into objects (id, state) select md5('-' || n)::uuid, 'doomed' from ${all} where n % 10 = 0`,
      `insert into time_index (partition_id, next_offset, max_timestamp)
       select partition_id, next_offset, max_timestamp from batches where next_offset % ${TIME_INDEX_BYTES.value / ROW_BYTES} = 0`,
      ...indexes.map(({ create }) => create),
      'analyze partitions, batches, objects, time_index',
    ])
      await this.#sql(text);
  }

  /** Runs a statement that is not measured, and has no timeout. */
  #sql<Row extends object>(text: string): Promise<readonly Row[]> {
    return this.database.transaction(async (queries) => {
      await queries.query({ name: '', text: 'set local statement_timeout = 0' });
      return queries.query<Row>({ name: '', text, limitMs: DAY_MS });
    });
  }

  async #failOver(): Promise<void> {
    await this.#store?.close();
    await this.#sql(`update partitions set leader_epoch = ${++this.#epoch} where id >= ${COMPACTED}`);
    const warn = (details: unknown): void => void this.#warnings.push(details);
    const store = await openClusterLogStore({
      database: this.database,
      objects: new SimulatedObjectStore(),
      clock: this.#scheduler.clock,
      random: this.#scheduler.random,
      deletion: { graceMs: () => DAY_MS, authorize: async (ids) => ids },
      logger: { warn, error: warn },
      onFatal: warn,
    });
    this.#store = store;
    const opening = range(COMPACTED, this.#partitions).map((partition) => {
      const compacts = partition === COMPACTED;
      // With a finite time, retention would also download the first batch.
      const config = { ...TEST_CONFIG, retentionMs: Infinity, compacts, deletes: !compacts };
      const observer = Object.assign(new RecordingObserver(), { restore: () => true });
      return store.open(partitionId(partition), config, observer, this.#epoch);
    });
    await this.#pass(1);
    this.#logs = await Promise.all(opening);
  }

  /** Advances the store's clock, which stands still while a statement runs. */
  async #pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 1000) {
      await this.#scheduler.runFor(1000);
      await this.database.idle();
    }
  }

  async #commit(object?: string): Promise<void> {
    const to = this.#written!;
    if (object !== undefined) await this.#sequencer.reserve([object]);
    const group = commitGroup({ to, from: to.nextOffset, texts: ['x'], ...(object && { object }) });
    assert.deepEqual(await this.#sequencer.commit(group), { lostObjects: [], rejected: [] });
    this.#written = { ...to, nextOffset: to.nextOffset + 1 };
  }

  /** Returns a row near the middle, which is a different one in each round. */
  #someRow(): number {
    return Math.floor(this.#rows * (0.5 + this.#epoch / 500));
  }
}
