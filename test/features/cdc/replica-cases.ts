// A replica becomes equal to its table, although the log has lost the insert of a row that no longer exists.
import assert from 'node:assert/strict';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { cdcConnectors } from '@moldau/cdc';
import { startConnectors } from '@moldau/connect';
import { openSink, recordInto, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';
import { eventually } from '@moldau/runtime/test-support';
import { KillableService } from '../../harness/killable-service.ts';
import { type CaseTable, type Fixture, type Json, QUERY_WAIT, WITH_SCHEMAS } from './fixture.ts';
import { generatedMigrations } from './migrations/generated-migrations.ts';
import { searchWriteCases } from './migrations/search-write-cases.ts';
import { assertEqualsTable, captureChanges, type Variant, VARIANTS } from './readers/reader-contract.ts';
import { failOver, startPair, stopCopying } from './recovery-cases.ts';
import { openIndexes } from './migrations/table-copies.ts';

const TABLE = 'create table t (id int primary key, v int not null)';
const UPDATE_ROWS = 'update users set n = n + 1; update teams set n = n + 1';

const recreatePlan = (labels: string): string => `create type "Plan_new" as enum (${labels});
  alter table users alter plan type "Plan_new" using plan::text::"Plan_new";
  alter table teams alter plans type "Plan_new"[] using plans::text::"Plan_new"[];
  alter type "Plan" rename to "Plan_old"; alter type "Plan_new" rename to "Plan"; drop type "Plan_old"`;

/** By name, in order. Only `drizzle-kit push` runs its statements in separate transactions. */
const ENUM_MIGRATIONS: Readonly<Record<string, readonly string[]>> = {
  'an added label': [`alter type "Plan" add value 'EDU' before 'PRO'`],
  'a renamed label': [`alter type "Plan" rename value 'FREE' to 'BASIC'`],
  "Prisma's removal of a label": [recreatePlan("'BASIC', 'EDU', 'PRO'")],
  'the return of that label in another place': [`alter type "Plan" add value 'TRIAL'`],
  "Prisma's new order": [recreatePlan("'PRO', 'TRIAL', 'BASIC', 'EDU'")],
  "Drizzle's new order": [
    'alter table users alter plan set data type text; alter table teams alter plans set data type text[]',
    UPDATE_ROWS,
    `drop type "Plan"; create type "Plan" as enum ('EDU', 'PRO', 'BASIC')`,
    `alter table users alter plan set data type "Plan" using plan::"Plan";
      alter table teams alter plans set data type "Plan"[] using plans::"Plan"[]`,
  ],
  'two labels that swap their names': [
    `alter type "Plan" rename value 'PRO' to 'x'; alter type "Plan" rename value 'BASIC' to 'PRO';
      alter type "Plan" rename value 'x' to 'BASIC'`,
  ],
};

interface Recovery {
  /** The brokers lose what they receive afterwards. */
  interrupt(): Promise<unknown>;
  recover(): Promise<unknown>;
}

export const CASES: CaseTable = {
  async 'a partition that waits for a referenced row lets the other partitions deliver it'(f) {
    const parent = 'create table p (id int primary key);';
    await f.sql(
      `create role ${f.name} login; ${parent} create table c (id int primary key); insert into c values (1)`,
    );
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate(
      `grant all on schema public to ${f.name}; create schema _moldau authorization ${f.name};
        set role ${f.name}; ${parent} create table c (id int primary key references p)`,
      ['p', 'c'],
      { 'connection.url': f.postgres.url(`${f.name}_copy`, f.name), 'max.in.flight.requests': 1 },
    );
    await f.until(() => replica.status().records === 1);
    await f.sql('insert into p values (1)');
    await replica.waitUntilEqual();
    await f.until(() => replica.status().reason === undefined);
  },

  async 'a replica sets tables aside, continues with the others, and resumes them'(f) {
    const schema = `create table good (id int primary key, n int unique);
      create table denied (id int primary key); create table keyless (id int);
      create table deferred (id int primary key deferrable);
      alter table keyless replica identity full; alter table deferred replica identity full`;
    const failing = ['deferred', 'denied', 'keyless'];
    const copy = (text: string) => f.postgres.sql(text, `${f.name}_copy`);
    await f.sql(`create role ${f.name} login; ${schema}`);
    await f.start({ ...WITH_SCHEMAS, 'topic.creation.default.partitions': 2 });
    const replica = await f.replicate(
      `grant all on schema public to ${f.name}; create schema _moldau authorization ${f.name};
        set role ${f.name}; ${schema}; revoke insert on denied from ${f.name}`,
      ['good', ...failing],
      {
        'connection.url': f.postgres.url(`${f.name}_copy`, f.name),
        'schema.evolution': 'full',
        'max.in.flight.requests': 1,
        'errors.retry.delay.max.ms': 1000,
      },
    );
    await f.sql(failing.map((table) => `insert into ${table} values (1), (2), (3)`).join(';'));
    await f.until(() =>
      failing.every((table) =>
        replica.status().tables?.some(({ reason }) => reason?.includes(`The table ${table} is set aside`)),
      ),
    );
    await f.sql('insert into good values (1, 1)');
    await f.until(async () => (await copy('table good')).length === 1);

    await copy(`grant insert on denied to ${f.name}`);
    await f.sql(`delete from keyless where id = 2; alter table keyless add primary key (id);
      alter table deferred drop constraint deferred_pkey, add primary key (id);
      alter table good drop constraint good_n_key; insert into good values (2, 1)`);
    await replica.waitUntilEqual();
    await f.until(() => replica.status().state === 'running');
  },

  async 'a replica without schema evolution reports a dropped column, and stops at a renamed one'(f) {
    await f.sql(`${TABLE}; alter table t add gone int; insert into t values (1, 1, 1)`);
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate(`${TABLE}; alter table t add gone int, add own int`, ['t'], {
      'field.exclude.list': 'own',
    });
    await f.sql('alter table t drop gone');
    await f.until(() => replica.status().warning !== undefined);
    await replica.restart();
    await f.until(() => replica.status().warning !== undefined);
    const statement = 'ALTER TABLE "t" DROP "gone";';
    assert.equal(replica.status().warning!.split('run: ')[1], statement);
    await f.postgres.sql(statement, `${f.name}_copy`);
    await f.sql('update t set v = 2');
    await f.until(() => replica.status().warning === undefined);
    await f.sql('alter table t rename v to w; update t set w = 3');
    await f.until(() => /has no column "w"/.test(replica.status().reason ?? ''));
  },

  async 'a replica keeps its rows while an identity key and its foreign key become UUIDs'(f) {
    const schema = `create table p (id int generated always as identity primary key, n int);
      create table c (id serial primary key, p int not null references p on delete cascade)`;
    await f.sql(
      `${schema}; insert into p (n) select generate_series(1, 2500); insert into c (p) values (1), (2)`,
    );
    const config = { ...f.avro, 'topic.creation.default.partitions': 3 };
    await f.start(config);
    const replica = await f.replicate(schema, ['p', 'c'], { ...f.avro, 'schema.evolution': 'full' });
    await replica.waitUntilEqual();
    await f.stop();
    await f.sql(`alter table c drop constraint c_p_fkey, alter p type uuid using md5(p::text)::uuid;
      alter table p alter id drop identity; alter table p alter id type uuid using md5(id::text)::uuid`);
    await f.start({ ...config, 'migration.copy.rows.per.second': 1 });
    const count = async (rows: string): Promise<number> =>
      (await f.postgres.sql(`select count(${rows})::int as n from p`, `${f.name}_copy`))[0]!.n as number;
    await f.until(() => /appear together/.test(replica.status().warning ?? ''));
    assert.deepEqual([await count('*'), await count('distinct n')], [2500, 2500]);
    await f.start(config);
    await replica.waitUntilEqual();
    await replica.waitUntilSameBehavior();
  },

  async 'a replica follows the labels of an enum, their order and its name'(f) {
    await f.sql(`create type "Plan" as enum ('FREE', 'TRIAL', 'PRO');
      create table users (id int primary key, plan "Plan", n int default 0);
      create table teams (id int primary key, plans "Plan"[], n int default 0);
      insert into users values (1, 'PRO'), (2, 'FREE'); insert into teams values (1, '{PRO}'), (2, '{FREE}')`);
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate('select', ['users', 'teams'], { 'schema.evolution': 'full' });
    const compare = async (name: string): Promise<void> => {
      const query = `select enum_range(null::"Plan")::text[] as labels,
        array(select typname::text from pg_type where typtype = 'e') as enums,
        array(select row(u, t)::text from users u join teams t on plan = any(plans) order by plan) as rows`;
      const expected = await f.sql(query);
      await eventually(
        async () => assert.deepEqual(await f.postgres.sql(query, `${f.name}_copy`), expected, name),
        QUERY_WAIT,
      );
    };
    await compare('the first copy');
    for (const [name, transactions] of Object.entries(ENUM_MIGRATIONS)) {
      for (const text of transactions) await f.sql(text);
      await compare(name);
      await f.sql(UPDATE_ROWS);
      await compare(`a change after ${name}`);
    }
    assert.equal(replica.status().warning, undefined);
  },

  async 'a replica deletes a row whose insert a restore has lost'(f) {
    await checkReplica(f, await prepareRestore(f), () => f.replicate(TABLE, ['t']));
  },

  async 'a replica deletes a row whose insert a failover has lost'(f) {
    const pair = await startPair(f);
    const recovery = {
      interrupt: () => stopCopying(f, pair, `${f.name}.public.t`),
      recover: () => failOver(f, pair),
    };
    await checkReplica(f, recovery, () => f.replicate(TABLE, ['t']));
  },

  async 'a replica deletes a row that only a lost repair has added, and keeps the other rows of that repair'(
    f,
  ) {
    const recovery = await prepareRestore(f);
    await f.sql(`${TABLE}; insert into t select generate_series(1, 10), 0`);
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate(TABLE, ['t']);
    await replica.waitUntilEqual();
    await f.loseChanges('insert into t values (11, 0); update t set v = 1');
    await f.takeOver();
    await recovery.interrupt();
    await f.start(WITH_SCHEMAS);
    await replica.waitUntilEqual();
    await f.loseChanges('delete from t where id = 11');
    await recovery.recover();
    await f.until(() => /deleted 1 of the rows/.test(replica.status().warning ?? ''));
    // The delete commits with the source's next boundary.
    assert.equal((await f.postgres.sql('select from t', `${f.name}_copy`)).length, 11);
    await f.start(WITH_SCHEMAS);
    await replica.waitUntilEqual();
  },

  async 'a replica keeps and reports the rows whose deletes would cascade'(f) {
    const recovery = await prepareRestore(f);
    await f.sql(TABLE);
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate(`${TABLE}; create table c (id int references t on delete cascade)`, [
      't',
    ]);
    await recovery.interrupt();
    await f.sql('insert into t values (1, 0)');
    await replica.waitUntilEqual();
    await f.loseChanges('delete from t');
    await recovery.recover();
    await f.until(() => /deleted 0 .* but it may have kept others/.test(replica.status().warning ?? ''));
  },
};

export const SEARCH_CASES: CaseTable = {
  ...searchWriteCases(startSearch),
  ...Object.fromEntries(
    Object.entries(VARIANTS).map(([name, variant]) => [
      `an index meets the contract of the readers, with ${name}`,
      (f: Fixture) => checkIndexContract(f, variant),
    ]),
  ),

  async 'the indexes equal the tables after generated migrations, with JSON'(f) {
    const url = await startSearch();
    return await generatedMigrations(f, 'json', [(context) => openIndexes(context, url)]);
  },

  async 'the indexes equal the tables after generated migrations, with Avro'(f) {
    const url = await startSearch();
    return await generatedMigrations(f, 'avro', [(context) => openIndexes(context, url)]);
  },

  async 'a zombie task changes no later document, but another partition does'() {
    const url = await startSearch();
    const config = { 'connection.url': url, index: 'zombie', topics: 't', 'write.method': 'replica' };
    const sink = await openSink({ 'connector.class': 'search', ...config });
    const event = (offset: number, op: string, id: number, body?: string) =>
      sinkRecord(offset, { id }, { op, source: {}, after: { id, offset, body } });
    const write = async (partition: number, records: readonly ReturnType<typeof event>[]) => {
      const writer = await sink.openPartition({ topic: 't', partition }, new AbortController().signal);
      assert.deepEqual(
        await writeAndFlush(
          writer,
          records.map((record) => ({ ...record, partition })),
        ),
        [],
      );
      await fetch(`${url}/zombie/_refresh`);
      const { hits }: Json = await (await fetch(`${url}/zombie/_search?sort=id`)).json();
      return hits.hits.map(({ _source }: Json) => _source);
    };
    const unchanged = '__debezium_unavailable_value';
    const log = [
      event(0, 'c', 2, 'a'),
      event(1, 't', 0),
      event(2, 'd', 1),
      event(3, 'c', 1, 'b'),
      event(4, 'u', 1, unchanged),
      event(5, 'u', 1, unchanged),
    ];
    for (const records of [log, ...log.map((record) => [record])])
      assert.deepEqual(await write(0, records), [{ id: 1, offset: 5, body: 'b' }]);
    assert.deepEqual(await write(1, [event(0, 'u', 1, unchanged)]), [{ id: 1, offset: 0, body: 'b' }]);
  },

  async 'an index stays equal to its table without a converter'(f) {
    const url = await startSearch();
    await f.sql(`create table t (id int primary key, price float8, note text, day date, body text);
      alter table t alter body set storage external;
      insert into t values (1, 10, '2026-01-02', '2026-01-02', repeat('a', 9000)), (2, 1, null, null, null)`);
    await f.start();
    const sink = {
      'connector.class': 'search',
      'connection.url': url,
      topics: `${f.name}.public.t`,
      index: 'rows',
      'write.method': 'replica',
    };
    const running = f.cleanup.use(
      await startConnectors({
        plugins: cdcConnectors,
        kafka: f.kafka,
        connectors: { sink },
        logger: recordInto([]),
      }),
    );
    const assertEqual = async (): Promise<void> => {
      const expected = await f.sql('select to_json(t) as row from t order by id');
      await fetch(`${url}/rows/_refresh`);
      const { hits }: Json = await (await fetch(`${url}/rows/_search?sort=id`)).json();
      const rows = hits?.hits.map(({ _source }: Json) => ({ row: _source }));
      assert.deepEqual(rows, expected, `${rows?.length} documents: ${JSON.stringify(running.status)}`);
    };
    for (const step of [
      'select',
      "update t set price = 0.5, note = 'not a date'",
      'update t set id = 3 where id = 1; delete from t where id = 2',
      'insert into t values (4); truncate t; insert into t values (5)',
      'alter table t drop note; update t set price = 2',
    ]) {
      await f.sql(step);
      await eventually(assertEqual, QUERY_WAIT);
    }
  },

  async 'an index deletes a document whose insert a restore has lost'(f) {
    const url = await startSearch();
    await checkReplica(f, await prepareRestore(f), async () => {
      const connectors = Object.fromEntries(
        ['insert', 'upsert'].map((method) => [
          method,
          {
            'connector.class': 'search',
            'connection.url': url,
            topics: `${f.name}.public.t`,
            index: method,
            'write.method': method,
            'behavior.on.null.values': 'delete',
            ...WITH_SCHEMAS,
          },
        ]),
      );
      const running = f.cleanup.use(
        await startConnectors({ plugins: cdcConnectors, kafka: f.kafka, connectors, logger: recordInto([]) }),
      );
      const assertEqual = async (): Promise<void> => {
        const expected = await f.sql('select id, v from t order by id');
        for (const index of Object.keys(connectors)) {
          await fetch(`${url}/${index}/_refresh`);
          const { hits }: Json = await (
            await fetch(`${url}/${index}/_search?size=1000&sort=after.id`)
          ).json();
          const rows = hits?.hits.map(({ _source }: Json) => _source.after);
          assert.deepEqual(rows, expected, `${rows?.length} documents: ${JSON.stringify(running.status)}`);
        }
      };
      return { waitUntilEqual: () => eventually(assertEqual, QUERY_WAIT) };
    });
  },
};

let searchUrl: Promise<string> | undefined;

/** Returns the URL of one OpenSearch for all cases. It stops when the process exits. */
function startSearch(): Promise<string> {
  return (searchUrl ??= KillableService.start('opensearch').then(async ({ port }) => {
    const url = `http://127.0.0.1:${port}`;
    await createOffsetsIndex(url);
    return url;
  }));
}

/**
 * The cases share the sink's offsets index, which responds with 503 while one of them creates it. A worker
 * retries that, but a case that calls a writer directly would fail.
 */
async function createOffsetsIndex(url: string): Promise<void> {
  const config = { 'connection.url': url, topics: 'first', 'write.method': 'replica' };
  const sink = await openSink({ 'connector.class': 'search', ...config });
  await sink.openPartition({ topic: 'first', partition: 0 }, new AbortController().signal);
  assert.equal((await fetch(`${url}/moldau-offsets/_count`)).status, 200);
}

async function checkIndexContract(f: Fixture, variant: Variant): Promise<void> {
  const url = await startSearch();
  const { topic, converters } = await captureChanges(f, variant);
  const config = { 'connector.class': 'search', 'connection.url': url, 'write.method': 'replica' };
  const connectors = { [`${f.name}_index`]: { ...config, ...converters, topics: topic } };
  await using running = await startConnectors({ kafka: f.kafka, connectors, logger: recordInto([]) });
  const compared = assertEqualsTable(f, async () => {
    await (await fetch(`${url}/${topic}/_refresh`)).text();
    const { hits }: Json = await (await fetch(`${url}/${topic}/_search?size=100`)).json();
    return hits?.hits.map(({ _source }: Json) => _source) ?? [];
  });
  await Promise.race([compared, running.stopped]);
}

async function checkReplica(
  f: Fixture,
  recovery: Recovery,
  replicate: () => Promise<{ waitUntilEqual(): Promise<unknown> }>,
): Promise<void> {
  await f.sql(`${TABLE}; insert into t select generate_series(1, 10), 0`);
  await f.start(WITH_SCHEMAS);
  const replica = await replicate();
  await f.sql('insert into t values (11, 0)');
  await replica.waitUntilEqual();

  await recovery.interrupt();
  await f.sql('insert into t select generate_series(100, 500), 0; update t set id = 20 where id = 1');
  await f.sql('update t set v = 1');
  await replica.waitUntilEqual();
  await f.loseChanges('delete from t where id = 20 or id > 110');
  await recovery.recover();
  await f.start(WITH_SCHEMAS);
  await f.sql('update t set v = 2 where id = 2');
  await replica.waitUntilEqual();
}

async function prepareRestore(f: Fixture): Promise<Recovery> {
  const data = join(f.options.scratch(), 'data');
  const broker = await f.startBroker(data);
  await f.useBroker(broker);
  return {
    async interrupt() {
      await broker.kill();
      await cp(data, `${data}.copy`, { recursive: true });
      await broker.start();
    },
    async recover() {
      await broker.kill();
      await rm(data, { recursive: true });
      await cp(`${data}.copy`, data, { recursive: true });
      await broker.start();
      await f.takeOver();
    },
  };
}
