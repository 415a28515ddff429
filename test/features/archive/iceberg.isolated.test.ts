// Tier: wide, because it needs Java, Maven and HDFS.
//
// Apache Iceberg's own library reads and changes the tables that the `archive` sink of a real broker writes.

import assert from 'node:assert/strict';
import { cpSync, globSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { maintainArchive, TopicArchive } from '@moldau/connect/test-support/internals';
import { eventually } from '@moldau/runtime/test-support';
import { AvroWriter } from '@moldau/schemas/avro/avro-binary';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { KillableService } from '../../harness/killable-service.ts';
import {
  type IcebergOracle,
  type OracleRow,
  startIcebergOracle,
  type UnsupportedChange,
} from './iceberg-oracle.ts';
import {
  type Click,
  CLICK_FIELDS,
  createClicks,
  DAY_MS,
  openArchive,
  PARTITIONS,
  type Shop,
  sortByPartition,
  START_MS,
  startShop,
  WAIT,
  waitForRows,
} from './shop.ts';

const HOUR_MS = 3_600_000;
const TOPIC = `{ partitions: ${PARTITIONS}, schema: ./click.schema.json, configs: { retention.ms: -1 } }`;
const WITH_SOURCE = { ...CLICK_FIELDS, source: { type: 'string' } };
/** What the error must say about each change. */
const UNSUPPORTED: Readonly<Record<UnsupportedChange, RegExp>> = {
  'delete-row': /\.avro has delete files/,
  'add-column': /the columns have changed/,
  repartition: /the partitioning has changed/,
  'roll-back': /rolled back to an earlier snapshot/,
};

test('HDFS has each click once through kills, a failover, a new field and a restore of the broker', async () => {
  await using stack = new AsyncDisposableStack();
  const hdfs = stack.adopt(await KillableService.start('hdfs', { hdfsMode: 'ha' }), (each) => each.stop());
  const oracle = stack.use(
    await startIcebergOracle([
      'dfs.nameservices=shop',
      'dfs.ha.namenodes.shop=a,b',
      `dfs.namenode.rpc-address.shop.a=127.0.0.1:${hdfs.port + 1}`,
      `dfs.namenode.rpc-address.shop.b=127.0.0.1:${hdfs.port + 3}`,
      'dfs.client.failover.proxy.provider.shop=org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider',
    ]),
  );
  const shop = await startShop(stack, (directory) => ['--backup', join(directory, 'backup')]);
  const { broker, directory } = shop;
  const url = `webhdfs://127.0.0.1:${hdfs.port},127.0.0.1:${hdfs.port + 2}/archive`;
  const project = `topics: { clicks: ${TOPIC} }\nconnectors:\n${describeSink('clicks', url)}`;
  await shop.apply(project);
  const accepted: Click[] = [];
  const send = async (fields: object = {}): Promise<void> => {
    const clicks = createClicks(accepted.length, 30, 60_000, fields);
    await shop.send('clicks', clicks);
    accepted.push(...clicks);
  };
  /** Sends clicks until the sink is committing them, and so makes the fault hit it in the middle of that. */
  const interrupt = async (fault: () => unknown): Promise<void> => {
    let isCommitting = false;
    await Promise.all([
      waitForRows(url, 'clicks', accepted.length + 1).finally(() => (isCommitting = true)),
      eventually(async () => (await send(), assert.ok(isCommitting)), WAIT),
    ]);
    await send();
    await fault();
  };
  const expectClicks = async (): Promise<void> => {
    await waitForRows(url, 'clicks', accepted.length);
    const { rows, files } = await oracle.read('hdfs://shop/archive/clicks');
    assert.deepEqual(toClicks(rows), sortByPartition(accepted));
    assert.ok(files.every((file) => file.startsWith('hdfs://shop/archive/clicks/data/')));
  };

  await interrupt(() => {
    const pids = readFileSync(join(directory, 'broker.log'), 'utf8').match(/(?<="workerPid":)\d+/g)!;
    process.kill(Number(pids.at(-1)), 'SIGKILL');
  });
  await interrupt(() => hdfs.failOver());
  await interrupt(() => broker.kill());
  await broker.start();
  await shop.apply(project, WITH_SOURCE);
  await send({ source: 'newsletter' });
  await expectClicks();

  // Only the archive keeps the clicks after this copy of the backup. Later ones get their offsets again.
  await broker.stop();
  cpSync(join(directory, 'backup'), join(directory, 'earlier'), { recursive: true });
  await broker.start();
  await send({ source: 'lost' });
  await waitForRows(url, 'clicks', accepted.length);
  await broker.kill();
  for (const name of ['data', 'backup']) rmSync(join(directory, name), { recursive: true });
  renameSync(join(directory, 'earlier'), join(directory, 'backup'));
  await shop.run('moldau restore ./backup --data data');
  await broker.start();
  await shop.run('moldau takeover --yes');
  assert.equal((await shop.readClicks('clicks')).length, accepted.length - 30);
  await send({ source: 'restored' });
  await send();
  await expectClicks();
  await expectReadersExact(shop, 'clicks', accepted);
});

describe('in a directory', () => {
  const stack = new AsyncDisposableStack();
  const topics = ['types', 'kept', 'compacted', 'moved', ...Object.keys(UNSUPPORTED)];
  const describeProject = (movedUrl: string): string =>
    [
      'topics:',
      ...topics.map(
        (topic) =>
          `  ${topic}: ${topic === 'types' ? '{ partitions: 1, configs: { retention.ms: -1 } }' : TOPIC}`,
      ),
      'connectors:',
      ...topics.map((topic) => describeSink(topic, topic === 'moved' ? movedUrl : 'archive')),
    ].join('\n');
  let shop: Shop;
  let oracle: IcebergOracle;
  let archive: string;

  before(async () => {
    oracle = stack.use(await startIcebergOracle());
    shop = await startShop(stack);
    archive = join(shop.directory, 'connect/archive');
    await shop.apply(describeProject('old'));
  });
  after(() => stack.disposeAsync());

  /** Adds one commit of 60 clicks over five days. */
  async function addClicks(topic: string, clicks: Click[], url = archive): Promise<void> {
    const added = createClicks(clicks.length, 60, 2 * HOUR_MS);
    await shop.send(topic, added);
    await waitForRows(url, topic, clicks.push(...added));
  }

  function maintain(topic: string, aheadMs: number, retentionMs = -1): Promise<void> {
    const { clock, ...opened } = openArchive(archive);
    const deps = {
      ...opened,
      clock: {
        now: () => clock.now() + aheadMs,
        monotonic: () => clock.monotonic(),
        setTimer: clock.setTimer.bind(clock),
        defer: clock.defer.bind(clock),
      },
    };
    const { signal } = new AbortController();
    const retention = { connector: topic, ms: retentionMs };
    return maintainArchive(new TopicArchive(deps, topic), { ...deps, retention, signal });
  }

  const listFiles = (topic: string, pattern = '**/*.*'): string[] =>
    globSync(pattern, { cwd: join(archive, topic) })
      .map((path) => basename(path))
      // The sink can be in the middle of a write.
      .filter((name) => !name.endsWith('.draft'))
      .sort();

  test('every type has its value, also after a widening, a merge and a rewrite', async () => {
    const registry = new RegistryClient({ url: `http://${shop.http}/schema-registry` });
    const location = join(archive, 'types');
    const expected: object[] = [];
    const originals: Buffer[] = [];
    for (const [type, count] of [
      ['int', -(2 ** 31) + 1],
      ['long', 2 ** 40],
    ] as const) {
      const { schema, encode, row } = describeTypes(type, count);
      const { id } = await registry.register('types-value', { schema });
      originals.push(encode(id));
      await shop.kafka.producer().send('types', { value: encode(id), timestamp: START_MS });
      await waitForRows(archive, 'types', expected.push(row));
    }
    const expectRows = async (): Promise<string[]> => {
      const { rows, files } = await oracle.read(location);
      assert.deepEqual(sortRows(rows).map(toFields), expected);
      return files;
    };
    await expectRows();
    await maintain('types', 0);
    assert.equal((await expectRows()).length, 1);
    await oracle.change(location, 'rewrite');
    await expectRows();
    await shop.run('moldau archive restore types');
    const restored = await shop.readTopic('restored.types');
    assert.deepEqual(
      restored.map(({ value }) => Buffer.from(value!)),
      originals,
    );
  });

  test('a scan skips files by time, also after merges, the retention and the sweep', async () => {
    const location = join(archive, 'kept');
    const clicks: Click[] = [];
    for (let commit = 0; commit < 3; commit++) await addClicks('kept', clicks);
    const since = (timeMs: number) => sortByPartition(clicks.filter(({ timestamp }) => timestamp >= timeMs));
    const countDays = (some: readonly Click[]): number =>
      new Set(some.map(({ timestamp }) => Math.floor(timestamp / DAY_MS))).size;
    await maintain('kept', 0);
    const merged = await oracle.read(location);
    assert.deepEqual(toClicks(merged.rows), sortByPartition(clicks));
    assert.equal(merged.files.length, countDays(clicks));

    // The day of this time has no later click, so only the bounds of its file can exclude it.
    const timeMs = START_MS + 11 * DAY_MS - HOUR_MS;
    const recent = await oracle.read(location, 'read-since', new Date(timeMs).toISOString());
    assert.deepEqual(toClicks(recent.rows), since(timeMs));
    assert.equal(recent.files.length, countDays(since(timeMs)));

    const firstMs = START_MS + 5 * DAY_MS;
    await maintain('kept', 0, Date.now() - firstMs - DAY_MS / 2);
    await maintain('kept', 2 * HOUR_MS);
    const { rows, files } = await oracle.read(location);
    assert.deepEqual(toClicks(rows), since(firstMs));
    assert.deepEqual(listFiles('kept', 'data/*/*'), files.map((file) => basename(file)).sort());
  });

  test('a rewrite, a tag and expired snapshots of the library keep the sink, SQL and a restore exact', async () => {
    const location = join(archive, 'compacted');
    const clicks: Click[] = [];
    await addClicks('compacted', clicks);
    const tagged = sortByPartition(clicks);
    await oracle.change(location, 'tag', 'audit');
    await addClicks('compacted', clicks);
    // A merge of the sink can remove the files first.
    await eventually(() => oracle.change(location, 'rewrite'), WAIT);
    await oracle.change(location, 'expire');
    await addClicks('compacted', clicks);
    await maintain('compacted', 0);
    await addClicks('compacted', clicks);
    await maintain('compacted', 2 * HOUR_MS);
    assert.deepEqual(toClicks((await oracle.read(location)).rows), sortByPartition(clicks));
    assert.deepEqual(toClicks((await oracle.read(location, 'read-tag', 'audit')).rows), tagged);
    await expectReadersExact(shop, 'compacted', clicks);
  });

  test('a moved table has the new URLs once the sink has committed', async () => {
    const [from, to] = ['old', 'new place'].map((name) => join(shop.directory, 'connect', name));
    const clicks: Click[] = [];
    await addClicks('moved', clicks, from);
    cpSync(from!, to!, { recursive: true });
    await shop.apply(describeProject('new place'));
    await addClicks('moved', clicks, to);
    rmSync(from!, { recursive: true });
    assert.deepEqual(toClicks((await oracle.read(join(to!, 'moved'))).rows), sortByPartition(clicks));
  });

  for (const [change, reason] of Object.entries(UNSUPPORTED))
    test(`${change} is an error that names it, and deletes nothing`, async () => {
      const clicks: Click[] = [];
      for (let commit = 0; commit < 2; commit++) await addClicks(change, clicks);
      await oracle.change(join(archive, change), change as UnsupportedChange);
      const files = listFiles(change);
      await shop.send(change, createClicks(clicks.length, 3, HOUR_MS));
      await eventually(async () => {
        const response = await fetch(`http://${shop.http}/connect/connectors/${change}/status`);
        assert.match(await response.text(), new RegExp(`FAILED.*${reason.source}`));
      }, WAIT);
      await assert.rejects(maintain(change, 2 * HOUR_MS, DAY_MS), reason);
      await Promise.all([
        assert.rejects(shop.run(`moldau sql 'select count(*) from archive("${change}")'`), reason),
        assert.rejects(shop.run(`moldau archive restore ${change}`), reason),
      ]);
      const remaining = new Set(listFiles(change));
      assert.deepEqual(
        files.filter((file) => !remaining.has(file)),
        [],
      );
      // The usual jobs of a data lake must not hide a rollback.
      for (const job of change === 'roll-back' ? (['expire', 'rewrite'] as const) : []) {
        await oracle.change(join(archive, change), job);
        await assert.rejects(maintain(change, 0), reason, job);
      }
    });
});

function describeSink(topic: string, url: string): string {
  return `  ${topic}: { connector.class: archive, topics: ${topic}, url: "${url}", commit.interval.ms: 50 }`;
}

/** Checks SQL and the restore, which both read through the worker. */
async function expectReadersExact(shop: Shop, topic: string, clicks: readonly Click[]): Promise<void> {
  const query = `select id, page, revenue, _partition as partition from archive(${topic}) order by id`;
  await Promise.all([
    shop.run(`moldau sql -o json '${query}' >rows.json`),
    shop.run(`moldau archive restore ${topic}`),
  ]);
  const lines = readFileSync(join(shop.directory, 'rows.json'), 'utf8').trim().split('\n');
  assert.deepEqual(
    lines.map((line) => JSON.parse(line) as unknown),
    clicks.map(({ partition, value: { id, page, revenue = null } }) => ({ id, page, revenue, partition })),
  );
  assert.deepEqual(await shop.readClicks(`restored.${topic}`), sortByPartition(clicks));
}

function toClicks(rows: readonly OracleRow[]): object[] {
  return sortRows(rows).map((row) => ({
    partition: row['_kafka_partition'],
    timestamp: Date.parse(row['_time'] as string),
    key: row['_key'],
    headers: JSON.parse((row['_headers'] ?? '[]') as string) as unknown,
    value: toFields(row),
  }));
}

function sortRows(rows: readonly OracleRow[]): OracleRow[] {
  const compare = (a: OracleRow, b: OracleRow, name: string): number =>
    Number(BigInt(a[name] as string) - BigInt(b[name] as string));
  return rows.toSorted((a, b) => compare(a, b, '_kafka_partition') || compare(a, b, '_version'));
}

function toFields(row: OracleRow): object {
  return Object.fromEntries(Object.entries(row).filter(([name]) => !name.startsWith('_')));
}

/** Returns an Avro schema with every kind of column, a value in Confluent's format, and its row. */
function describeTypes(countType: 'int' | 'long', count: number) {
  const long = (value: number | bigint): Uint8Array => {
    const output = new AvroWriter();
    output.long(value);
    return output.finish();
  };
  const hex = (digits: string): Buffer => Buffer.from(digits, 'hex');
  const text = (value: string): Buffer => Buffer.concat([long(Buffer.byteLength(value)), Buffer.from(value)]);
  const logical = (type: string, logicalType: string) => ({ type, logicalType });
  const point = { type: 'record', name: 'Point', fields: [{ name: 'x', type: countType }] };
  const fields: [name: string, type: unknown, avro: Uint8Array[], cell: unknown][] = [
    ['count', countType, [long(count)], count],
    ['large', 'long', [long(2n ** 62n + 1n)], String(2n ** 62n + 1n)],
    ['flag', 'boolean', [hex('01')], true],
    ['_deleted', 'boolean', [hex('01')], undefined],
    ['ratio', 'float', [hex('0000c03f')], 1.5],
    ['exact', 'double', [hex('9a9999999999b93f')], 0.1],
    ['name', 'string', [text('만년필')], '만년필'],
    ['raw', 'bytes', [long(2), hex('00ff')], '00ff'],
    ['price', { ...logical('bytes', 'decimal'), precision: 9, scale: 2 }, [long(2), hex('cfc7')], '-123.45'],
    ['day', logical('int', 'date'), [long(-1)], '1969-12-31'],
    ['at', logical('long', 'timestamp-micros'), [long(1_000_001)], '1970-01-01T00:00:01.000001Z'],
    ['local', logical('long', 'local-timestamp-millis'), [long(1500)], '1970-01-01T00:00:01.500'],
    ['point', point, [long(count)], { x: count }],
    ['path', { type: 'array', items: ['null', 'Point'] }, [2, 1, 7, 0, 0].map(long), [{ x: 7 }, null]],
    ['none', { type: 'array', items: 'string' }, [long(0)], []],
    [
      'tags',
      { type: 'map', values: { type: 'array', items: 'long' } },
      [long(2), text('a'), ...[2, 5, 6, 0].map(long), text('b'), long(0), long(0)],
      { a: [5, 6], b: [] },
    ],
  ];
  return {
    schema: JSON.stringify({
      type: 'record',
      name: 'Types',
      fields: fields.map(([name, type]) => ({ name, type })),
    }),
    encode: (id: number): Buffer =>
      Buffer.concat([hex(id.toString(16).padStart(10, '0')), ...fields.flatMap(([, , avro]) => avro)]),
    row: toFields(Object.fromEntries(fields.map(([name, , , cell]) => [name, cell]))),
  };
}
