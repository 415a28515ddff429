// `npm run bench -- backup`: the lag and cost of a continuous backup at 10 MB/s, and the rate of a restore.
//
// Invariant: a broker with a backup and one without get the same load at the same time, so that other
// programs disturb both alike.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { forEachConcurrent } from '@moldau/primitives';
import type { ObjectStore, StoredObject } from '@moldau/runtime';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/s3';
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../test/harness/broker-process.ts';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { cpuSeconds, memory, reapedSeconds } from '../../test/harness/process-tree.ts';
import { BUCKET, Services } from '../../test/harness/services.ts';
import { run } from '../child.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { number, page, table, today, writeReport } from '../report.ts';

const FLAGS = { seconds: flag.integer('the duration of the load', 60, 10), out: OUT_FLAG };
const RECORDS_PER_SECOND = 10_000;
const RECORD_BYTES = 1000;
const WARM_UP_SECONDS = 15;
const SECONDS_PER_DAY = 86_400;
/** As many objects of 8 MiB as a restore downloads at a time. */
const DOWNLOAD_CONCURRENCY = 6;
const LOCATION = `s3://${BUCKET}/backup`;

type Row = readonly [name: string, value: string];

const moldau = (...args: readonly string[]): Promise<string> =>
  run([process.execPath, join(root, 'packages', 'apps', 'cli', 'src', 'main.ts'), ...args], {
    timeoutMs: 900_000,
  });

/** Returns the path of the report. */
export async function backupBench(args: readonly string[], dataDir: string): Promise<string> {
  const { seconds, out } = readOptions('npm run bench -- backup [FLAG...]', FLAGS, args);
  await using cleanup = new AsyncDisposableStack();
  const services = await Services.start({ standby: false });
  cleanup.defer(() => services.stop());
  Object.assign(process.env, services.credentials, {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${services.storePort}`,
  });
  const store = await openBucket({ bucket: LOCATION, clock: new NodeClock(), random: new NodeRandom() });
  cleanup.defer(() => store.close());
  const rows = [...(await measureBackup(store, dataDir, seconds)), ...(await measureRestore(store, dataDir))];
  const md = page(
    `# Continuous backup (${today()})`,
    `${seconds} s at 10 MB/s, with SeaweedFS on the same machine. See [the method](../README.md#continuous-backup).`,
    table(['Measurement', 'Value'], rows),
  );
  return writeReport(out, `${today()}-backup`, { md });
}

async function measureBackup(store: ObjectStore, dataDir: string, seconds: number): Promise<Row[]> {
  await using cleanup = new AsyncDisposableStack();
  const addresses = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`] as const;
  const brokers = [
    new BrokerProcess(join(dataDir, 'plain'), 0, ['--http', addresses[0]]),
    new BrokerProcess(join(dataDir, 'backed-up'), 0, ['--http', addresses[1], '--backup', LOCATION]),
  ];
  for (const broker of brokers) {
    cleanup.defer(async () => void (await broker.stop()));
    await broker.start();
  }
  const produce = async (duration: number): Promise<void> => {
    const load = ['-n', duration * RECORDS_PER_SECOND, '-s', RECORD_BYTES, '--rate', RECORDS_PER_SECOND];
    await Promise.all(
      brokers.map(({ bootstrap }) => moldau('bench', 'produce', '-b', bootstrap, ...load.map(String))),
    );
  };
  await produce(WARM_UP_SECONDS);
  const objectsBefore = (await listAll(store)).length;
  const cpuBefore = brokers.map(({ pid }) => cpuSeconds([pid]));
  const startMs = performance.now();
  const finished = produce(seconds).then(() => true);
  let maxAgeSeconds = 0;
  while (!(await Promise.race([finished, delay(900, false)]))) {
    // Both brokers pay for a scrape.
    const ages = await Promise.all(addresses.map(scrapeAge));
    maxAgeSeconds = Math.max(maxAgeSeconds, ages[1]!);
  }
  const elapsedSeconds = (performance.now() - startMs) / 1000;
  const [without, withBackup] = brokers.map(({ pid }, i) => cpuSeconds([pid]) - cpuBefore[i]!);
  const requests = (await listAll(store)).length - objectsBefore;
  return [
    ['Produced (MB/s)', number((seconds * RECORDS_PER_SECOND * RECORD_BYTES) / 1e6 / elapsedSeconds, 1)],
    ['Highest age of the backup (s)', number(maxAgeSeconds, 1)],
    ['Broker CPU time without a backup (s)', number(without!, 2)],
    ['Broker CPU time with a backup (s)', number(withBackup!, 2)],
    ['Additional CPU time (%)', number((withBackup! / without! - 1) * 100, 0)],
    [
      'Peak memory without and with (MB)',
      brokers.map(({ pid }) => number(memory([pid]).peak / 1e6, 0)).join(', '),
    ],
    ['PUT requests per day', number((requests / elapsedSeconds) * SECONDS_PER_DAY, 0)],
  ];
}

async function scrapeAge(address: string): Promise<number> {
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return Number(/^moldau_backup_age_seconds (\S+)/m.exec(text)?.[1]);
}

async function measureRestore(store: ObjectStore, dataDir: string): Promise<Row[]> {
  const objects = await listAll(store);
  const megabytes = objects.reduce((sum, { bytes }) => sum + bytes, 0) / 1e6;
  const measure = async (name: string, work: () => Promise<unknown>): Promise<Row[]> => {
    const usedSeconds = (): number => cpuSeconds([process.pid]) + reapedSeconds([process.pid]);
    const startMs = performance.now();
    const cpuBefore = usedSeconds();
    await work();
    return [
      [`${name} (MB/s)`, number(megabytes / ((performance.now() - startMs) / 1000), 0)],
      [`${name} (CPU s per GB)`, number(((usedSeconds() - cpuBefore) / megabytes) * 1000, 1)],
    ];
  };
  const download = () =>
    forEachConcurrent(objects, DOWNLOAD_CONCURRENCY, async ({ key, bytes }) => {
      await store.get(key, { start: 0, length: bytes });
    });
  return [
    ...(await measure('Plain download to memory', download)),
    ...(await measure('Restore', () => moldau('restore', LOCATION, '--data', join(dataDir, 'restored')))),
  ];
}

async function listAll(store: ObjectStore): Promise<StoredObject[]> {
  const objects: StoredObject[] = [];
  for (;;) {
    const found = await store.list('generations/', objects.at(-1)?.key);
    if (found.length === 0) return objects;
    objects.push(...found);
  }
}
