// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, before, describe, it, type TestContext } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { SimulatedObjectStore } from '@moldau/runtime/simulated';
import { loadEarlierCluster } from '../../../test-support/storage/cluster/earlier-cluster.ts';
import { readAll, RecordingObserver, TEST_CONFIG } from '../../../test-support/storage/log-fixture.ts';
import { testDatabase } from '../../../test-support/test-database.ts';
import { silentLogger } from '../../instrumentation/logger.ts';
import { IdentityTables } from '../../metadata/postgres/cluster-identity.ts';
import { openConfigCipher } from '../../metadata/postgres/config-cipher.ts';
import { isEncryptedKey, KeyEncoder } from '../../metadata/postgres/key-encoder.ts';
import { openPostgresMetadataStore } from '../../metadata/postgres/postgres-metadata-store.ts';
import { SecretsKey } from '../../security/secrets-key.ts';
import { openClusterLogStore } from '../../storage/cluster/cluster-log-store.ts';
import { PostgresOwnership } from '../../storage/cluster/ownership/postgres-ownership.ts';
import { ServerGuard } from '../../storage/cluster/ownership/server-guard.ts';
import type { Database, Queries } from '../../storage/postgres/database.ts';
import { migrate, readSchemaVersion } from '../../storage/postgres/migrate.ts';
import { openPostgres } from '../../storage/postgres/postgres-database.ts';
import { SCHEMA_VERSION } from '../../storage/postgres/schema.ts';
import { ClusterBucket } from './cluster-bucket.ts';
import { prepareSchema, type SchemaOptions } from './cluster-schema.ts';

const SECRET = 'encoder secret';
const runtime = { clock: new NodeClock(), random: new NodeRandom(), logger: silentLogger() };
const postgres = await testDatabase('cluster_schema');
let database: Database;

/** One line for each part of the schema. Only the order of columns and the layout of the SQL are left out. */
const DEFINITIONS = `
  with relations as (select * from pg_class where relnamespace = current_schema()::regnamespace)
  select regexp_replace(replace(line, current_schema() || '.', ''), '(--[^\\n]*|\\s)+', ' ', 'g') as line from (
    select concat_ws(' ', relname, relkind, relreplident, pg_get_expr(relpartbound, oid), pg_get_partkeydef(oid),
      case relkind when 'v' then pg_get_viewdef(oid) when 'i' then pg_get_indexdef(oid) end,
      array(select unnest(reloptions) order by 1),
      array(select unnest(reloptions) from pg_class toast where toast.oid = r.reltoastrelid order by 1)) as line
    from relations r
    union all
    select concat_ws(' ', relname, attname, format_type(atttypid, atttypmod), attnotnull, attidentity, attstorage,
      (select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = attrelid and adnum = attnum))
    from relations r join pg_attribute on attrelid = r.oid where attnum > 0 and not attisdropped
    union all
    select concat_ws(' ', relname, conname, pg_get_constraintdef(c.oid))
    from relations r join pg_constraint c on conrelid = r.oid where contype <> 'n'
    union all
    select pg_get_triggerdef(t.oid) from relations r join pg_trigger t on tgrelid = r.oid where not tgisinternal
    union all
    select pg_get_functiondef(oid) from pg_proc where pronamespace = current_schema()::regnamespace
  ) lines order by 1`;

async function select(text: string, queries: Queries = database): Promise<unknown[]> {
  return (await queries.query({ name: '', text })).map((row) => Object.values(row)[0]);
}

/** Returns the definitions and rows that an earlier release reads. It ignores the copies of objects. */
async function readStored(): Promise<unknown[]> {
  const rows = await select(`
    select query_to_xml(format('select * from %I %s', tablename,
      case tablename when 'objects' then 'where state <> ''intent''' end), true, false, '')::text
    from pg_tables where schemaname = 'moldau' and tablename <> 'object_copies' order by tablename`);
  return [...rows, ...(await select(DEFINITIONS)).filter((line) => !String(line).includes('object_copies'))];
}

