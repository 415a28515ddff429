// `npm run bench -- cdc`: compares the PostgreSQL source with Debezium on Kafka Connect.
//
// Invariant: both workers get the same connector config, database and broker. Each runs alone on one core.
// PostgreSQL, the broker and the consumer share the other core.
import { join } from 'node:path';
import { connect, type ConsumerRecord, type Kafka } from '@moldau/client';
import { freePort, waitUntil } from '@moldau/runtime/test-support';
import { debeziumConfig, startDebeziumWorker } from '../../test/features/cdc/debezium/debezium-programs.ts';
import { ConnectRestClient } from '../../test/compatibility/kafka-connect/worker.ts';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { PostgresServer } from '../../test/harness/postgres-server.ts';
import { cpuSeconds, memory, pin } from '../../test/harness/process-tree.ts';
import { run, startChild } from '../child.ts';
import { buildReleaseCli } from '../../test/harness/release-builds.ts';
import { machine } from '../machine.ts';
import { median, percentile } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, number, page, table, writeReport } from '../report.ts';
import { moldau } from '../systems/moldau.ts';
import { LOAD_CORE, onLoadCore, SERVER_CORE } from '../systems/system.ts';
import {
  CREATE_ORDERS,
  insertOrders,
  JAVA_FLAGS,
  jsonConverters,
  listBacklogs,
  POSTGRES_CONFIG,
  updateOrders,
} from './cdc-load.ts';

const FLAGS = {
  rounds: flag.integer('the number of rounds after the warm-up', 3),
  rows: flag.integer('the rows of the largest table', 240_000, 1000),
  'no-warm-up': flag.boolean('omits the round of warm-up'),
  out: OUT_FLAG,
};
const MAX_LATENCY_SECONDS = 5;
const TIMEOUT = { timeoutMs: 300_000, intervalMs: 20 };

interface Worker {
  readonly title: string;
  readonly pid: number;
  readonly rest: ConnectRestClient;
  readonly samples: Record<string, number>[];
}

interface Services {
  readonly postgres: PostgresServer;
  readonly kafka: Kafka;
}

/** Returns the path of the report. */
export async function cdcBench(args: readonly string[], dataDir: string): Promise<string> {
  const {
    rounds,
    rows,
    out,
    'no-warm-up': isCold,
  } = readOptions('npm run bench -- cdc [FLAG...]', FLAGS, args);
  const thisRun = { name: 'cdc', args, machine: machine(dataDir) };
  await using cleanup = new AsyncDisposableStack();
  const broker = await moldau(root).start(join(dataDir, 'broker'));
  cleanup.defer(() => broker.stop());
  const port = await freePort();
  const serve = ['connect', 'serve', '--listen', `127.0.0.1:${port}`, '--brokers', broker.address];
  const ours = startChild(onLoadCore(process.execPath, await buildReleaseCli(), ...serve));
  cleanup.defer(() => ours.stop());
  const debezium = await startDebeziumWorker({
    bootstrap: broker.address,
    group: 'java',
    directory: dataDir,
    javaFlags: JAVA_FLAGS,
  });
  cleanup.defer(() => debezium.process.kill());
  await debezium.rest.callWithRetry('GET', '/connectors', undefined, TIMEOUT.timeoutMs);
  pin([debezium.process.child.pid!], LOAD_CORE);
  // PostgreSQL and pgbench inherit the core.
  pin([process.pid], SERVER_CORE);
  const services = {
    postgres: cleanup.use(await PostgresServer.start(18, POSTGRES_CONFIG)),
    kafka: cleanup.use(connect({ brokers: [broker.address] })),
  };
  const workers: Worker[] = [
    { title: 'Moldau', pid: ours.pid, rest: new ConnectRestClient(port), samples: [] },
    { title: 'Debezium', pid: debezium.process.child.pid!, rest: debezium.rest, samples: [] },
  ];
  for (let round = isCold ? 1 : 0; round <= rounds; round++)
    for (const worker of round % 2 === 0 ? workers : workers.toReversed()) {
      const sample = {};
      for (const [size, perTransaction] of listBacklogs(rows))
        Object.assign(sample, await measure(services, worker, size, perTransaction));
      Object.assign(sample, { 'Peak memory (MB)': memory([worker.pid]).peak / 1e6 });
      log(
        `round ${round}/${rounds}, ${worker.title}: ${JSON.stringify(sample, (_, v) => (typeof v === 'number' ? Math.round(v) : v))}`,
      );
      if (round > 0) worker.samples.push(sample);
    }
  const lines = Object.keys(workers[0]!.samples[0]!)
    .sort()
    .map((name) => {
      const [a, b] = workers.map(({ samples }) => median(samples.map((sample) => sample[name]!))) as [
        number,
        number,
      ];
      return [name, number(a, 0), number(b, 0), number(name.endsWith('/s)') ? a / b : b / a, 1)];
    });
  const body = page(
    `Debezium 3.7.1 on Kafka Connect delivers at least once, and Moldau exactly once. Medians of ${rounds} rounds, ` +
      `${isCold ? 'without' : 'after one round of'} warm-up. See [the method](../README.md#change-data-capture).`,
    table(['Load', ...workers.map(({ title }) => title), 'Times better'], lines),
  );
  return writeReport(out, thisRun, { title: 'Change data capture', body });
}

