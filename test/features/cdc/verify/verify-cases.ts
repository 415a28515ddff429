// `moldau cdc verify` and `moldau cdc types`.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { cdcConnectors } from '@moldau/cdc';
import { type RawConfig, startConnectors } from '@moldau/connect';
import type { TableVerdict } from '@moldau/cdc/verify';
import { CLI } from '../../../harness/serve-command.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { COLUMN_TYPES, PREREQUISITES, quote } from '../column-types.ts';
import { type CaseTable, type Fixture, WITH_SCHEMAS } from '../fixture.ts';

const NO_CONVERTERS = { 'key.converter': undefined, 'value.converter': undefined };
const UNWRAP = { 'transforms.u.type': 'ExtractNewRecordState', 'transforms.u.add.fields': 'op,source.ts_ms' };

export const CASES: CaseTable = {
  'finds and repairs exactly the damaged rows during writes, with JSON': (f) => checkRepair(f, {}),
  'finds no difference in any column type, with JSON': (f) => checkTypes(f, {}),
  'finds no difference in any column type, with Avro': (f) => checkTypes(f, f.avro),
  'finds no difference in any column type, with JSON and schemas': (f) => checkTypes(f, WITH_SCHEMAS),

  async 'finds and repairs the damaged rows of a transform that unwraps them'(f) {
    const config = { transforms: 'u', ...UNWRAP, 'transforms.u.delete.tombstone.handling.mode': 'rewrite' };
    await checkTransforms(f, config);
    const { status, stdout, stderr } = await verify(f, config, '--repair');
    assert.equal(status, 0, stdout + stderr);
    const masked = { transforms: 'm', 'transforms.m.type': 'MaskField$Value', 'transforms.m.fields': 'op' };
    assert.match((await verify(f, masked)).stderr, /MaskField\$Value changes its events/);
  },

  'finds the damaged rows after transforms that route them and extract their keys': (f) =>
    checkTransforms(
      f,
      {
        transforms: 'u,k,r',
        ...UNWRAP,
        'transforms.k.type': 'ExtractField$Key',
        'transforms.k.field': 'id',
        'transforms.r.type': 'RegexRouter',
        'transforms.r.regex': '(.*)\\.public\\.(.*)',
        'transforms.r.replacement': '$1-$2',
      },
      'text',
    ),

  'finds the damaged rows after a transform that merges two tables, with Avro': (f) =>
    checkTransforms(f, {
      ...f.avro,
      transforms: 'r',
      'transforms.r.type': 'ByLogicalTableRouter',
      'transforms.r.topic.regex': '(.*)\\.public\\..*',
      'transforms.r.topic.replacement': '$1.all',
    }),

  async 'fails instead of reporting differences if the source is stopped, or hides other columns'(f) {
    await f.sql('create table t (id int primary key, secret text)');
    const config = { 'column.exclude.list': 'public.t.secret' };
    await f.start(config);
    await f.stop();
    await f.sql('insert into t values (1)');
    assert.match((await verify(f, {})).stderr, /excludes or masks other columns/);
    const { status, stderr } = await verify(f, config, '--wait', '1s');
    assert.match(stderr, /waiting for the source/);
    assert.equal(status, 1);
  },

  async 'accepts a replica without quoted names, and without the tables that have never had a row'(f) {
    await f.sql(`create table "User" ("userId" int primary key); insert into "User" values (1);
      create table unused (id int primary key);
      create table truncated (id int); alter table truncated replica identity full`);
    await f.start();
    await f.events('User', 1);
    // A table without a key gets a truncate event, for which the sink creates no table.
    await f.sql('truncate truncated');
    await f.events('truncated', 1);
    const config = { ...NO_CONVERTERS, 'quote.identifiers': false, 'schema.evolution': 'basic' };
    await f.replicate('select', ['User', 'unused', 'truncated'], config);
    const copy = `${f.name}_copy`;
    const flags = ['--replica', f.postgres.url(copy), '--sink-group', `connect-${copy}`];
    const { status, stdout, stderr } = await verify(f, {}, ...flags);
    assert.equal(status, 0, stdout + stderr);
  },

  async "runs the guide's commands"(f) {
    const schema = 'create table orders (id int primary key)';
    await f.sql(`${schema}; insert into orders values (1)`);
    const running = await startConnectors({
      plugins: cdcConnectors,
      kafka: f.kafka,
      connectors: { [`cdc-${f.name}`]: f.config() },
    });
    f.cleanup.use(running);
    await f.events('orders', 1);
    await f.replicate(schema, ['orders'], NO_CONVERTERS);
    const guide = readFileSync(
      new URL('../../../../docs/guides/connect/replicas.md', import.meta.url),
      'utf8',
    )
      .replaceAll('postgres://localhost/shop', f.postgres.url(f.name))
      .replaceAll('postgres://localhost/copy', f.postgres.url(`${f.name}_copy`))
      .replaceAll('connect-copy', `connect-${f.name}_copy`)
      .replaceAll('cdc verify', `cdc verify -b ${f.broker.brokers.join()}`);
    for (const line of guide.match(/(?<=^moldau ).*/gm)!) {
      const { stdout, stderr } = await moldau(line.split(' '), {});
      assert.match(stdout, /orders\s+equal/, stderr);
    }
  },

  async 'prints the row type of an empty table before the source has started'(f) {
    await f.sql(`create table order_items (id int8 primary key, at date not null, photo bytea, secret text,
      pin int not null, twice int8 generated always as (id * 2) stored)`);
    const config = { 'column.exclude.list': '.*secret', 'column.mask.with.4.chars': '.*pin' };
    const print = async (converters: RawConfig): Promise<string> => {
      const { stdout, stderr } = await moldau(['cdc', 'types', f.postgres.url(f.name)], {
        ...config,
        ...converters,
      });
      return (stdout + stderr).replaceAll(/\s+/g, ' ');
    };
    const json = await print({});
    assert.match(
      json,
      /OrderItemsRow \{ id: number \| bigint; at: string; photo\?: string \| null; pin: string;/,
    );
    assert.match(
      await print(f.avro),
      /OrderItemsRow \{ id: bigint; at: number; photo: Uint8Array \| null; pin: string;/,
    );
    await f.start(config);
    assert.equal(await print({}), json);
  },
};

export const MORE_CASES: CaseTable = {
  'finds and repairs exactly the damaged rows during writes, with Avro': (f) => checkRepair(f, f.avro),
};

/** @param keyType that of the second table, which has no damage */
async function checkTransforms(f: Fixture, transforms: RawConfig, keyType = 'int'): Promise<void> {
  await f.sql(`create table a (id int primary key, v int default 7, day date);
    create table b (id ${keyType} primary key, v int default 7, day date);
    insert into a select n, null, now() from generate_series(1, 5) n; insert into b select id, 9 from a`);
  const config = { ...transforms, 'offset.mismatch.strategy': 'trust_slot' };
  await f.start(config);
  assert.equal((await verify(f, config)).status, 0);
  await f.loseChanges(
    'insert into a values (0); update a set v = 1 where id = 1; delete from a where id = 2',
  );
  await f.start(config);
  await f.sql('delete from a where id = 3; update a set v = 4 where id = 4');
  const { status, stdout, stderr } = await verify(f, config, '-o', 'json');
  assert.equal(status, 6, stdout + stderr);
  const verdicts = JSON.parse(stdout) as Exclude<TableVerdict, { state: 'failed' }>[];
  assert.deepEqual(
    verdicts.flatMap(({ table, differences }) =>
      differences.map(({ kind, key }) => `${table} ${kind} ${key}`),
    ),
    ['public.a missing {"id":0}', 'public.a stale {"id":1}', 'public.a extra {"id":2}'],
  );
}

async function checkRepair(f: Fixture, converters: RawConfig): Promise<void> {
  await f.sql(`create role ${f.name} login replication; alter database ${f.name} owner to ${f.name}; set role ${f.name};
    create table t (id int primary key, v numeric(9, 2), email text, large text, secret text);
    alter table t alter large set storage external;
    insert into t select n, 0, 'a@b', case n when 9 then repeat('x', 9000) end, 's' from generate_series(1, 300) n`);
  const url = new URL(f.postgres.url(f.name));
  url.username = f.name;
  const config = {
    ...converters,
    'connection.url': url.href,
    'column.exclude.list': 'public.t.secret',
    'column.mask.hash.v2.SHA-256.with.salt.x': 'public.t.email',
    'topic.creation.default.partitions': 3,
    'offset.mismatch.strategy': 'trust_slot',
  };
  await f.start(config);
  const copy = `${f.name}_copy`;
  const replica = await f.replicate(
    'create table t (id int8 primary key, v numeric(12, 4), email text, large text, own int default 1)',
    ['t'],
    { ...NO_CONVERTERS, ...converters },
  );
  await replica.waitUntilEqual(['large']);
  await f.loseChanges(
    'insert into t values (0); update t set v = 1 where id = 1; delete from t where id = 2',
  );
  await f.start(config);
  await f.sql('update t set v = 9 where id = 9');
  await f.postgres.sql(
    'delete from t where id = 3; update t set v = 0.0001 where id = 4; insert into t values (-5)',
    copy,
  );
  const flags = ['--replica', f.postgres.url(copy), '--sink-group', `connect-${copy}`];
  {
    await using _ = await startWrites(f);
    const { status, stdout, stderr } = await verify(f, config, ...flags, '-o', 'json');
    assert.equal(status, 6, stderr);
    const [verdict] = JSON.parse(stdout) as Exclude<TableVerdict, { state: 'failed' }>[];
    assert.deepEqual(
      verdict!.differences.map((each) => [each.copy, each.kind, each.key, ...each.columns].join(' ')),
      [
        'topic missing {"id":0}',
        'topic stale {"id":1} v',
        'topic extra {"id":2}',
        'replica missing {"id":0}',
        'replica stale {"id":1} v',
        'replica missing {"id":3}',
        'replica stale {"id":4} v',
        'replica extra {"id":-5}',
        'replica extra {"id":2}',
      ],
    );
    const repair = await verify(f, config, ...flags, '--repair');
    assert.equal(repair.status, 0, repair.stdout + repair.stderr);
    assert.match(repair.stdout, /public\.t\s+repaired/);
  }
  await replica.waitUntilEqual(['trim_scale(v)', 'large']);
}

/** Inserts, updates and deletes the rows from 100 on. */
async function startWrites(f: Fixture): Promise<AsyncDisposable> {
  const client = await f.connect();
  const stop = new AbortController();
  const writing = (async () => {
    for (let n = 0; !stop.signal.aborted; n++) {
      await client.query(`insert into t values (${301 + n}, 0); update t set v = v + 1 where id in (100, ${200 + n});
        delete from t where id = ${101 + n}`);
      await stimulusDelay(f.options.short ? 150 : 50);
    }
  })();
  return {
    [Symbol.asyncDispose]() {
      stop.abort();
      return writing;
    },
  };
}

async function checkTypes(f: Fixture, converters: RawConfig): Promise<void> {
  const schema = `${PREREQUISITES} create table log (n int, s text); alter table log replica identity full;
    create table t (id int, at timestamp, k bytea, ${COLUMN_TYPES.map(({ type }, index) => `c${index} ${type}`).join()},
      primary key (id, at, k))`;
  const rows = Array.from({ length: 10 }, (_, row) => {
    const texts = COLUMN_TYPES.map(({ values }) => (row < values.length ? quote(values[row]!) : 'null'));
    return `(${row}, now(), 'k', ${texts.join()})`;
  });
  await f.sql(schema);
  await f.start(converters);
  await f.sql(`insert into t values ${rows.join()}; insert into log values (9); truncate log;
    insert into log values (1), (1), (2), (3); update log set s = 'a' where n = 2; delete from log where n = 3`);
  await f.replicate(schema, ['t'], { ...NO_CONVERTERS, ...converters });
  const copy = `${f.name}_copy`;
  for (const flags of [
    ['-t', 'log'],
    ['-t', 't', '--replica', f.postgres.url(copy), '--sink-group', `connect-${copy}`],
  ]) {
    const { status, stdout, stderr } = await verify(f, converters, ...flags);
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /equal\s+(?:3|10)\s+0\s+0/);
  }
}

function verify(f: Fixture, config: RawConfig, ...flags: readonly string[]): ReturnType<typeof moldau> {
  return moldau(
    ['-b', f.broker.brokers.join(), 'cdc', 'verify', f.postgres.url(f.name), '--connector', f.name, ...flags],
    config,
  );
}

function moldau(
  args: readonly string[],
  config: RawConfig,
): Promise<{ readonly status: unknown; readonly stdout: string; readonly stderr: string }> {
  const pairs = Object.entries(config).flatMap(([name, value]) => ['-c', `${name}=${String(value)}`]);
  return new Promise((resolve) => {
    execFile(process.execPath, [CLI, ...args, ...pairs], (error, stdout, stderr) =>
      resolve({ status: error === null ? 0 : error.code, stdout, stderr }),
    );
  });
}