function prepare(objects: SimulatedObjectStore, options: Partial<SchemaOptions> = {}): Promise<void> {
  const openObjects = async () => objects.forProcess();
  return prepareSchema({ ...runtime, database, openObjects, encoderSecret: SECRET, ...options });
}

function createGuard(queries: Queries = database): ServerGuard {
  return new ServerGuard({
    ...runtime,
    tables: new PostgresOwnership(queries),
    databaseName: database.name,
    leaseMs: 6000,
    isStorageReplicated: false,
    onFatal: assert.ifError,
  });
}

/** Opens the migrated cluster's metadata and logs. */
async function openMigrated(t: TestContext, objects: SimulatedObjectStore) {
  const common = { ...runtime, database, onFatal: assert.ifError };
  const cipher = await openConfigCipher({ ...common, encoder: new KeyEncoder(SECRET, runtime.random) });
  const metadata = await openPostgresMetadataStore({ ...common, cipher });
  t.after(() => metadata.close());
  const logs = await openClusterLogStore({ ...common, objects });
  t.after(() => logs.close());
  const { image } = metadata;
  const openLog = (topic: string) => {
    const { id: topicId, partitions } = image.topics.get(topic)!;
    const config = { ...TEST_CONFIG, retentionMs: -1 };
    return logs.open(
      { topic, topicId, partition: 0 },
      config,
      new RecordingObserver(),
      partitions[0]!.leaderEpoch,
    );
  };
  const readOffsets = async (topic: string) => readAll({ run: (work) => work }, await openLog(topic));
  return { image, cipher, openLog, readOffsets };
}

