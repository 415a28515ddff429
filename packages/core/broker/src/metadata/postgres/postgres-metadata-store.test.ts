// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { TcpProxy } from '@moldau/runtime/test-support';
import type { Database } from '../../storage/postgres/database.ts';
import { migrate } from '../../storage/postgres/migrate.ts';
import { openPostgres } from '../../storage/postgres/postgres-database.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { PartitionImage } from '../../metadata-image/image.ts';
import type { MetadataStore } from '../metadata-store.ts';
import { silentLogger } from '../../instrumentation/logger.ts';
import {
  createTopic,
  createTopicOnce,
  describeMetadataStore,
  topicCreated,
  topicNames,
} from '../../../test-support/metadata-store-contract.ts';
import { testDatabase } from '../../../test-support/test-database.ts';
import {
  openPostgresMetadataStore,
  type PostgresMetadataStore,
  type PostgresMetadataStoreOptions,
} from './postgres-metadata-store.ts';

const postgres = await testDatabase('metadata');
const clock = new NodeClock();
const opened: { close(): Promise<void> }[] = [];
after(async () => {
  for (const each of opened.reverse()) await each.close();
  await postgres.drop();
});

let schemas = 0;

/** Creates an empty, migrated schema. */
async function newDatabase(): Promise<{ schema: string; database: Database }> {
  const schema = `s${++schemas}`;
  const database = await openPostgres({ url: postgres.url, clock, schema });
  opened.push(database);
  await migrate(database);
  return { schema, database };
}

async function open(
  database: Database,
  options: Partial<PostgresMetadataStoreOptions> = {},
): Promise<PostgresMetadataStore> {
  const onFatal = (error: Error): void => assert.fail(error);
  const common = { clock, random: new NodeRandom(), logger: silentLogger(), onFatal };
  const store = await openPostgresMetadataStore({ database, ...common, ...options });
  opened.push(store);
  return store;
}

describeMetadataStore(
  'the metadata store on PostgreSQL',
  async () => {
    const { database } = await newDatabase();
    return (limits) => open(database, limits);
  },
  { skip: postgres.missing },
);

it('reads a history that is longer than one page', { skip: postgres.missing }, async () => {
  using _limits = overrideLimits(({ small }) => small[1]!);
  const { database } = await newDatabase();
  const first = await open(database);
  for (const name of 'abcde') await createTopic(first, name);
  assert.deepEqual((await open(database)).image, first.image);
});

/** Resolves when `store` has reached the version of `to`. */
function waitForCatchUp(store: PostgresMetadataStore, to: MetadataStore): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (store.image.version < to.image.version) return;
      unsubscribe();
      resolve();
    };
    const unsubscribe = store.subscribe(check);
    check();
  });
}

/** Wraps a database so that it receives no notifications. */
const withoutNotifications = (database: Database): Database => ({
  name: database.name,
  query: (statement, values) => database.query(statement, values),
  transaction: (work) => database.transaction(work),
  ordered: () => database.ordered(),
  listen: () => () => undefined,
  close: () => database.close(),
});

const propose = (store: MetadataStore, ...changes: MetadataChange[]): Promise<void> =>
  store.propose(() => ({ changes, response: undefined }));

describe('metadata shared by several processes', { skip: postgres.missing }, () => {
  it('forms one chain of changes that every process sees in order', async () => {
    const { schema, database } = await newDatabase();
    const stores = [await open(database)];
    for (let i = 0; i < 3; i++) {
      const other = await openPostgres({ url: postgres.url, clock, schema });
      opened.push(other);
      stores.push(await open(other));
    }
    const seen = stores.map((store) => {
      const versions = [store.image.version];
      store.subscribe((image, previous) => versions.push(previous.version, image.version));
      return versions;
    });
    const outcomes = await Promise.all(
      Array.from({ length: 15 }, (_, i) =>
        Promise.all(stores.map((store) => createTopicOnce(store, `t${i}`))),
      ),
    );
    for (const outcome of outcomes) {
      assert.deepEqual(outcome.toSorted(), ['created', 'exists', 'exists', 'exists']);
    }
    const [first] = stores as [PostgresMetadataStore];
    for (const store of stores) {
      await waitForCatchUp(store, first);
      assert.deepEqual(store.image, first.image);
    }
    for (const versions of seen) {
      for (let i = 1; i < versions.length; i += 2) assert.equal(versions[i], versions[i - 1]);
      assert.deepEqual(
        versions,
        versions.toSorted((a, b) => a - b),
      );
    }
  });

  it("raises a partition row's epoch with every leader change", async () => {
    const { database } = await newDatabase();
    const store = await open(database);
    const led = (leader: number, leaderEpoch: number): PartitionImage => ({
      leader,
      leaderEpoch,
      replicas: [leader],
      isr: [leader],
    });
    await createTopic(store, 'gone', 2);
    await propose(
      store,
      topicCreated('a', 2),
      { kind: 'partition-changed', topic: 'a', partition: 0, state: led(1, 1) },
      { kind: 'partitions-added', topic: 'a', partitions: [led(0, 0), led(0, 0)] },
      { kind: 'partition-changed', topic: 'gone', partition: 1, state: led(1, 4) },
      { kind: 'topic-deleted', name: 'gone', id: 'id-of-gone' },
    );
    await propose(
      store,
      { kind: 'partition-changed', topic: 'a', partition: 0, state: led(2, 2) },
      { kind: 'partition-changed', topic: 'a', partition: 3, state: led(0, 7) },
    );
    const rows = await database.query<{ row: string }>({
      name: '',
      text: `select concat_ws(' ', topic_id, partition, leader_epoch, deleted) as row from partitions order by 1`,
    });
    assert.deepEqual(
      rows.map(({ row }) => row),
      [
        'id-of-a 0 2 f',
        'id-of-a 1 0 f',
        'id-of-a 2 0 f',
        'id-of-a 3 7 f',
        'id-of-gone 0 1 t',
        'id-of-gone 1 1 t',
      ],
    );
  });

  it('lets a lagging process catch up from a snapshot and reports the changed topics', async () => {
    const { database } = await newDatabase();
    const lagging = await open(withoutNotifications(database));
    const writer = await open(database, { snapshotAfterBytes: 500 });
    await createTopic(writer, 'same');
    await createTopic(writer, 'deleted');
    lagging.observeHead(writer.position);
    await waitForCatchUp(lagging, writer);
    await propose(writer, { kind: 'topic-deleted', name: 'deleted', id: 'id-of-deleted' });
    for (let i = 0; i < 20; i++) await createTopic(writer, `t${i}`);
    const [remaining] = await database.query<{ count: number }>({
      name: '',
      text: 'select count(*) from changes',
    });
    assert.ok((remaining?.count ?? 0) < 15, `${remaining?.count} changes are left`);
    const notifiedTopics = new Set<string>();
    lagging.subscribe((_image, _previous, topics) => topics.forEach((name) => notifiedTopics.add(name)));
    lagging.observeHead(writer.position);
    await waitForCatchUp(lagging, writer);
    assert.deepEqual(lagging.image, writer.image);
    assert.deepEqual(notifiedTopics, new Set(['deleted', ...Array.from({ length: 20 }, (_, i) => `t${i}`)]));
  });
});

