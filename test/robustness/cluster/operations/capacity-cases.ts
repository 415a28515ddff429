// A cluster without a bucket whose database is full, or is read-only as providers make it when it is full.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { ErrorCode } from '@moldau/protocol';
import { buildBatch } from '@moldau/protocol/records';
import { freePort } from '@moldau/runtime/test-support';
import { MissingToolError } from '../../../harness/missing-tool.ts';
import { produceBatch } from '../../../harness/requests.ts';
import { configFlags } from '../../../harness/serve-command.ts';
import { WireClient } from '../../../harness/wire-client.ts';
import { type Deployment, numberedValues, type OperationsCase, until } from './deployment.ts';

const DISK_MB = 64;
const BULK_BYTES = 500_000;
/** The rest of the disk holds the catalogs and the journal. */
const MIN_RECORD_BYTES = 25e6;
/** Retention can then free at least 15 MB. */
const SNAPSHOT_OFFSET = 30;
const IS_VACUUMED = `select n_tup_del > 0 and n_dead_tup < 1000 from pg_stat_all_tables
  where relid = (select reltoastrelid from pg_class where oid = 'batches'::regclass)`;
/** The server has no standby, which is a warning. */
const HEALTHY = /"status":"(?:ok|warning)"/;

export const CAPACITY_CASES: readonly OperationsCase[] = [
  {
    name: 'database-full',
    dedicatedPostgres: true,
    async run(deployment) {
      using disk = mountSmallDisk();
      await deployment.sql(`create tablespace small location '${disk.path}'`);
      await deployment.sql('create database on_small_disk tablespace small');
      await deployment.reconfigure('autovacuum_naptime', '1s');
      const url = deployment.databaseUrl('on_small_disk');
      const cluster = await startCluster(deployment, url);
      const { broker } = cluster;
      await deployment.produce(broker, 'kept', numberedValues(0, 10));

      await using kafka = connect({ brokers: [broker.bootstrap] });
      // Ask the broker, because PostgreSQL can refuse a new connection while it cannot write a catalog cache.
      const offsetAt = async (at: 'earliest' | 'latest'): Promise<number> =>
        (await kafka.admin.offsets.list({ topic: 'bulk', partition: 0, at })).offset;

      // Without space, retention stops at the last producer snapshot. This disk could fill before the first.
      using client = await WireClient.open(broker.port);
      for (let count = 0; count < SNAPSHOT_OFFSET + 10; count++) await produceBulk(client);
      await until('a snapshot is saved', async () => {
        const snapshots = `select count(*) from snapshots where next_offset >= ${SNAPSHOT_OFFSET}`;
        return (await deployment.sql(snapshots, url)) !== '0';
      });

      // Until the records fill the disk, each run of autovacuum makes room in the journal.
      await until('the disk is full of records', async () => {
        await writeUntilRejected(broker.port);
        const hasManyRecords = (await offsetAt('latest')) * BULK_BYTES > MIN_RECORD_BYTES;
        return hasManyRecords && /"id":"postgres".*free disk space/.test(await cluster.readHealth());
      });
      assert.deepEqual(await deployment.consume(broker, 'kept'), numberedValues(0, 10));

      await kafka.admin.configs.alter({ type: 'topic', name: 'bulk', set: { 'retention.ms': '1' } });
      await until('retention has deleted records', async () => (await offsetAt('earliest')) > 0);
      // VACUUM needs a few pages for its maps. This is far too little for the journal's records, but the
      // broker's retries could take it first.
      process.kill(broker.pid, 'SIGSTOP');
      try {
        execFileSync('mount', ['-o', `remount,size=${DISK_MB + 1}m`, disk.path]);
        await until('autovacuum has run', async () => (await deployment.sql(IS_VACUUMED, url)) === 't');
      } finally {
        process.kill(broker.pid, 'SIGCONT');
      }
      await cluster.waitForHealth(HEALTHY);
      await deployment.produce(broker, 'kept', numberedValues(10, 10));
      assert.deepEqual(await deployment.consume(broker, 'kept'), numberedValues(0, 20));
    },
  },
  {
    name: 'database-read-only',
    dedicatedPostgres: true,
    async run(deployment) {
      const cluster = await startCluster(deployment, deployment.url);
      const { broker } = cluster;
      await deployment.produce(broker, 'kept', numberedValues(0, 10));
      const { stdout } = await deployment.cli('cluster', 'status', '--cluster', deployment.url);
      assert.match(stdout, /all in PostgreSQL/);
      assert.doesNotMatch(stdout, /object|S3|\$/);

      await deployment.reconfigure('default_transaction_read_only', 'on');
      await cluster.waitForHealth(/"id":"postgres".*read-only transaction/);
      await writeUntilRejected(broker.port);
      const waiting = deployment.produce(broker, 'kept', numberedValues(10, 10));
      await cluster.waitForHealth(/"id":"lease"/);

      await deployment.reconfigure('default_transaction_read_only', 'off');
      await waiting;
      await cluster.waitForHealth(HEALTHY);
      assert.deepEqual(await deployment.consume(broker, 'kept'), numberedValues(0, 20));
    },
  },
];

/** Starts one broker, with the topic `kept`. */
async function startCluster(deployment: Deployment, url: string) {
  const address = `127.0.0.1:${await freePort()}`;
  const broker = await deployment.startBroker('a', {
    url,
    bucket: false,
    flags: ['--http', address, ...configFlags(['log.retention.check.interval.ms=1000'])],
  });
  await deployment.createTopic(broker, 'kept');
  await deployment.createTopic(broker, 'bulk');
  const readHealth = async (): Promise<string> => (await fetch(`http://${address}/health`)).text();
  const waitForHealth = (pattern: RegExp): Promise<void> =>
    until(`the health report matches ${pattern}`, async () => pattern.test(await readHealth()));
  return { broker, readHealth, waitForHealth };
}

/** Writes to the topic `bulk` until a write fails, and checks that the error is retriable. */
async function writeUntilRejected(port: number): Promise<void> {
  using client = await WireClient.open(port);
  for (;;) {
    const { errorCode } = (await produceBulk(client))[0]!;
    if (errorCode !== ErrorCode.NONE) return assert.equal(errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  }
}

function produceBulk(client: WireClient): ReturnType<typeof produceBatch> {
  const records = [{ timestamp: Date.now(), value: new Uint8Array(BULK_BYTES) }];
  return produceBatch(client, 'bulk', [0], buildBatch({ records }));
}

function mountSmallDisk(): Disposable & { readonly path: string } {
  if (process.getuid?.() !== 0) throw new MissingToolError('mounting a small disk requires root');
  const path = mkdtempSync(join(tmpdir(), 'moldau-small-disk-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MB}m`, 'tmpfs', path]);
  execFileSync('chown', ['postgres', path]);
  const unmount = (): void => {
    process.off('exit', unmount);
    execFileSync('umount', ['--lazy', path]);
    rmdirSync(path);
  };
  process.once('exit', unmount);
  return { path, [Symbol.dispose]: unmount };
}