describe('prepareSchema', { skip: postgres.missing }, () => {
  let fresh: unknown[];
  before(async () => {
    database = await openPostgres({ url: postgres.url, clock: runtime.clock });
    const other = await openPostgres({ url: postgres.url, clock: runtime.clock, schema: 'fresh' });
    await migrate(other);
    fresh = await select(DEFINITIONS, other);
    await other.close();
  });
  after(() => database.close().then(() => postgres.drop()));

  for (const version of [8, 14, 17]) {
    it(`converts version ${version} to the schema of a new cluster, once`, async () => {
      const objects = await loadEarlierCluster(postgres.url, version);
      await Promise.all([prepare(objects), prepare(objects)]);
      assert.ok(fresh.some((line) => String(line).startsWith('CREATE TRIGGER end_turn')));
      assert.deepEqual(await select(DEFINITIONS), fresh);
      assert.deepEqual(await select(`select version from migrations where needs > 17`), [SCHEMA_VERSION]);
      await prepare(objects, { openObjects: () => assert.fail('opened the bucket') });
    });

    it(`keeps the records and the bucket of version ${version}`, async (t) => {
      const objects = await loadEarlierCluster(postgres.url, version);
      assert.deepEqual(await select(`select bool_or(objects <> '{}') from journal`), [true]);
      const { put } = objects.requests;
      await prepare(objects);
      assert.equal(objects.requests.put - put, version === 8 ? 2 : 0);

      await createGuard().start();
      const bucket = new ClusterBucket({
        ...runtime,
        database,
        objects,
        url: '',
        intervalMs: 6000,
        readOnly: false,
      });
      t.after(() => bucket.close());
      await bucket.admit();
      await bucket.start({ acknowledged: () => [], topicName: () => undefined, onFatal: assert.ifError });
      assert.ok(bucket.isInUse);

      const { openLog, readOffsets } = await openMigrated(t, objects);
      assert.deepEqual(await readOffsets('large'), [0, 1, 2, 3]);
      assert.deepEqual(await readOffsets('untimed'), [0, 1]);
      const payments = await openLog('payments');
      assert.deepEqual([payments.startOffset, payments.endOffset], [1, 5]);
      const sizes = `select (partition_end(id)).total_bytes - removed_bytes
        = (select coalesce(sum(length), 0) from batches where partition_id = id) from partitions`;
      assert.ok((await select(sizes)).every(Boolean));
      assert.deepEqual(await select(`select min(abs(max_timestamp)) > 1e12 from batches`), [true]);
      assert.deepEqual(await select(`select start_offset from erasures`), [1]);
      const used = `select size from objects where id in (select object_id from batches)`;
      assert.deepEqual(await select(used), [1_400_074, 1_400_074]);
    });
  }

  for (const version of [14, 17]) {
    it(`keeps the users, ACLs and secrets of version ${version}`, async (t) => {
      const objects = await loadEarlierCluster(postgres.url, version);
      await prepare(objects);
      assert.ok(isEncryptedKey((await new IdentityTables(database).read()).secretsKey!));
      const { image, cipher } = await openMigrated(t, objects);
      assert.deepEqual([...image.brokerConfigs.get('0')!.values()], ['key-password']);
      assert.deepEqual(
        Array.from(image.scramCredentials.values(), ({ user }) => user),
        ['alice'],
      );
      assert.deepEqual(
        Array.from(image.acls.values(), ({ principal }) => principal),
        ['User:alice'],
      );
      const key = SecretsKey.ofCluster(cipher.derivedSecret, runtime.random);
      assert.match(
        (await key.decrypt('old', image.mirrors.get('old')!.encryptedSource))!,
        /127\.0\.0\.1:\d+/,
      );
    });
  }

  it('makes a drill of a standby, and raises the leader epochs of its partitions too', async (t) => {
    const objects = await loadEarlierCluster(postgres.url, 17);
    await select(`update changes set changes = replace(changes, '"standby":false', '"standby":true')`);
    await prepare(objects);
    const { image, readOffsets } = await openMigrated(t, objects);
    assert.equal(image.drill, 'copied');
    assert.ok(image.topics.get('copied')!.partitions[0]!.leaderEpoch > 10_000);
    assert.deepEqual(await readOffsets('copied'), [0]);
  });

  it('changes nothing if it is interrupted before any statement, and reuses its copies', async (t) => {
    const objects = await loadEarlierCluster(postgres.url, 8);
    const stored = await readStored();
    const { put } = objects.requests;
    const interruption = new Error('interrupted');
    let attempts = 0;
    for (let isDone = false; !isDone; attempts++) {
      assert.deepEqual(await readStored(), stored);
      let remaining = attempts;
      const interrupt = (queries: Queries): Queries => ({
        query: (statement, values) =>
          remaining-- <= 0 ? Promise.reject(interruption) : queries.query(statement, values),
      });
      const interrupted = {
        ...interrupt(database),
        name: database.name,
        transaction: (work) => database.transaction((queries) => work(interrupt(queries))),
      } as Database;
      isDone = await prepare(objects, { database: interrupted }).then(
        () => true,
        (error: unknown) => (assert.equal(error, interruption), false),
      );
    }
    assert.ok(attempts > 30);
    // Only an interruption between the upload of a copy and its last statement repeats the upload.
    assert.ok(objects.requests.put - put <= 6);
    assert.deepEqual(await (await openMigrated(t, objects)).readOffsets('large'), [0, 1, 2, 3]);
  });

  it('copies an object again if the earlier release has collected the first copy', async (t) => {
    const objects = await loadEarlierCluster(postgres.url, 8);
    await assert.rejects(prepare(objects, { beforeCommit: () => Promise.reject(new Error('no')) }), /no/);
    const copies = await select(
      `update objects set state = 'removed' from object_copies where id = copy_id returning id`,
    );
    await objects.remove(copies.map((id) => `log/${String(id)}`));
    await prepare(objects);
    assert.deepEqual(await (await openMigrated(t, objects)).readOffsets('large'), [0, 1, 2, 3]);
    assert.equal(
      (
        await select(
          'select from object_checks join objects o on o.id = object_id where o.id not in (select object_id from batches where object_id is not null)',
        )
      ).length,
      2,
    );
  });

  it('reads an object again if its bytes were corrupted in transit', async (t) => {
    const objects = await loadEarlierCluster(postgres.url, 8);
    const seen = new Set<string>();
    objects.tamper = (key, bytes) =>
      bytes.length < 1000 || seen.size === seen.add(key).size ? bytes : bytes.with(500, 0);
    await prepare(objects);
    objects.tamper = undefined;
    assert.deepEqual(await (await openMigrated(t, objects)).readOffsets('large'), [0, 1, 2, 3]);
  });

  it('reports a corrupt and a missing object, and never serves them', async (t) => {
    const objects = await loadEarlierCluster(postgres.url, 8);
    const [missing] = await select('select objects[1] from journal where cardinality(objects) > 0');
    await objects.remove([`log/${String(missing)}`]);
    objects.tamper = (_, bytes) => (bytes.length < 1000 ? bytes : bytes.with(500, 0));
    const logger = silentLogger();
    const warn = t.mock.method(logger, 'warn');
    await prepare(objects, { logger });
    objects.tamper = undefined;
    const damage = warn.mock.calls.map(({ arguments: [details] }) => details as { isMissing?: boolean });
    assert.deepEqual(new Set(damage.flatMap(({ isMissing }) => isMissing ?? [])), new Set([true, false]));
    await assert.rejects((await openMigrated(t, objects)).readOffsets('large'), { code: 'CORRUPT' });
  });

  it('changes nothing while an old process renews its lease, and revokes its session afterwards', async () => {
    const objects = await loadEarlierCluster(postgres.url, 14);
    const [id] = await select(`update sessions set lease_end = now() + interval '1 hour' returning id`);
    const definitions = await select(DEFINITIONS);
    let isRunning = true;
    const stopped = prepare(objects).finally(() => (isRunning = false));
    const rejected = assert.rejects(stopped, { code: 'PROCESSES_RUNNING', message: /on host-1.* Stop all/ });
    // oxlint-disable-next-line no-unmodified-loop-condition
    while (isRunning) await select('update sessions set renewals = renewals + 1');
    await rejected;
    assert.deepEqual(await select(DEFINITIONS), definitions);

    await select(`update sessions set lease_end = now() + interval '300 ms'`);
    await prepare(objects);
    assert.deepEqual(await select(`select id <> '${String(id)}' and lease_end < now() from sessions`), [
      true,
    ]);
  });

  it('does not make a restored dump the owner of the bucket', async () => {
    await prepare(await loadEarlierCluster(postgres.url, 17, true));
    await assert.rejects(createGuard().start(), { code: 'copy' });
  });

  it('migrates only a copy for a read-only broker', async () => {
    const beforeCommit = (queries: Queries) => createGuard(queries).startReadOnly();
    await assert.rejects(prepare(await loadEarlierCluster(postgres.url, 17), { beforeCommit }), {
      code: 'owner',
    });
    assert.equal(await readSchemaVersion(database), 17);
    await prepare(await loadEarlierCluster(postgres.url, 17, true), { beforeCommit });
    assert.deepEqual(await select('select blocked from ownership'), ['read-only']);
  });

  it('keeps a database blocked', async () => {
    const objects = await loadEarlierCluster(postgres.url, 17);
    await select(`update ownership set blocked = 'unproven'`);
    await prepare(objects);
    await assert.rejects(createGuard().start(), { code: 'lost' });
  });

  it('rejects another bucket, a lost key and an unreleased version, and changes nothing', async () => {
    const objects = await loadEarlierCluster(postgres.url, 14);
    const stored = await readStored();
    await assert.rejects(prepare(new SimulatedObjectStore()), /Use the same --bucket/);
    objects.tamper = (key, bytes) => (key.startsWith('keys/') ? bytes.toReversed() : bytes);
    await assert.rejects(prepare(objects), { code: 'KEY_LOST', message: /was replaced/ });
    await objects.remove(['keys/broker-configs']);
    await assert.rejects(prepare(objects), { code: 'KEY_LOST', message: /is missing/ });
    assert.deepEqual(await readStored(), stored);
    await select('update migrations set version = 15 where version = 14');
    await assert.rejects(prepare(objects), { code: 'UNRELEASED_SCHEMA' });
  });
});
