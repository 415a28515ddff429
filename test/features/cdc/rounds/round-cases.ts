// A reader of a replica sees only states that the source had, or the status says why not.
import assert from 'node:assert/strict';
import { type CaseTable, type Fixture, WITH_SCHEMAS } from '../fixture.ts';
import { checkLargeTransaction } from './large-transaction.ts';
import { Reports } from './reports.ts';
import { checkTransfers } from './transfer-faults.ts';

const SOURCE = { ...WITH_SCHEMAS, 'topic.creation.default.partitions': 3 };
const TABLES = 'create table a (id int primary key, n int); create table b (id int primary key, n int)';
const SUMS = `select concat_ws(' ', (select coalesce(sum(n), 0) from a), (select coalesce(sum(n), 0) from b))`;
const FAST_RETRIES = { 'errors.retry.delay.max.ms': 1000 };

export const CASES: CaseTable = {
  'reports on a replica are right through kills, repairs, a restore and a migration': checkTransfers,

  async 'a first copy appears at once, and so does a table that is added later'(f) {
    const rows = f.options.short ? 3000 : 50_000;
    const schema = `${TABLES}; create table c (id int primary key, n int)`;
    const fill = (table: string): string => `insert into ${table} select generate_series(1, ${rows}), 1`;
    await f.sql([schema, ...['a', 'b', 'c'].map(fill)].join(';'));
    await f.replicate(schema, ['a', 'b', 'c']);
    const states = await watch(f, `select (${SUMS}) || ' ' || coalesce(sum(n), 0) from c`);
    await f.start({ ...SOURCE, 'table.include.list': 'public.a,public.b' });
    await states.expect('0 0 0', `${rows} ${rows} 0`);
    await f.start({ ...SOURCE, 'table.include.list': 'public.a,public.b,public.c' });
    await states.expect(`${rows} ${rows} ${rows}`);
  },

  async 'a transaction that the source splits appears at once, also if the source restarts within it'(f) {
    const rows = f.options.short ? 30_000 : 350_000;
    await f.sql(`${TABLES}; insert into a values (1, 1)`);
    await f.start(SOURCE);
    const replica = await f.replicate(TABLES, ['a', 'b']);
    await f.until(async () => (await f.postgres.sql('table a', `${f.name}_copy`)).length === 1);
    const states = await watch(f, SUMS);
    const parts = [0, 1, 2].map((partition) => f.follow(`${f.name}.public.a`, partition));
    await f.sql(
      `update a set n = 2; insert into b select generate_series(1, ${rows}), 1; update a set n = 3`,
    );
    await f.until(() => parts.flat().length >= 2);
    await f.stop();
    await replica.restart();
    await states.reports.waitForMore(50);
    await f.start(SOURCE);
    await states.expect('1 0', `3 ${rows}`);
  },

  async 'swapped unique values and foreign keys commit with their transaction, without the privilege'(f) {
    const schema = `create table p (id int primary key, rank int not null unique);
      create table c (id int primary key, p int not null references p)`;
    const query = `select concat_ws(' ', (select string_agg(id || ':' || rank, ',' order by id) from p),
      (select string_agg(id || '>' || p, ',' order by id) from c))`;
    await f.sql(`create role ${f.name} login; ${schema}`);
    await f.start(SOURCE);
    const replica = await f.replicate(asOwner(f, schema), ['p', 'c'], ownerUrl(f));
    const states = await watch(f, query);
    await states.expect('');
    for (const transaction of [
      'insert into p select n, n from generate_series(1, 6) n; insert into c select id, id from p',
      'update p set rank = -rank; update p set rank = 7 + rank',
      'update p set rank = -rank; update p set rank = -rank % 6 + 1; update c set p = 7 - p',
      `insert into p select id + 6, -rank from p; update c set p = p + 6; delete from p where id <= 6;
        update p set rank = -rank`,
      'delete from c where p > 9; delete from p where id > 9',
    ]) {
      await f.sql(transaction);
      await states.expect(await readState(f, query));
    }
    assert.equal(replica.status().reason, undefined);
  },

  async 'a long report delays a migration, and no table gets ahead meanwhile'(f) {
    await f.sql(`${TABLES}; insert into a values (1, 1); insert into b values (1, 1)`);
    await f.start(SOURCE);
    const replica = await f.replicate(TABLES, ['a', 'b'], { 'schema.evolution': 'full', ...FAST_RETRIES });
    await replica.waitUntilEqual();
    const states = await watch(f, SUMS);
    const report = f.cleanup.use(await f.postgres.connect(`${f.name}_copy`));
    await report.query('begin isolation level repeatable read; table b');
    await f.sql('update a set n = 2; alter table b add note text; update b set n = 2');
    await states.reports.until(() => /lock/.test(replica.status().reason ?? ''));
    await f.sql('update a set n = 3');
    await states.reports.waitForMore(3);
    await states.expect('1 1');
    assert.deepEqual((await report.query('table b')).rows, [{ id: 1, n: 1 }]);
    await report.query('commit');
    await replica.waitUntilEqual();
    await states.reports.waitForMore(2);
    assert.match(states.take().join(), /^(2 2,)?3 2$/);
    await f.until(() => replica.status().reason === undefined);
  },

  async 'the status says since when a table is set aside, and the table returns at once'(f) {
    await f.sql(`create role ${f.name} login; ${TABLES}`);
    await f.start(SOURCE);
    const replica = await f.replicate(
      asOwner(f, `${TABLES}; revoke insert on b from ${f.name}`),
      ['a', 'b'],
      {
        ...ownerUrl(f),
        ...FAST_RETRIES,
      },
    );
    const states = await watch(f, SUMS);
    const insert = (first: number): Promise<unknown> =>
      f.sql(`insert into a values (${first}, 1); insert into b select ${first} + generate_series(0, 999), 1`);
    const beforeMs = Math.floor(Date.now() / 1000) * 1000;
    await insert(0);
    await states.expect('0 0', '1 0');
    const afterMs = Date.now();
    await insert(1000);
    await states.expect('2 0');
    const pattern = /The table b is set aside.* has differed from its source since (\S+Z)\./;
    const [, since] = await f.until(() => pattern.exec(replica.status().reason ?? '') ?? false);
    assert.ok(Date.parse(since!) >= beforeMs && Date.parse(since!) <= afterMs, `it says ${since}`);
    await f.postgres.sql(`grant insert on b to ${f.name}`, `${f.name}_copy`);
    await states.expect('2 2000');
    await f.until(() => replica.status().reason === undefined);
    assert.equal(replica.status().warning, undefined);
  },

  async "the status names the topics that have no boundaries, such as Debezium's"(f) {
    await f.sql(`${TABLES}; insert into a values (1, 1)`);
    await f.start({ ...WITH_SCHEMAS, 'table.include.list': 'public.a' });
    const { key, value } = (await f.events('a', 1))[0]!;
    const topic = `${f.name}.public.b`;
    await f.kafka.admin.topics.create({ topic, partitions: 1 });
    value.payload.source.table = 'b';
    await using producer = f.kafka.producer();
    await producer.send(topic, { key: JSON.stringify(key), value: JSON.stringify(value) });
    const replica = await f.replicate(TABLES, ['a', 'b']);
    await f.until(async () => (await readState(f, SUMS, `${f.name}_copy`)) === '1 1');
    assert.match(
      replica.status().warning!,
      new RegExp(`part of a transaction, because the records of ${topic} have no transaction boundaries`),
    );
  },
};