let databases = 0;

/** Copies a new table, and then drains a backlog that updates each of its rows. */
async function measure(
  { postgres, kafka }: Services,
  { rest, pid }: Worker,
  rows: number,
  perTransaction: number,
): Promise<Record<string, number>> {
  const name = `bench${++databases}`;
  const topic = `${name}.public.orders`;
  await postgres.sql(`create database ${name}`);
  await postgres.sql(`${CREATE_ORDERS}; ${insertOrders(rows)}`, name);
  await kafka.admin.topics.create({ topic, partitions: 1 });
  await using consumer = kafka.consumer({ assign: [{ topic, partition: 0 }], from: 'earliest' });
  let onRecord: (record: ConsumerRecord<string, Uint8Array | null, Uint8Array | null>) => void = () => {};
  void (async () => {
    for await (const record of consumer) onRecord(record);
  })();
  const call = (method: string, path: string, body?: object) =>
    rest.callWithRetry(method, `/connectors/${name}${path}`, body, TIMEOUT.timeoutMs);
  /** Times from the first record to the last, which excludes the start of the connector. */
  const time = async (
    start: () => Promise<unknown>,
  ): Promise<readonly [perSecond: number, cpuMicros: number]> => {
    let [count, skipped, firstMs, lastMs] = [0, 0, 0, 0];
    const cpu = cpuSeconds([pid]);
    onRecord = () => {
      if (++count === 1) firstMs = performance.now();
      if (count === rows) lastMs = performance.now();
      // Those of the first fetch were produced before the clock started.
      else if (skipped === count - 1 && performance.now() - firstMs < 5) skipped = count;
    };
    await start();
    await waitUntil(() => count >= rows, TIMEOUT);
    return [((rows - skipped) * 1000) / (lastMs - firstMs), ((cpuSeconds([pid]) - cpu) * 1e6) / rows];
  };
  const isStreaming = async (): Promise<boolean> =>
    (await postgres.sql('select from pg_replication_slots where active')).length > 0;
  const [snapshot, snapshotCpu] = await time(() =>
    call('PUT', '/config', { ...debeziumConfig(postgres, name), ...jsonConverters(false) }),
  );
  await waitUntil(isStreaming, TIMEOUT);
  await call('PUT', '/stop');
  await waitUntil(async () => !(await isStreaming()), TIMEOUT);
  await postgres.sql(updateOrders(rows, perTransaction, 'sent'), name);
  const [changes, changeCpu] = await time(() => call('PUT', '/resume'));
  const size = `${number(rows, 0).padStart(7)} rows`;
  const result: Record<string, number> = {
    [`Snapshot of ${size} (rows/s)`]: snapshot,
    [`Changes of ${size}, ${number(perTransaction, 0)} per transaction (changes/s)`]: changes,
    ...(perTransaction === 10_000 && {
      "Worker's CPU per copied row (µs)": snapshotCpu,
      "Worker's CPU per change (µs)": changeCpu,
    }),
  };
  if (perTransaction === 1) {
    const latencies: number[] = [];
    onRecord = ({ value }) => {
      const commitMicros = Number(/"ts_us":(\d+)/.exec(Buffer.from(value!).toString())![1]);
      latencies.push(performance.timeOrigin + performance.now() - commitMicros / 1000);
    };
    const script = `\\set id random(1, ${rows})\nupdate orders set status = 'done' where id = :id;\n`;
    const pgbench = [
      postgres.program('pgbench'),
      '-n',
      '-c',
      '4',
      '-R',
      '1000',
      '-T',
      String(Math.min(MAX_LATENCY_SECONDS, Math.ceil(rows / 1000))),
      '-f',
      '-',
      postgres.url(name),
    ];
    const summary = await run(['sh', '-c', 'printf %s "$0" | "$@"', script, ...pgbench], TIMEOUT);
    const updates = Number(/actually processed: (\d+)/.exec(summary)![1]);
    await waitUntil(() => latencies.length >= updates, TIMEOUT);
    for (const percent of [50, 99])
      result[`Commit to consumer at 1,000 changes/s, p${percent} (ms)`] = percentile(
        latencies,
        percent / 100,
      );
  }
  await call('DELETE', '');
  await waitUntil(async () => !(await isStreaming()), TIMEOUT);
  await postgres.sql(`drop database ${name} with (force)`);
  await kafka.admin.topics.delete(topic, { purge: true });
  return result;
}
