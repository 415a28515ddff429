// Cases for promoted, recovered and hosted PostgreSQL servers. Most clusters have no bucket, so the database
// is the only evidence.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import type { TakeoverReport } from '@moldau/storage-tools/recovery';
import { installConfluentKafka } from '../../../compatibility/interop/clients/libraries.ts';
import type { BrokerProcess } from '../../../harness/broker-process.ts';
import { PostgresServer } from '../../../harness/postgres-server.ts';
import { configFlags } from '../../../harness/serve-command.ts';
import {
  type BrokerOptions,
  type Deployment,
  numberedValues,
  type OperationsCase,
  until,
} from './deployment.ts';

export const PROMOTION_CASES: readonly OperationsCase[] = [
  { name: 'failover-backwards', run: failoverBackwards },
  { name: 'failover-wrong-standby', run: failoverWrongStandby },
  { name: 'failover-behind-bucket', run: failoverBehindBucket },
  { name: 'failover-lost-topic', run: failoverLostTopic },
  { name: 'point-in-time-recovery', run: pointInTimeRecovery },
  { name: 'hosted-postgres', run: hostedPostgres },
];

const DURABLE = ['fsync = on'];
const THE_COMMAND = /moldau takeover --cluster URL --accept-data-loss/;

/** The broker survives the promotion of an asynchronous standby that has 100 of 600 acknowledged records. */
async function failoverBackwards(deployment: Deployment): Promise<void> {
  const python = installConfluentKafka();
  await using primary = await PostgresServer.start(undefined, DURABLE);
  await using standby = await primary.startStandby();
  const url = listServers(primary, standby);
  const { broker, get } = await startWithHttp(deployment, 'a', { url });
  await using kafka = connect({ brokers: [broker.bootstrap] });
  for (const topic of ['t', 'complete']) await deployment.createTopic(broker, topic);
  await kafka.admin.topics.create({ topic: 'unclean', configs: { 'unclean.leader.election.enable': true } });
  for (const topic of ['t', 'complete', 'unclean'])
    await deployment.produce(broker, topic, numberedValues(0, 100));
  assert.match(await get('health'), /no synchronous standby/);
  assert.match(await get('metrics'), /^moldau_postgres_synchronous_standby 0$/m);
  const oldEpoch = await deployment.sql('select max(leader_epoch) from partitions', primary.url());
  await disconnect(primary, standby);
  for (const topic of ['t', 'unclean']) await deployment.produce(broker, topic, numberedValues(100, 500));
  await primary.kill();
  await standby.sql('select pg_promote()');

  await until('the loss is reported', async () => /offline: t-0\./.test(await get('health')));
  assert.match(await get('health'), THE_COMMAND);
  for (const topic of ['complete', 'unclean']) {
    await deployment.produce(broker, topic, numberedValues(100, 1));
    assert.deepEqual(await deployment.consume(broker, topic), numberedValues(0, 101));
  }
  assert.match(await get('metrics'), /^kafka_controller_controllerstats_uncleanleaderelections_total 1$/m);
  assert.match(await deployment.log('a'), /partition\.unclean_election","topic":"unclean"/);
  const rejected = await deployment.cli('cluster', 'status', '--cluster', url);
  assert.deepEqual([rejected.status, THE_COMMAND.test(rejected.stdout)], [1, true]);
  const shown = await deployment.cli('takeover', '--cluster', url);
  assert.equal(shown.status, 2, shown.stderr);
  assert.match(shown.stdout, /^t +0 +100 +599 +500/m);

  // The producer retries for as long as the partition is offline.
  const retried = kafka.producer().send('t', { value: 'record-1000' });
  assert.equal((await takeover(deployment, url, '--accept-data-loss')).outcome, 'accepted');
  assert.equal((await retried).offset, 100);
  // librdkafka resumes at offset 600 of the old epoch. It must notice, also once the log has grown past 600.
  await deployment.produce(broker, 't', numberedValues(1001, 599));
  assert.deepEqual(await deployment.consume(broker, 't'), [
    ...numberedValues(0, 100),
    ...numberedValues(1000, 600),
  ]);
  const script = join(import.meta.dirname, 'resume_consumer.py');
  const resumed = await promisify(execFile)(await python, [script, broker.bootstrap, 't', '600', oldEpoch]);
  assert.match(resumed.stdout, /log truncation detected at offset 600 .* broker end offset is 100 /);
}

/** There is a synchronous standby, but a lagging replica is promoted, and a leader dies with the primary. */
async function failoverWrongStandby(deployment: Deployment): Promise<void> {
  await using primary = await PostgresServer.start(undefined, DURABLE);
  await using standby = await primary.startStandby();
  await using replica = await primary.startStandby();
  await standby.set('cluster_name', 'standby');
  await standby.restart();
  await primary.set('synchronous_standby_names', 'standby');
  const url = listServers(primary, replica);
  // The survivor must notice the end of the primary within half a lease, also on a busy machine.
  const options = { url, flags: ['--lease', '20s'] };
  const [{ broker: survivor, get }, { broker: victim }] = await Promise.all([
    startWithHttp(deployment, 'a', options),
    startWithHttp(deployment, 'b', options),
  ]);
  assert.doesNotMatch(await get('health'), /synchronous/);
  await using kafka = connect({ brokers: [survivor.bootstrap] });
  const { brokers } = await kafka.admin.cluster.describe();
  for (const [topic, { port }] of Object.entries({ kept: survivor, lost: victim }))
    await kafka.admin.topics.create({
      topic,
      assignments: [[brokers.find((each) => each.port === port)!.id]],
    });
  await deployment.produce(survivor, 'kept', numberedValues(0, 10));
  await caughtUp(primary, replica);
  // Unlike a disconnected replica, a stalled one is still listed.
  const [sender] = await primary.sql(`select pid from pg_stat_replication where sync_state = 'async'`);
  process.kill(sender!['pid'] as number, 'SIGSTOP');
  await deployment.produce(survivor, 'lost', numberedValues(0, 16));
  await Promise.all([victim.kill(), primary.kill()]);
  await replica.sql('select pg_promote()');

  await deployment.produce(survivor, 'kept', numberedValues(10, 10));
  assert.deepEqual(await deployment.consume(survivor, 'kept'), numberedValues(0, 20));
  await victim.start();
  const report = await takeover(deployment, url);
  assert.deepEqual([report.outcome, report.inDoubt], ['needs-acceptance', ['lost-0']]);
  await until('the partition is offline', async () =>
    /partition\.in_doubt/.test((await deployment.log('a')) + (await deployment.log('b'))),
  );
  assert.equal((await takeover(deployment, url, '--accept-data-loss')).outcome, 'accepted');
  await deployment.produce(survivor, 'lost', ['new']);
  assert.deepEqual(await deployment.consume(survivor, 'lost'), ['new']);
}

/** The promoted standby lacks revisions of the bucket. Only the partition that has lost records stops. */
async function failoverBehindBucket(deployment: Deployment): Promise<void> {
  await using primary = await PostgresServer.start(undefined, DURABLE);
  await using standby = await primary.startStandby();
  const url = listServers(primary, standby);
  const broker = await deployment.startBroker('a', { url, flags: ['--connect', 'off'] });
  const orders = numberedValues(0, 40, 100_000);
  for (const topic of ['lost', 'complete']) await deployment.createTopic(broker, topic);
  await deployment.produce(broker, 'complete', orders);
  await disconnect(primary, standby);
  await deployment.produce(broker, 'lost', numberedValues(0, 10));
  const readRevision = async (server: PostgresServer): Promise<number> =>
    Number((await server.sql('select revision from moldau.ownership'))[0]!['revision']);
  const head = (await readRevision(standby)) + 2;
  await until('the bucket is ahead', async () => (await readRevision(primary)) >= head);
  await primary.kill();
  await standby.sql('select pg_promote()');

  await until('the lag is known', async () => /ownership\.server_lags/.test(await deployment.log('a')));
  await deployment.produce(broker, 'complete', ['new']);
  await until('the standby owns the bucket', async () => (await readRevision(standby)) > head);
  assert.deepEqual(await deployment.consume(broker, 'complete'), [...orders, 'new']);
  const report = await takeover(deployment, url, '--accept-data-loss');
  assert.deepEqual([report.outcome, report.inDoubt], ['accepted', ['lost-0']]);
  await deployment.produce(broker, 'lost', ['new']);
  assert.deepEqual(await deployment.consume(broker, 'lost'), ['new']);
}

/** The promoted standby lacks a topic that the broker has seen. Its former primary then returns. */
async function failoverLostTopic(deployment: Deployment): Promise<void> {
  await using primary = await PostgresServer.start(undefined, DURABLE);
  await using standby = await primary.startStandby();
  const url = listServers(primary, standby);
  const { broker, get } = await startWithHttp(deployment, 'a', { url });
  await deployment.createTopic(broker, 'kept');
  await deployment.produce(broker, 'kept', ['first']);
  await primary.sql(`create role app login; alter role app set default_transaction_isolation = serializable`);
  await disconnect(primary, standby);
  const status = await deployment.cli('cluster', 'status', '--cluster', standby.url('postgres', 'app'));
  assert.match(status.stderr, /is a read-only standby/);
  await deployment.createTopic(broker, 'lost');
  const identity = join(deployment.directory, 'a', 'metadata', 'cluster.json');
  const version = Number(await deployment.sql('select version from metadata', primary.url()));
  await until('the data directory has the change', async () =>
    readFileSync(identity, 'utf8').includes(`"version":${version},`),
  );
  await primary.kill();
  await standby.sql('select pg_promote()');
  await until('the broker has exited', async () => !broker.running);
  assert.match(await deployment.log('a'), /failover has lost a change of the metadata/);

  await primary.restart();
  const started = broker.start();
  await until('the broker waits', async () =>
    /Several servers .* accept writes/.test(await deployment.log('a')),
  );
  await primary.kill();
  await started;
  await until('the partition is offline', async () => THE_COMMAND.test(await get('health')));
  assert.match(await deployment.log('a'), /postgres\.commits_lost/);
  assert.equal((await takeover(deployment, url, '--accept-data-loss')).outcome, 'accepted');
  assert.deepEqual(await deployment.consume(broker, 'kept'), ['first']);
}

/** A server that was recovered to a point in time passes neither for the original nor for its standby. */
async function pointInTimeRecovery(deployment: Deployment): Promise<void> {
  await using primary = await PostgresServer.start(undefined, DURABLE);
  await using recovered = await primary.startStandby();
  await recovered.set('recovery_target_name', 'before the mistake');
  await recovered.set('recovery_target_action', 'promote');
  await recovered.stop();
  // With this config, a running standby would be trusted.
  const flags = configFlags(['moldau.cluster.replicated.storage=true']);
  const original = await deployment.startBroker('a', { url: primary.url(), bucket: false, flags });
  const orders = numberedValues(0, 40, 100_000);
  await deployment.createTopic(original, 'orders');
  await deployment.produce(original, 'orders', orders);
  await primary.sql(`select pg_create_restore_point('before the mistake')`);
  await deployment.cli('topics', 'delete', 'orders', '--purge', '--yes', '-b', original.bootstrap);
  const [{ end } = {}] = await primary.sql('select max(lease_end)::text as end from moldau.sessions');
  await until('the leases of the backup have ended', async () => await holds(primary, `now() > '${end}'`));
  await recovered.restart();
  await until('the recovery has ended', () => holds(recovered, 'not pg_is_in_recovery()'));

  const options = { url: recovered.url(), bucket: false, flags } as const;
  assert.match(await deployment.failedStart('b', options), /recovered from a backup.*--read-only.*takeover/s);
  const shown = await deployment.cli('takeover', '--cluster', options.url);
  assert.equal(shown.status, 2);
  assert.match(shown.stdout, /after this copy was made at about 20\S+ are lost/);
  assert.equal((await takeover(deployment, options.url, '--accept-data-loss')).outcome, 'done');
  await original.stop();
  assert.deepEqual(await deployment.consume(await deployment.startBroker('a', options), 'orders'), orders);
}

/** Imitations of Neon, Aurora and RDS Multi-AZ, used by a role without privileges. */
async function hostedPostgres(deployment: Deployment): Promise<void> {
  await using server = await PostgresServer.start();
  await server.sql('create role app login');
  for (const name of ['neon', 'aurora', 'other']) await server.sql(`create database ${name} owner app`);
  const start = async (name: string, flags: readonly string[] = []): Promise<BrokerProcess> => {
    const { broker, get } = await startWithHttp(deployment, name, { url: server.url(name, 'app'), flags });
    await deployment.createTopic(broker, 't');
    await deployment.produce(broker, 't', ['first']);
    assert.equal(await get('health'), '{"status":"ok","problems":[]}');
    return broker;
  };
  const plain = { url: server.url('other', 'app'), bucket: false } as const;
  assert.match(
    await deployment.failedStart('other', plain),
    /fsync off.*moldau\.cluster\.replicated\.storage/,
  );
  await (await start('other', configFlags(['moldau.cluster.replicated.storage=true']))).kill();

  await server.sql(
    `alter database neon set neon.tenant_id = 'a'; alter database neon set neon.timeline_id = 'main'`,
  );
  await (await start('neon')).kill();
  await server.sql(`alter database neon set neon.timeline_id = 'branch'`);
  assert.match(
    await deployment.failedStart('branch', { ...plain, url: server.url('neon', 'app') }),
    /is a copy/,
  );

  await server.sql(
    `alter function pg_catalog.pg_current_wal_lsn() rename to hidden_lsn;
     create function pg_catalog.pg_current_wal_lsn() returns pg_lsn language plpgsql as $$ begin
       raise object_not_in_prerequisite_state using message = 'wal_level must be set to logical'; end $$;
     create function pg_catalog.aurora_version() returns text language sql as $$ select '18.1' $$`,
    'aurora',
  );
  const broker = await start('aurora');
  await broker.kill();
  await server.restart();
  await broker.start();
  assert.deepEqual(await deployment.consume(broker, 't'), ['first']);
}

async function startWithHttp(deployment: Deployment, name: string, options: BrokerOptions) {
  const http = `127.0.0.1:${await freePort()}`;
  const flags = ['--http', http, '--connect', 'off', ...(options.flags ?? [])];
  const broker = await deployment.startBroker(name, { ...options, bucket: false, flags });
  return { broker, get: async (path: string) => await (await fetch(`http://${http}/${path}`)).text() };
}

const listServers = (...servers: readonly PostgresServer[]): string =>
  `postgres://postgres@${servers.map(({ port }) => `127.0.0.1:${port}`).join(',')}/postgres`;

async function holds(server: PostgresServer, condition: string): Promise<boolean> {
  return (await server.sql(`select where ${condition}`)).length > 0;
}

async function caughtUp(primary: PostgresServer, standby: PostgresServer): Promise<void> {
  const [{ position } = {}] = await primary.sql('select pg_current_wal_lsn() as position');
  await until('the standby has caught up', () => holds(standby, `pg_last_wal_replay_lsn() >= '${position}'`));
}

async function disconnect(primary: PostgresServer, standby: PostgresServer): Promise<void> {
  await caughtUp(primary, standby);
  await standby.set('primary_conninfo', '');
  await until('replication has stopped', () =>
    holds(standby, 'not exists (select from pg_stat_wal_receiver)'),
  );
}

async function takeover(deployment: Deployment, url: string, ...flags: string[]): Promise<TakeoverReport> {
  const { stdout, stderr } = await deployment.cli('takeover', '--cluster', url, ...flags, '-o', 'json');
  assert.notEqual(stdout, '', stderr);
  return JSON.parse(stdout) as TakeoverReport;
}
