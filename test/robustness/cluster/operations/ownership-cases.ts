// Cases for bucket ownership, adding a bucket, and backup and restore. The procedures suite runs the
// documented steps.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { TakeoverReport, VerifyReport } from '@moldau/storage-tools/recovery';
import { connect } from '@moldau/client';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { numberedValues, until, type Deployment, type OperationsCase } from './deployment.ts';

const run = promisify(execFile);

export const OWNERSHIP_CASES: readonly OperationsCase[] = [
  { name: 'add-bucket', run: addBucket },
  { name: 'deletion-grace', run: deletionGrace },
  { name: 'cluster-db-copy', run: clusterDbCopy },
  { name: 'standby-beside-primary', dedicatedPostgres: true, run: standbyBesidePrimary },
  { name: 'failover-synchronous', dedicatedPostgres: true, run: failoverSynchronous },
  { name: 'logical-reader', dedicatedPostgres: true, run: logicalReader },
  { name: 'read-only-original', run: readOnlyOriginal },
  { name: 'planned-move', run: plannedMove },
];

/** Large enough to be stored in objects. */
const ORDERS = numberedValues(0, 40, 100_000);
const FAST_GC = ['--set', 'moldau.cluster.gc.interval.ms=300'];
const BOTH_CHOICES = /--read-only.*moldau takeover/s;

/** A rolling restart adds a bucket, which is used only once every broker can read it. */
async function addBucket(deployment: Deployment): Promise<void> {
  const bucket = false;
  const [a, b] = await Promise.all([
    deployment.startBroker('a', { bucket }),
    deployment.startBroker('b', { bucket }),
  ]);
  await writeOrders(deployment, a);
  const countObjects = async () =>
    Number(await deployment.sql(`select count(*) from objects where state = 'used'`));
  await a.stop();
  const first = await deployment.startBroker('a');
  for (let index = 0; index < 2; index++) {
    await deployment.createTopic(first, `during-${index}`);
    await deployment.produce(first, `during-${index}`, ORDERS);
  }
  assert.equal(await countObjects(), 0);
  const copy = await restore(deployment, await dump(deployment), 'copy');
  await b.stop();
  const second = await deployment.startBroker('b');
  await until('both use the bucket', async () => /cluster\.bucket_added/.test(await deployment.log('a')));
  await deployment.produce(first, 'orders', ORDERS);
  assert((await countObjects()) > 0);
  await first.stop();
  assert.match(await deployment.failedStart('a', { bucket }), /stores records in a bucket.*--bucket/);
  assert.deepEqual(await deployment.consume(second, 'orders'), [...ORDERS, ...ORDERS]);
  assert.deepEqual((await verify(deployment, deployment.url, '--checksums')).unreadable, []);

  // A dump from before needs no bucket, and stays out of this one.
  assert.match(await deployment.failedStart('copy', { url: copy, bucket }), BOTH_CHOICES);
  assert.equal((await takeover(deployment, copy, '--accept-data-loss')).outcome, 'done');
  assert.match(await deployment.failedStart('copy', { url: copy }), /belongs to another cluster/);
  const restored = await deployment.startBroker('copy', { url: copy, bucket });
  assert.deepEqual(await deployment.consume(restored, 'orders'), ORDERS);
}