export const MORE_CASES: CaseTable = {
  "a transaction of 5 GB stays within the worker's default memory": (f) => checkLargeTransaction(f, 5e9),
};

interface States {
  readonly reports: Reports;
  /** Returns the states that have appeared since the last call, in order. */
  take(): string[];
  /** Waits for the last of these states, and fails if any other sequence has led to it. */
  expect(...states: readonly string[]): Promise<void>;
}

/** Follows a query of one text on the replica. Resolves after its first result. */
async function watch(f: Fixture, query: string): Promise<States> {
  const seen: string[] = [];
  let last: string | undefined;
  const reports = new Reports({
    server: f.postgres,
    database: `${f.name}_copy`,
    query: `select (${query}) as state`,
    pauseMs: 20,
    check({ state }) {
      if (state !== last) seen.push((last = state as string));
    },
  });
  await f.cleanup.use(reports).waitForMore(1);
  return {
    reports,
    take: () => seen.splice(0),
    async expect(...states) {
      await reports.until(
        () => last === states.at(-1) || seen.some((state) => !states.includes(state)),
        () => `the replica has had ${JSON.stringify(seen)}, and not ${JSON.stringify(states)}`,
      );
      assert.deepEqual(seen.splice(0), states);
    },
  };
}

async function readState(f: Fixture, query: string, database = f.name): Promise<string> {
  return (await f.postgres.sql(`select (${query}) as state`, database))[0]!['state'] as string;
}

/** Creates the replica's tables as the case's role, which may not turn off foreign keys. */
function asOwner({ name }: Fixture, schema: string): string {
  return `grant all on schema public to ${name}; create schema _moldau authorization ${name};
    set role ${name}; ${schema}`;
}

function ownerUrl(f: Fixture): Record<string, string> {
  return { 'connection.url': f.postgres.url(`${f.name}_copy`, f.name) };
}
