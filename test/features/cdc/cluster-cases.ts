// A Moldau cluster keeps its tables in the database that the source captures.
import assert from 'node:assert/strict';
import { migrate } from '@moldau/broker/cluster-storage';
import { openPostgres } from '@moldau/broker/postgres';
import { NodeClock } from '@moldau/runtime/node';
import { brief, type CaseTable, type Fixture } from './fixture.ts';

const TABLE = 'create table t (id int primary key)';
const ALL_TABLES = { 'publication.name': 'everything' };
const PUBLICATION = 'create publication everything for all tables';
/** The events of a cluster's transactions would appear in further topics. */
const ALL_EVENTS = { 'message.prefix.include.list': '.*', 'provide.transaction.metadata': true };

export const CASES: CaseTable = {
  async 'a source that writes to a cluster in its own database sends nothing of that cluster'(f) {
    await f.sql(`${TABLE}; insert into t values (1); ${PUBLICATION}`);
    // The suite's server runs without fsync.
    const configs = ['num.partitions=1', 'moldau.cluster.replicated.storage=true'];
    const flags = ['--cluster', f.postgres.url(f.name), ...configs.flatMap((config) => ['--set', config])];
    await f.useBroker(await f.startBroker(f.options.scratch(), flags));
    await f.start({ ...ALL_TABLES, ...ALL_EVENTS });
    await f.sql(`select pg_logical_emit_message(true, 'moldau', ''); insert into t values (2)`);
    assert.deepEqual((await f.events('t', 2)).map(brief), ['r1', 'c2']);
    // The slot must pass the cluster's WAL, which includes the source's own commits.
    const [{ lsn } = {}] = await f.sql('select pg_current_wal_lsn() as lsn');
    await f.until(async () => (await f.readSlot(`confirmed_flush_lsn >= '${lsn}'`)) === true);
    assert.deepEqual(await listTopics(f), [`${f.name}.public.t`, `${f.name}.transaction`]);
    // The two rows, and the start and the end of one transaction.
    assert.equal(f.status.records, 4);
  },

  async 'a cluster stays out of the publication, and a request for its tables fails'(f) {
    await f.sql(`${TABLE}; create schema moldau; create table moldau.own (id int primary key)`);
    await f.start({ 'publication.autocreate.mode': 'all_tables' });
    await f.sql('insert into moldau.own values (1)');
    await f.events('moldau.own', 1);
    await f.sql('alter schema moldau rename to renamed');
    await createClusterTables(f);
    await f.start({ 'table.include.list': '.*' });
    const published = await f.sql('select tablename from pg_publication_tables order by 1');
    assert.deepEqual(published, [{ tablename: 'own' }, { tablename: 't' }]);
    await f.stop();
    for (const request of [
      { 'table.include.list': 'public.t,moldau.batches' },
      { 'schema.include.list': 'moldau' },
      { 'signal.data.collection': 'moldau.sessions' },
    ])
      assert.match(
        (await f.verify(request)).join(),
        /^moldau\S* of "\S+" selects only tables of a Moldau cluster/,
      );
    assert.match((await f.verify({ 'column.exclude.list': '.*\\.secret' })).join(), /secret/);
  },

  async 'a publication FOR ALL TABLES sends nothing of a cluster that is not visible yet, or is gone'(f) {
    const server = await f.useOwnServer();
    await f.sql(`${TABLE}; ${PUBLICATION}`);
    await f.start(ALL_TABLES);
    await server.set('synchronous_standby_names', 'absent');
    const created = createClusterTables(f);
    await f.until(() => /waiting for a standby/.test(f.status.reason ?? '') || f.status.records > 0);
    await server.set('synchronous_standby_names', '');
    await created;
    await f.stopAndRelease();
    await f.sql(`insert into moldau.broker_ids values (1, 'a'); drop schema moldau cascade`);
    await f.start(ALL_TABLES);
    await f.sql('insert into t values (1)');
    await f.events('t', 1);
    assert.deepEqual(await listTopics(f), [`${f.name}.public.t`]);
  },
};

async function createClusterTables(f: Fixture): Promise<void> {
  const database = await openPostgres({ url: f.postgres.url(f.name), clock: new NodeClock() });
  f.cleanup.defer(() => database.close());
  await migrate(database);
}

async function listTopics(f: Fixture): Promise<string[]> {
  const topics = await f.kafka.cluster.allTopics();
  return topics
    .map(({ name }) => name)
    .filter((name) => name.startsWith(`${f.name}.`))
    .sort();
}