/** A logical copy refuses to start, cannot do harm in read-only mode, and fences the original on takeover. */
async function clusterDbCopy(deployment: Deployment): Promise<void> {
  // With the default lease, the copy is almost always taken and started between two revisions.
  const original = await deployment.startBroker('original');
  await writeOrders(deployment, original);
  const url = await restore(deployment, await dump(deployment), 'staging');
  const flags = [...FAST_GC, '--set', 'moldau.cluster.deletion.grace.ms=0'];
  assert.match(await deployment.failedStart('copy', { url, flags }), BOTH_CHOICES);
  assert.match(await deployment.failedStart('mistake', { flags: ['--read-only'] }), /is the cluster's own/);
  const empty = await deployment.createDatabase(`${deployment.database}_empty`);
  assert.match(await deployment.failedStart('empty', { url: empty }), /belongs to another cluster/);

  const drillFlags = [...flags, '--read-only', '--advertise', original.bootstrap];
  const drill = await deployment.startBroker('copy', { url, flags: drillFlags });
  {
    await using kafka = connect({ brokers: [drill.bootstrap] });
    const { brokers } = await kafka.admin.cluster.describe();
    assert.deepEqual(
      brokers.map(({ port }) => port),
      [drill.port],
      'the copy does not send clients to the original',
    );
    await assert.rejects(kafka.producer().send('orders', { value: 'x' }), { code: 'POLICY_VIOLATION' });
    await kafka.admin.topics.delete('orders', { purge: true });
  }
  await deployment.sql(`update objects set since = since - interval '30 days'`, url);
  await drill.stop();
  assert.deepEqual((await verify(deployment, deployment.url, '--checksums')).unreadable, []);
  assert.deepEqual(await deployment.consume(original, 'orders'), ORDERS);

  assert.equal((await takeover(deployment, url, '--accept-data-loss')).outcome, 'done');
  await until('the original is fenced', () => !original.running);
  assert.match(await deployment.failedStart('original-again'), /bucket has advanced without this database/);
}

/** A backup is complete for as long as the grace period protects the objects of deleted records. */
async function deletionGrace(deployment: Deployment): Promise<void> {
  const original = await deployment.startBroker('original', { flags: FAST_GC });
  await writeOrders(deployment, original);
  const url = await restore(deployment, await dump(deployment), 'restored');

  await deleteOrders(deployment, original, deployment.url);
  await ageObjects(deployment, deployment.url, '23 hours');
  await awaitGarbageCollection(deployment, deployment.url);
  const verified = await verify(deployment, url, '--checksums');
  assert.deepEqual(verified.unreadable, []);
  assert(verified.referencedObjects > 0);

  await ageObjects(deployment, deployment.url, '25 hours');
  await awaitGarbageCollection(deployment, deployment.url);
  const expired = await verify(deployment, url);
  assert(expired.unreadable.length > 0);
  for (const { topic, partition, problem } of expired.unreadable)
    assert.deepEqual([topic, partition, problem], ['orders', 0, 'missing']);
}

/** A physical copy that is up to date cannot take the bucket from a live original. */
async function standbyBesidePrimary(deployment: Deployment): Promise<void> {
  const { postgres } = deployment;
  await postgres.postgres('start-replica');
  await makeAsynchronous(deployment);
  const original = await deployment.startBroker('original', { flags: ['--lease', '10s'] });
  await writeOrders(deployment, original);
  await awaitRevision(deployment, deployment.url);
  await postgres.postgres('promote');
  const url = deployment.databaseUrl(deployment.database, [postgres.standbyPort]);
  assert.match(await deployment.failedStart('copy', { url }), BOTH_CHOICES);
  await awaitRevision(deployment, deployment.url);
  assert.deepEqual(await deployment.consume(original, 'orders'), ORDERS);
}

/** A failover to a synchronous standby needs no operator, whether or not a broker dies with the primary. */
async function failoverSynchronous(deployment: Deployment): Promise<void> {
  const { postgres, database } = deployment;
  await postgres.postgres('start-replica');
  const url = deployment.databaseUrl(database, [postgres.primaryPort, postgres.standbyPort]);
  const survivor = await deployment.startBroker('a', { url });
  const victim = await deployment.startBroker('b', { url });
  assert.doesNotMatch(await deployment.log('a'), /no_synchronous_standby/);
  await writeOrders(deployment, survivor);
  await victim.kill();
  await postgres.failOver(0);
  const standby = deployment.databaseUrl(database, [postgres.standbyPort]);
  await awaitRevision(deployment, standby);
  await awaitRevision(deployment, standby);
  assert.deepEqual(await deployment.consume(await deployment.startBroker('b', { url }), 'orders'), ORDERS);
  assert(survivor.running);
}

/** A replication client that is not a standby does not count as one, even for a role without privileges. */
async function logicalReader(deployment: Deployment): Promise<void> {
  const { postgres, database } = deployment;
  const configure = async (name: string, value: string): Promise<void> => {
    await deployment.sql(`alter system set ${name} = '${value}'`);
    await deployment.sql('select pg_reload_conf()');
  };
  await configure('wal_level', 'logical');
  await postgres.postgres('stop');
  await postgres.postgres('start');
  await postgres.postgres('start-replica');
  await deployment.sql(`create role moldau login; alter database ${database} owner to moldau`);
  const url = deployment.url.replace('postgres@', 'moldau@');
  await (await deployment.startBroker('a', { url })).stop();
  assert.doesNotMatch(await deployment.log('a'), /no_synchronous_standby/);
  const countsWith = async (names: string): Promise<boolean> => {
    await configure('synchronous_standby_names', names);
    await until(
      'the config is loaded',
      async () => (await deployment.sql('show synchronous_standby_names')) === names,
    );
    const { stdout } = await deployment.cli(
      'cluster',
      'status',
      '--cluster',
      url,
      '--no-probe',
      '-o',
      'json',
    );
    return (JSON.parse(stdout) as { synchronousStandby: boolean }).synchronousStandby;
  };
  assert.equal(await countsWith('*'), true);
  await deployment.sql(`select from pg_create_logical_replication_slot('cdc', 'test_decoding')`);
  assert.equal(await countsWith('*'), false, 'the reader of the slot can connect at any time');
  const args = ['-d', `${deployment.url}?application_name=Debezium`, '-S', 'cdc', '--start', '-f', '-'];
  const reader = spawn('pg_recvlogical', args, { stdio: 'ignore' });
  try {
    await until(
      'the reader streams',
      async () => (await deployment.sql('select active from pg_replication_slots')) === 't',
    );
    assert.equal(await countsWith('FIRST 1 (standby1)'), true);
    assert.equal(await countsWith('ANY 1 (standby1, "debezium")'), false);
    await deployment.startBroker('a', { url });
    assert.match(await deployment.log('a'), /no_synchronous_standby/);
  } finally {
    reader.kill('SIGKILL');
  }
}

/** A broker with --read-only changes no database but a copy. */
async function readOnlyOriginal(deployment: Deployment): Promise<void> {
  const original = await deployment.startBroker('a');
  await writeOrders(deployment, original);
  await original.stop();
  const flags = ['--read-only'];
  const url = await restore(deployment, await dump(deployment), 'copy');
  assert.match(await deployment.failedStart('mistake', { flags }), /is the cluster's own/);
  const empty = await deployment.createDatabase(`${deployment.database}_empty`);
  await deployment.failedStart('empty', { url: empty, flags });
  assert.equal(await deployment.sql(`select to_regnamespace('moldau')`, empty), '');
  assert.deepEqual(
    await deployment.consume(await deployment.startBroker('drill', { url, flags }), 'orders'),
    ORDERS,
  );
}

/** A cluster that was shut down moves to another database without loss, as a role without privileges. */
async function plannedMove(deployment: Deployment): Promise<void> {
  const original = await deployment.startBroker('a');
  await writeOrders(deployment, original);
  assert.equal((await takeover(deployment, deployment.url, '--yes')).outcome, 'already-owner');
  await original.stop();
  const name = `${deployment.database}_moved`;
  await deployment.sql(`create role ${name} login`);
  await deployment.sql(`create database ${name} owner ${name}`);
  const url = deployment.databaseUrl(name).replace('postgres@', `${name}@`);
  await run('pg_restore', ['--no-owner', '--exit-on-error', '--dbname', url, await dump(deployment)]);
  assert.match(await deployment.failedStart('a', { url }), /is a copy of the cluster's/);
  const unconfirmed = await deployment.cli('takeover', ...deployment.clusterFlags(url));
  assert.deepEqual([unconfirmed.status, unconfirmed.stderr.includes('Pass --yes')], [2, true]);
  const report = await takeover(deployment, url, '--yes');
  assert.deepEqual([report.outcome, report.lossless], ['done', true]);
  assert.deepEqual(await deployment.consume(await deployment.startBroker('a', { url }), 'orders'), ORDERS);
}

async function makeAsynchronous(deployment: Deployment): Promise<void> {
  await deployment.sql('alter system reset synchronous_standby_names');
  await deployment.sql('select pg_reload_conf()');
}

async function awaitRevision(deployment: Deployment, url: string): Promise<void> {
  const read = (): Promise<string> => deployment.sql('select revision from ownership', url);
  const before = await read();
  await until('the revision advances', async () => (await read()) !== before);
}

async function writeOrders(deployment: Deployment, broker: BrokerProcess): Promise<void> {
  await deployment.createTopic(broker, 'orders');
  await deployment.produce(broker, 'orders', ORDERS);
}

/** Deletes the topic, and waits until every unreferenced object is marked for deletion. */
async function deleteOrders(deployment: Deployment, broker: BrokerProcess, url: string): Promise<void> {
  await using kafka = connect({ brokers: [broker.bootstrap] });
  await kafka.admin.topics.delete('orders', { purge: true });
  await until('the objects are marked', async () => {
    const pending = `
      select exists (select from partitions where deleted) or exists (
        select from objects where state = 'used' and not exists (select from batches where object_id = id))`;
    return (await deployment.sql(pending, url)) === 'f';
  });
}

function ageObjects(deployment: Deployment, url: string, age: string): Promise<string> {
  return deployment.sql(`update objects set since = now() - interval '${age}' where state = 'doomed'`, url);
}

/** Waits until garbage collection has deleted a decoy whose grace period has ended. */
async function awaitGarbageCollection(deployment: Deployment, url: string): Promise<void> {
  const insert = `insert into objects values (gen_random_uuid(), 'doomed', now() - interval '25 hours')`;
  const id = await deployment.sql(`${insert} returning id`, url);
  const state = (): Promise<string> => deployment.sql(`select state from objects where id = '${id}'`, url);
  await until('garbage collection has run', async () => (await state()) === 'removed');
}

export async function dump(deployment: Deployment): Promise<string> {
  const file = join(deployment.directory, 'moldau.dump');
  await run('pg_dump', ['--format=custom', '--file', file, deployment.url]);
  return file;
}

/** Returns the URL of the new database. */
export async function restore(deployment: Deployment, file: string, suffix: string): Promise<string> {
  const url = await deployment.createDatabase(`${deployment.database}_${suffix}`);
  await run('pg_restore', ['--no-owner', '--exit-on-error', '--dbname', url, file]);
  return url;
}

async function verify(deployment: Deployment, url: string, ...flags: string[]): Promise<VerifyReport> {
  const report = await command<VerifyReport>(deployment, url, 'verify', flags);
  assert.equal(report.status, report.unreadable.length > 0 ? 1 : 0);
  return report;
}

async function takeover(deployment: Deployment, url: string, ...flags: string[]): Promise<TakeoverReport> {
  const report = await command<TakeoverReport>(deployment, url, 'takeover', flags);
  assert.equal(report.status === 0, report.outcome === 'done' || report.outcome === 'already-owner');
  return report;
}

async function command<Report>(
  deployment: Deployment,
  url: string,
  name: string,
  flags: readonly string[],
): Promise<Report & { readonly status: number }> {
  const args = [...deployment.clusterFlags(url), ...flags, '-o', 'json'];
  const { status, stdout, stderr } = await deployment.cli(
    ...(name === 'takeover' ? [] : ['cluster']),
    name,
    ...args,
  );
  assert.notEqual(stdout, '', stderr);
  return { ...(JSON.parse(stdout) as Report), status };
}
