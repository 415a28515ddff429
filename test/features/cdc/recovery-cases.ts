// The source keeps the WAL that the backup lacks, so it resumes exactly after a restore. After the failover
// of a mirror, it repairs or reports what differs.
import assert from 'node:assert/strict';
import { cp, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { cdcConnectors } from '@moldau/cdc';
import { connect, sendToOutbox } from '@moldau/client';
import { releaseSources, startConnectors } from '@moldau/connect';
import { recordInto } from '@moldau/connect/test-support';
import { startBroker } from '@moldau/testing';
import { Client } from 'pg';
import type { BrokerProcess } from '../../harness/broker-process.ts';
import { readArchive } from '../../harness/archives/read-archive.ts';
import { runCommand } from '../../harness/run-command.ts';
import { CLI } from '../../harness/serve-command.ts';
import { type CaseTable, type Fixture, toEvent, WITH_SCHEMAS } from './fixture.ts';
import { waitUntilTopicIsEqual } from './repair-cases.ts';

const TABLE = 'create table t (id int primary key, v int not null)';

export const CASES: CaseTable = {
  async 'a running source resumes exactly after a restore from a backup that was behind'(f) {
    await checkRestore(f, async (start) => moldau('takeover', '--yes', '-b', (await start()).bootstrap));
  },

  async 'an archive names the offsets of the changes that the source repeats after a restore'(f) {
    const directory = f.options.scratch();
    const backup = join(directory, 'backup');
    const archive = join(directory, 'archive');
    const topic = `${f.name}.public.t`;
    const broker = await f.startBroker(join(directory, 'a'), ['--backup', backup]);
    await f.useBroker(broker);
    await f.kafka.admin.topics.create({ topic, partitions: 1 });
    await f.sql(TABLE);
    await f.start();
    const config = { 'connector.class': 'archive', topics: topic, url: archive, 'commit.interval.ms': '1' };
    await using sink = await startConnectors({ kafka: f.kafka, connectors: { archive: config } });
    const waitForRows = (count: number) =>
      f.until(async () => (await readArchive(archive, topic)).length >= count);
    await insertAndConfirm(f, 1);
    await breakBackup(backup);
    await f.sql('insert into t values (2, 0), (3, 0)');
    await waitForRows(3);

    await broker.kill();
    await moldau('restore', `${backup}.kept`, '--data', join(directory, 'b'));
    const { bootstrap } = await f.startBroker(join(directory, 'b'), [], broker.port);
    await moldau('takeover', '--yes', '-b', bootstrap);
    await waitForRows(5);
    assert.match(sink.status.connectors[0]!.warning!, /twice.*: offsets 2 to [34] of /);
    const select = async (columns: string) => {
      const sql = `select id from (select ${columns}, after.id from archive("${topic}", '${archive}')) order by id`;
      let notices = '';
      const stdout = await runCommand(process.execPath, [CLI, 'sql', '-o', 'csv', '-b', bootstrap, sql], {
        acceptsFailure: (_, stderr) => (notices = stderr) !== '',
      });
      assert.match(notices, /can count twice: offsets 2 to [34] of partition 0/);
      return stdout.trim().split(/\s+/).slice(1).map(Number);
    };
    assert.deepEqual(await select('op'), [1, 2, 2, 3, 3]);
    assert.deepEqual(await select('distinct source.lsn, op, _key, after'), [1, 2, 3]);
  },

  async 'a failover that keeps the offset but not the records repairs the table, and reports the events'(f) {
    const pair = await startPair(f);
    const table = `${f.name}.public.t`;
    const config = { 'outbox.topics': 'events' };
    await f.kafka.admin.topics.create({ topic: 'events', partitions: 1 });
    await f.sql(`${TABLE}; insert into t select generate_series(1, 10), 0`);
    const client = await f.connect();
    await f.start(config);
    await sendToOutbox(client, 'events', { value: '1' });
    await insertAndConfirm(f, 11);
    await stopCopying(f, pair, `events|${table}`);

    await f.sql('delete from t where id = 1; update t set v = 1');
    const [before] = await f.sql('select pg_current_wal_insert_lsn() as lsn');
    await sendToOutbox(client, 'events', { value: '2' });
    await insertAndConfirm(f, 12);
    await f.stopAndRelease();
    await failOver(f, pair);
    // Another writer takes the offset of the lost event.
    await using producer = f.kafka.producer();
    await producer.sendMany('events', [{ value: '7' }, { value: '8' }, { value: '9' }]);

    await f.start(config);
    await waitUntilTopicIsEqual(f);
    assert.ok(f.logged.every(({ event }) => event !== 'postgres.gap_accepted'));
    const [, from, to] = /may be lost .* LSN (\S+) and (\S+),/.exec(f.status.warning!)!;
    assert.notEqual(from, '0/0');
    assert.equal(
      (await f.sql(`select where '${before!.lsn}'::pg_lsn between '${from}' and '${to}'`)).length,
      1,
    );
  },

  async 'a failover that keeps the events but not the offset reports the events that it repeats'(f) {
    const pair = await startPair(f);
    const config = { 'outbox.topics': 'events,refunds' };
    for (const topic of ['events', 'refunds']) await f.kafka.admin.topics.create({ topic, partitions: 1 });
    await f.sql(TABLE);
    const client = await f.connect();
    await f.start(config);
    await sendToOutbox(client, 'events', { value: '1' });
    await insertAndConfirm(f, 1);
    await f.stopAndRelease();
    // On Apache Kafka, the slot is behind the position only for a moment.
    await f.sql(`select pg_copy_logical_replication_slot('${f.slot}', '${f.slot}_old')`);
    await stopCopying(f, pair, '.*connect.*offsets');

    await f.start(config);
    await sendToOutbox(client, 'events', { value: '2' });
    await sendToOutbox(client, 'refunds', { value: '3' });
    await insertAndConfirm(f, 2);
    await f.stopAndRelease();
    await f.sql(`select pg_drop_replication_slot('${f.slot}')`);
    await f.sql(`select pg_copy_logical_replication_slot('${f.slot}_old', '${f.slot}')`);
    await failOver(f, pair);

    await f.start(config);
    const events = f.follow('events');
    const refunds = f.follow('refunds');
    await f.until(() => events.length === 3 && refunds.length === 2);
    for (const { topic, offset } of [events[1]!, refunds[0]!])
      assert.match(
        f.status.warning ?? '',
        new RegExp(`twice.* offsets ${offset} to ${offset} of ${topic}-0`),
      );
    assert.doesNotMatch(f.status.warning!, /lost|repair/);
  },

  async 'a source leaves its slot alone on a drill, and resumes exactly when that takes over'(f) {
    await checkRestore(f, async (start) => {
      const confirmed = await f.readSlot('confirmed_flush_lsn');
      const broker = await start();
      // Read the reason only once, because the source has none while it restarts.
      const remedy = await f.until(() => /is a drill.*?"moldau (.*?)"/.exec(f.status.reason ?? '')?.[1]);
      assert.equal(await f.readSlot('confirmed_flush_lsn'), confirmed);
      await moldau(...remedy.split(' '), '--yes', '-b', broker.bootstrap);
    });
  },

  async 'an outdated cluster leaves the slot alone, and a takeover evicts its client, with minimal privileges'(
    f,
  ) {
    await f.sql(`${TABLE}; create role ${f.name} login replication; grant select on t to ${f.name};
      create publication ${f.slot} for table t with (publish_via_partition_root = true);
      create role ${f.name}_other; set role ${f.name}_other;
      select lo_create(1); comment on large object 1 is 'moldau.owner ${f.slot} 9000000000000000'`);
    const url = new URL(f.postgres.url(f.name));
    url.username = f.name;
    const config = { 'connection.url': url.href };
    const release = (kafka = f.kafka) =>
      releaseSources({ plugins: cdcConnectors, kafka, connectors: { [f.name]: f.config(config) } });
    await f.start(config);
    await f.loseChanges('insert into t values (1, 0)');
    const confirmed = await f.readSlot('confirmed_flush_lsn');
    await f.launch(config);
    await f.until(() => /older copy.*"moldau takeover"/.test(f.status.reason ?? ''));
    await assert.rejects(release(), /older copy/);
    assert.equal(await f.readSlot('confirmed_flush_lsn'), confirmed);

    // This client stands in for a former owner that is frozen, and therefore never sees the claim.
    const options = {
      connectionString: url.href,
      replication: 'database',
      application_name: 'moldau connect',
    };
    const frozen = new Client(options).on('error', () => {});
    await frozen.connect();
    const command = `START_REPLICATION SLOT ${f.slot} LOGICAL 0/0 (proto_version '1', publication_names '${f.slot}')`;
    const evicted = assert.rejects(frozen.query(command), { code: '57P01' });
    await f.until(async () => (await f.readSlot('active')) === true);
    await f.takeOver();
    await evicted;
    await f.events('t', 1);
    await f.stopAndRelease();

    await using formerBroker = await startBroker();
    await using former = connect({ brokers: formerBroker.brokers });
    await assert.rejects(release(former), /Another cluster has taken over the slot/);
    await release();
    assert.deepEqual(await f.sql('select oid from pg_largeobject_metadata'), [{ oid: 1 }]);
  },

  async 'a source without offsets evicts its former owner, but not the source of another cluster'(f) {
    const directory = f.options.scratch();
    const original = await f.startBroker(join(directory, 'a'));
    await original.stop();
    await cp(join(directory, 'a'), join(directory, 'b'), { recursive: true });
    await original.start();
    await f.useBroker(original);
    await f.sql(`${TABLE}; insert into t values (1, 0)`);
    await f.start();
    const takeOverAndStart = async (bootstrap: string) => {
      await moldau('takeover', '--yes', '-b', bootstrap);
      const kafka = f.cleanup.use(connect({ brokers: [bootstrap], logger: recordInto([]) }));
      const connectors = { [f.name]: f.config() };
      return await startConnectors({ plugins: cdcConnectors, kafka, connectors, logger: recordInto([]) });
    };

    const pid = await f.readSlot('active_pid');
    await using stranger = await takeOverAndStart((await f.startBroker(join(directory, 'c'))).bootstrap);
    await f.until(() => /is in use/.test(stranger.status.connectors[0]!.reason ?? ''));
    await stranger.close();
    await insertAndConfirm(f, 2);
    assert.equal(await f.readSlot('active_pid'), pid);

    await using _ = await takeOverAndStart((await f.startBroker(join(directory, 'b'))).bootstrap);
    await f.until(() => /Another cluster has taken over/.test(f.status.reason ?? ''));
    await insertAndConfirm(f, 3);
  },

  async 'each change and each event appears once across a move and back, beside a writer'(f) {
    const { origin, copy } = await startPair(f);
    await f.kafka.admin.topics.create({ topic: 'events', partitions: 1 });
    await f.sql(TABLE);
    await f.start({ 'outbox.topics': 'events' });
    const client = await f.connect();
    const done = new AbortController();
    const sent: number[] = [];
    const write = async (): Promise<void> => {
      for (let id = 0; !done.signal.aborted; id++) {
        await client.query(`insert into t values (${id}, 0); select pg_sleep(0.05)`);
        await sendToOutbox(client, 'events', { value: String(id) });
        sent.push(id);
      }
    };
    const writing = write();
    writing.catch(() => {});
    for (const target of [copy, origin]) {
      await moldau('move', 'switch', '-b', target.bootstrap);
      const { records } = f.status;
      await f.until(() => f.status.records > records + 20);
    }
    done.abort();
    await writing;
    assert.deepEqual(new Set((await waitUntilTopicIsEqual(f)).values()), new Set(['c']));
    const events = f.follow('events');
    await f.until(() => events.length >= sent.length);
    assert.deepEqual(
      events.map((record) => toEvent(record).value),
      sent,
    );
    assert.equal(f.status.warning, undefined);
  },

  async 'the source warns, and releases the WAL, before a failing backup can invalidate the slot'(f) {
    const server = await f.useOwnServer(18, ['max_slot_wal_keep_size = 96MB']);
    const directory = f.options.scratch();
    await f.useBroker(await f.startBroker(join(directory, 'a'), ['--backup', join(directory, 'backup')]));
    await f.sql(TABLE);
    await f.start();
    await insertAndConfirm(f, 1);
    await breakBackup(join(directory, 'backup'));
    for (let count = 0; count < 3; count++)
      await server.sql("select pg_logical_emit_message(false, '', ''), pg_switch_wal()");
    await insertAndConfirm(f, 2);
    await f.waitForLog('postgres.wal_released');
    assert.match(f.status.warning!, /the backup lacks.* 24 MiB/);
  },
};

interface Pair {
  readonly origin: BrokerProcess;
  /** Has a full mirror of the origin. */
  readonly copy: BrokerProcess;
  /** The copy's data directory. */
  readonly data: string;
  /** Matches the topics that it no longer copies. */
  stopped?: RegExp;
}

interface Recovery {
  /** Keeps further records from reaching the backup. */
  interrupt(): Promise<unknown>;
  recover(): Promise<unknown>;
}

async function checkExact(f: Fixture, recovery: Recovery): Promise<void> {
  await f.kafka.admin.topics.create({ topic: 'events', partitions: 1 });
  await f.sql(`${TABLE}; insert into t select generate_series(1, 10), 0`);
  const client = await f.connect();
  await f.start({ ...WITH_SCHEMAS, 'outbox.topics': 'events' });
  const replica = await f.replicate(TABLE, ['t']);
  await sendToOutbox(client, 'events', { value: '1' });
  await insertAndConfirm(f, 11);

  await recovery.interrupt();
  await sendToOutbox(client, 'events', { value: '2' });
  await f.sql('delete from t where id = 1; update t set v = 1 where id = 2; insert into t values (12, 0)');
  await replica.waitUntilEqual();
  // The source finds a new table right after it has asked for the recovery points.
  await f.sql('create table other (id int primary key)');
  await f.waitForLog('postgres.table_copied', 2);
  await recovery.recover();

  await f.sql('delete from t where id = 12');
  await sendToOutbox(client, 'events', { value: '3' });
  await replica.waitUntilEqual();
  const events = f.follow('events');
  await f.until(() => events.some((record) => toEvent(record).value === 3));
  assert.deepEqual(
    events.map((record) => toEvent(record).value),
    [1, 2, 3],
  );
  await f.sql('update t set v = 9');
  const operations = await waitUntilTopicIsEqual(f);
  assert.deepEqual(
    [1, 2, 3, 11].map((id) => operations.get(id)),
    ['rd', 'ruu', 'ru', 'cu'],
  );
  assert.equal(f.status.warning, undefined);
}

async function checkRestore(
  f: Fixture,
  resume: (startRestored: () => Promise<BrokerProcess>) => Promise<unknown>,
): Promise<void> {
  const directory = f.options.scratch();
  const backup = join(directory, 'backup');
  const broker = await f.startBroker(join(directory, 'a'), ['--backup', backup]);
  await f.useBroker(broker);
  await checkExact(f, {
    interrupt: () => breakBackup(backup),
    async recover() {
      await broker.kill();
      await moldau('restore', `${backup}.kept`, '--data', join(directory, 'b'));
      await resume(() => f.startBroker(join(directory, 'b'), [], broker.port));
    },
  });
}

export async function startPair(f: Fixture): Promise<Pair> {
  const directory = f.options.scratch();
  const data = join(directory, 'b');
  const origin = await f.startBroker(join(directory, 'a'));
  await f.useBroker(origin);
  const copy = await f.startBroker(data, ['--move-from', origin.bootstrap]);
  return { origin, copy, data };
}

/** Makes the copy lack the further records of the topics that match the pattern. */
export async function stopCopying(f: Fixture, pair: Pair, pattern: string): Promise<void> {
  await awaitCopy(f, pair);
  await moldau('mirror', 'failover', 'move', '--topics', pattern, '--yes', '-b', pair.copy.bootstrap);
  pair.stopped = new RegExp(`^(?:${pattern})$`);
}

/** Kills the origin, and gives its address to the copy, so that the clients reach that. */
export async function failOver(f: Fixture, pair: Pair): Promise<void> {
  await awaitCopy(f, pair);
  await pair.origin.kill();
  await moldau('mirror', 'failover', 'move', '--yes', '-b', pair.copy.bootstrap);
  await moldau('takeover', '--yes', '-b', pair.copy.bootstrap);
  await pair.copy.stop();
  await f.startBroker(pair.data, [], pair.origin.port);
}

async function awaitCopy(f: Fixture, { copy, stopped }: Pair): Promise<void> {
  await using kafka = connect({ brokers: [copy.bootstrap], logger: recordInto([]) });
  for (const { name: topic } of await f.kafka.admin.topics.list()) {
    if (stopped?.test(topic) === true) continue;
    const { partitions } = await f.kafka.admin.topics.describe(topic);
    const ends = partitions.map(({ partition }) => ({ topic, partition, at: 'latest' as const }));
    const goals = (await f.kafka.admin.offsets.list(ends)).orThrow();
    await f.until(async () =>
      [...(await kafka.admin.offsets.list(ends))].every(
        ({ value }, index) => value !== undefined && value.offset >= goals[index]!.offset,
      ),
    );
  }
}

async function insertAndConfirm(f: Fixture, id: number): Promise<void> {
  const [row] = await f.sql(`insert into t values (${id}, 0) returning pg_current_wal_insert_lsn() as lsn`);
  await f.until(async () => (await f.readSlot(`confirmed_flush_lsn > '${row!.lsn}'`)) === true);
}

/** Replaces the directory with a file. */
async function breakBackup(directory: string): Promise<void> {
  await rename(directory, `${directory}.kept`);
  await writeFile(directory, '');
}

function moldau(...args: readonly string[]): Promise<unknown> {
  return runCommand(process.execPath, [CLI, ...args]);
}
