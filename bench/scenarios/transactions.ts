// The cost of exactly-once: the Java producer without idempotence, with idempotence (its default) and with
// transactions, and sequential small transactions with librdkafka.
import type { Measurement } from '../measurement.ts';
import { memory } from '../../test/harness/process-tree.ts';
import type { Server } from '../systems/system.ts';
import {
  type Bench,
  produceAmount,
  type Scenario,
  SIZES,
  throughput,
  withCpu,
  withDataDir,
  withServer,
} from './scenario.ts';

const PARTITIONS = 12;
const KILOBYTE = 1_024;
const WARMUP_RECORDS = 400_000;

const JAVA_ROWS: readonly {
  readonly title: string;
  readonly configs?: readonly string[];
  readonly transactionMs?: number;
}[] = [
  { title: 'not idempotent', configs: ['enable.idempotence=false', 'acks=all'] },
  { title: 'idempotent' },
  { title: 'transactions of 100 ms', transactionMs: 100 },
  { title: 'transactions of 10 ms', transactionMs: 10 },
];

/** Records per transaction. */
const SMALL_TRANSACTIONS = [1, 100];
const SECONDS = 15;
const WARMUP_SECONDS = 10;

async function javaRows(server: Server, bench: Bench): Promise<Measurement[]> {
  const size = SIZES.find(({ bytes }) => bytes === KILOBYTE);
  if (size === undefined) throw new Error('SIZES has no entry for 1 KB');
  const { java } = bench;
  const measurements: Measurement[] = [];
  for (const [index, { title, configs, transactionMs }] of JAVA_ROWS.entries()) {
    const topic = `java-${index}`;
    await java.createTopic(server.address, topic, PARTITIONS);
    const amount = produceAmount(size, bench.scale);
    const load = {
      topic,
      ...amount,
      ...(configs === undefined ? {} : { configs }),
      ...(transactionMs === undefined ? {} : { transactionMs }),
    };
    const { result, cpu } = await withCpu(server, () => java.produce(server.address, load));
    const row = `Java, ${size.title}, ${PARTITIONS} partitions, ${title}: produce`;
    measurements.push(
      ...throughput('transactions', row, { ...amount, recordsPerSecond: result.recordsPerSecond, cpu }),
    );
  }
  return measurements;
}

async function smallTransactions(server: Server, bench: Bench): Promise<Measurement[]> {
  const measurements: Measurement[] = [];
  for (const records of SMALL_TRANSACTIONS) {
    const topic = `small-${records}`;
    await bench.java.createTopic(server.address, topic, 3);
    const { perSecond, commit } = await bench.librdkafka().transactions(server.address, topic, {
      records,
      recordSize: KILOBYTE,
      warmupSeconds: Math.ceil(WARMUP_SECONDS * bench.scale),
      seconds: Math.ceil(SECONDS * bench.scale),
    });
    const at = {
      group: 'transactions',
      row: `librdkafka, transactions of ${records} x 1 KB, one after the other`,
    } as const;
    measurements.push(
      { ...at, metric: 'transactionsPerSecond', value: perSecond },
      { ...at, metric: 'commitP50', value: commit.p50 },
      { ...at, metric: 'commitP99', value: commit.p99 },
      { ...at, metric: 'commitP999', value: commit.p999 },
    );
  }
  return measurements;
}

export const transactionsScenario: Scenario = {
  name: 'transactions',
  groups: ['transactions'],
  run: (system, bench) =>
    withDataDir(bench.dataDir, () =>
      withServer(system, bench.dataDir, async (server) => {
        await bench.java.createTopic(server.address, 'warmup', 1);
        const records = Math.ceil(WARMUP_RECORDS * bench.scale);
        await bench.java.produce(server.address, {
          topic: 'warmup',
          recordSize: KILOBYTE,
          records,
          warmupRecords: 0,
        });
        const measurements = [
          ...(await javaRows(server, bench)),
          ...(await smallTransactions(server, bench)),
        ];
        const value = memory(server.pids()).peak / 1e6;
        return [
          ...measurements,
          { group: 'transactions', row: 'Java and librdkafka', metric: 'peakMegabytes', value },
        ];
      }),
    ),
};
