// A migrated database for tests that control transactions on several connections.
import { randomUUID } from 'node:crypto';
import { after, before, type TestContext } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { FencedSequencer } from '../../../src/storage/cluster/sequencer/fenced-sequencer.ts';
import { PostgresSequencer } from '../../../src/storage/cluster/sequencer/postgres-sequencer.ts';
import type { Database, Queries, SqlValue } from '../../../src/storage/postgres/database.ts';
import { migrate } from '../../../src/storage/postgres/migrate.ts';
import { openPostgres } from '../../../src/storage/postgres/postgres-database.ts';
import type { TestDatabase } from '../../test-database.ts';

/** Create it inside `describe`. It drops the database after the suite. */
export class PostgresFixture {
  database!: Database;

  constructor(real: TestDatabase) {
    before(async () => {
      this.database = await openPostgres({ url: real.url, clock: new NodeClock(), statementMs: 600_000 });
      await migrate(this.database);
    });
    after(() => this.database.close().then(() => real.drop()));
  }

  /** Opens a connection that is closed after the test. */
  connect(t: TestContext): TestConnection {
    const queries = this.database.ordered();
    // A broker's connection would end an open transaction after a few seconds.
    const ready = queries.query({ name: '', text: 'set idle_in_transaction_session_timeout = 0' });
    t.after(() => ready.finally(() => queries.close()));
    return new TestConnection(queries);
  }
}

export class TestConnection {
  /** Runs all statements on this connection. */
  readonly database: Database;
  readonly tables: PostgresSequencer;

  constructor(queries: Queries) {
    const query: Queries['query'] = (statement, values) =>
      queries.query({ ...statement, limitMs: 600_000 }, values);
    this.database = { query, ordered: () => ({ query, close() {} }) } as Database;
    this.tables = new PostgresSequencer(this.database);
  }

  /** Returns the first column of the first row. */
  async sql<Value = number>(text: string, ...values: SqlValue[]): Promise<Value> {
    const [row] = await this.database.query({ name: '', text }, values);
    return Object.values(row ?? {})[0] as Value;
  }

  /** Creates a writer with partition 0 of a topic whose ID is that of the writer. */
  async addWriter(): Promise<string> {
    const writer = randomUUID();
    await this.sql('insert into partitions (topic_id, partition, leader_epoch) values ($1, 0, 0)', writer);
    await this.tables.assign(writer, [{ topicId: writer, partition: 0, leaderEpoch: 0 }]);
    return writer;
  }

  token(writer: string): Promise<number> {
    return this.sql('select fencing_token($1)', writer);
  }

  /** Commits an entry without rows, by default with the current token. Returns false if it is rejected. */
  async commit(writer: string, token?: number, bytes = new Uint8Array(100)): Promise<boolean> {
    const write = { rows: [], objects: [], objectSizes: [], bytes };
    return (await this.tables.commit(writer, token ?? (await this.token(writer)), write)).done;
  }

  /** Materializes the entries of all writers. */
  materialize(): Promise<void> {
    return new FencedSequencer(this.tables, randomUUID()).materializer.materializeAll();
  }
}