describe('metadata over a faulty connection', { skip: postgres.missing }, () => {
  let proxy: TcpProxy;
  const throughProxy = async (
    schema: string,
    options?: Partial<PostgresMetadataStoreOptions>,
  ): Promise<PostgresMetadataStore> => {
    proxy = await TcpProxy.start(postgres);
    opened.push(proxy);
    const url = postgres.url.replace(String(postgres.port), String(proxy.port));
    const database = await openPostgres({ url, clock, schema });
    opened.push(database);
    return open(database, options);
  };

  it('is changed exactly once even if the response is lost', async () => {
    const { schema, database } = await newDatabase();
    const store = await throughProxy(schema);
    const other = await open(database);
    for (let i = 0; i < 10; i++) {
      proxy.disconnectAfter = (bytes) => {
        const cut = bytes.includes(`"t${i}"`);
        if (cut) proxy.disconnectAfter = () => false;
        return cut;
      };
      // In every second round, another process appends before the outcome of the change is known.
      const outcome = createTopicOnce(store, `t${i}`);
      if (i % 2 === 1) await createTopic(other, `other${i}`);
      assert.equal(await outcome, 'created');
    }
    await waitForCatchUp(other, store);
    assert.deepEqual(other.image, store.image);
    assert.equal(store.image.topics.size, 15);
  });

  it('can be changed while another process is paused in the middle of a change', async () => {
    const { schema, database } = await newDatabase();
    const store = await open(database);
    const paused = await openPostgres({ url: postgres.url, clock, schema });
    opened.push(paused);
    const { promise: woken, resolve: wake } = Promise.withResolvers<void>();
    const { promise: stopped, resolve: stop } = Promise.withResolvers<void>();
    const change = paused.transaction(async (queries) => {
      await queries.query({ name: '', text: 'update metadata set version = 1000' });
      stop();
      await woken;
    });
    await stopped;
    assert.equal(await createTopicOnce(store, 'a'), 'created');
    wake();
    await assert.rejects(change, { name: 'DatabaseError' });
    assert.equal(await createTopicOnce(store, 'a'), 'exists');
  });

  it('stays readable, rejects changes after a timeout, and recovers automatically', async () => {
    const { schema, database } = await newDatabase();
    const store = await throughProxy(schema, { retryTimeoutMs: 300 });
    await createTopic(store, 'a');
    proxy.block();
    await assert.rejects(createTopic(store, 'b'), { name: 'MetadataError', code: 'UNAVAILABLE' });
    assert.deepEqual(topicNames(store), ['a']);
    const other = await open(database);
    await createTopic(other, 'c');
    proxy.open();
    await waitForCatchUp(store, other);
    assert.equal(await createTopicOnce(store, 'c'), 'exists');
  });

  it('is fatal if PostgreSQL has lost changes or holds an unknown change', async () => {
    const change = (text: string): { name: string; text: string } => ({ name: '', text });
    for (const [sql, message] of [
      ['update metadata set version = 1', /has lost committed data: version 3/],
      [
        `update metadata set change_id = 'x'; update changes set change_id = 'x' where version = 3`,
        /has lost/,
      ],
      [`update changes set previous_id = 'x' where version = 3; update metadata set version = 4`, /has lost/],
      [
        `insert into changes select 4, 'x', change_id, '[{"kind":"new"}]' from metadata;
         update metadata set version = 4, change_id = 'x'`,
        /unknown kind of metadata change: new/,
      ],
    ] as const) {
      const { database } = await newDatabase();
      const fatal: Error[] = [];
      const store = await open(database, { onFatal: (error) => fatal.push(error) });
      for (const name of ['a', 'b', 'c']) await createTopic(store, name);
      await database.query(change(sql));
      await assert.rejects(createTopic(store, 'd'), message);
      await assert.rejects(createTopic(store, 'e'), message);
      assert.equal(fatal.length, 1);
      assert.deepEqual(topicNames(store), ['a', 'b', 'c']);
    }
  });
});
