// The cost of exactly-once: the Java producer without idempotence, with idempotence (its default) and with
// transactions, and sequential small transactions with librdkafka.
import type { ProduceRun } from '../load/java.ts';
import type { Measurement } from '../measurement.ts';
import type { Server } from '../systems/system.ts';
import {
  type Bench,
  KILOBYTE,
  onNewServer,
  peakMegabytes,
  produceAmount,
  rowOf,
  type Scenario,
  throughput,
  warmUpLoad,
} from './scenario.ts';

const PARTITIONS = 12;

const JAVA_ROWS: readonly ({ readonly title: string } & Pick<ProduceRun, 'configs' | 'transactionMs'>)[] = [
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
  const { java } = bench;
  const measurements: Measurement[] = [];
  for (const [index, { title, ...options }] of JAVA_ROWS.entries()) {
    const topic = `java-${index}`;
    await java.createTopic(server.address, topic, PARTITIONS);
    const load = { topic, ...produceAmount(KILOBYTE, bench.scale), ...options };
    const values = await throughput(server, load, () => java.produce(server.address, load));
    const row = `Java, ${KILOBYTE.title}, ${PARTITIONS} partitions, ${title}: produce`;
    measurements.push(...rowOf('transactions', row, values));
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
      recordSize: KILOBYTE.bytes,
      warmupSeconds: Math.ceil(WARMUP_SECONDS * bench.scale),
      seconds: Math.ceil(SECONDS * bench.scale),
    });
    const row = `librdkafka, transactions of ${records} x 1 KB, one after the other`;
    const latencies = { commitP50: commit.p50, commitP99: commit.p99, commitP999: commit.p999 };
    measurements.push(...rowOf('transactions', row, { transactionsPerSecond: perSecond, ...latencies }));
  }
  return measurements;
}

export const transactionsScenario: Scenario = {
  name: 'transactions',
  groups: ['transactions'],
  run: onNewServer(async (server, bench) => {
    const warmUp = warmUpLoad(bench.scale);
    await bench.java.createTopic(server.address, warmUp.topic, 1);
    await bench.java.produce(server.address, warmUp);
    return [
      ...(await javaRows(server, bench)),
      ...(await smallTransactions(server, bench)),
      ...rowOf('transactions', 'Java and librdkafka', { peakMegabytes: peakMegabytes(server) }),
    ];
  }),
};
