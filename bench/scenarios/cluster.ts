// Cluster scenarios: read rates for old and recent records, the cost of many partitions, PostgreSQL and
// object storage usage per GB, and the write outage when a leader is killed. Single-broker systems run the
// parts that apply to them.
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { median, type Measurement } from '../measurement.ts';
import { findListenerPid } from '../process-tree.ts';
import { throughput, withCpu, withDataDir, withServer, type Bench, type Scenario } from './scenario.ts';
import type { Server, System } from '../systems/system.ts';

const RECORD_BYTES = 1_024;
const RECORDS = 1_000_000;
/** Few enough for every system to cache. Reading them is so fast that it is repeated. */
const HOT_RECORDS = 20_000;
const HOT_READS = 5;
const PARTITIONS = [10, 1_000];
/** A partition is merged after 5 to 10 s without writes, and PostgreSQL updates its counters with a delay. */
const MERGE_WAIT_MS = 12_000;
const WARMUP_RECORDS = 500;

const scenario = (
  name: string,
  measure: (server: Server, bench: Bench, system: System) => Promise<Measurement[]>,
): Scenario => ({
  name,
  groups: ['cluster'],
  run: (system, bench) =>
    withDataDir(bench.dataDir, () =>
      withServer(system, bench.dataDir, (server) => measure(server, bench, system)),
    ),
});

/** Separate scenarios, because three Kafka brokers on one core may fail the last one. */
export const clusterScenarios: readonly Scenario[] = [
  scenario('cluster, one partition', async (server, bench, { name }) => {
    const measurements = await onePartition(server, bench);
    if (!/-(cluster|loopback)$/.test(name)) return measurements;
    const value = await measureFailover(server);
    return [...measurements, { group: 'cluster', row: 'the leader is killed', metric: 'takeOverMs', value }];
  }),
  ...PARTITIONS.map((partitions) =>
    scenario(`cluster, ${partitions} partitions`, (server, bench) =>
      manyPartitions(server, bench, partitions),
    ),
  ),
];

async function onePartition(server: Server, bench: Bench): Promise<Measurement[]> {
  const { address } = server;
  const load = bench.librdkafka();
  const records = Math.ceil(RECORDS * bench.scale);
  const row = 'librdkafka, 1 KB, 1 partition';
  for (const topic of ['cold', 'hot']) await bench.java.createTopic(address, topic, 1);
  const measurements = await measureWrites(server, row, records, () =>
    load.produce(address, 'cold', RECORD_BYTES, records),
  );
  const cold = await load.consume(address, 'cold', records);
  await load.produce(address, 'hot', RECORD_BYTES, HOT_RECORDS);
  const hot: number[] = [];
  while (hot.length < HOT_READS) hot.push(await load.consume(address, 'hot', HOT_RECORDS));
  return [...measurements, rate(`${row}: read cold`, cold), rate(`${row}: read hot`, median(hot))];
}

async function manyPartitions(
  server: Server,
  { java, scale }: Bench,
  partitions: number,
): Promise<Measurement[]> {
  const topic = `of-${partitions}`;
  const records = Math.ceil(RECORDS * scale);
  const row = `Java, 1 KB, ${partitions.toLocaleString('en')} partitions`;
  const load = { topic, records, recordSize: RECORD_BYTES, warmupRecords: Math.floor(records / 3) };
  await java.createTopic(server.address, topic, partitions);
  const produce = async () => (await java.produce(server.address, load)).recordsPerSecond;
  const measurements = await measureWrites(server, row, records, produce);
  return [...measurements, rate(`${row}: read cold`, await java.consume(server.address, topic, records))];
}

const rate = (row: string, value: number): Measurement => ({
  group: 'cluster',
  row,
  metric: 'recordsPerSecond',
  value,
});

/**
 * Measures the cost of a write load, including the merges that follow it.
 * @param produce resolves to records per second
 */
async function measureWrites(
  server: Server,
  workload: string,
  records: number,
  produce: () => Promise<number>,
): Promise<Measurement[]> {
  const row = `${workload}: written`;
  const before = await server.storageUsage?.();
  const { result, cpu } = await withCpu(server, async () => {
    const recordsPerSecond = await produce();
    await untilMerged(server);
    return recordsPerSecond;
  });
  const measurements = throughput('cluster', row, {
    records,
    recordSize: RECORD_BYTES,
    recordsPerSecond: result,
    cpu,
  });
  const after = await server.storageUsage?.();
  if (before === undefined || after === undefined) return measurements;
  const gigabytes = (records * RECORD_BYTES) / 1e9;
  const graceBytes = after.unreferencedBytes - before.unreferencedBytes;
  const at = { group: 'cluster', row } as const;
  return [
    ...measurements,
    { ...at, metric: 'putsPerGb', value: (after.objectsWritten - before.objectsWritten) / gigabytes },
    { ...at, metric: 'rowsPerGb', value: (after.rows - before.rows) / gigabytes },
    { ...at, metric: 'graceMegabytesPerGb', value: graceBytes / 1e6 / gigabytes },
    { ...at, metric: 'walMegabytesPerGb', value: (after.walBytes - before.walBytes) / 1e6 / gigabytes },
  ];
}

/** Waits until no more objects are written. */
async function untilMerged(server: Server): Promise<void> {
  let before = -1;
  for (
    let now = await server.storageUsage?.();
    now && now.objectsWritten !== before;
    now = await server.storageUsage?.()
  ) {
    before = now.objectsWritten;
    await delay(MERGE_WAIT_MS);
  }
}

/** Returns the time from SIGKILL of the leader until the next record is acknowledged, in ms. */
async function measureFailover(server: Server): Promise<number> {
  await using kafka = connect({ brokers: [server.address] });
  const { brokers } = await kafka.admin.cluster.describe();
  const topic = 'led';
  await kafka.admin.topics.create({ topic, partitions: brokers.length, replicationFactor: brokers.length });
  // Spare the first broker, which is the only controller of the Kafka cluster.
  const first = Math.min(...brokers.map(({ id }) => id));
  const { partitions } = await kafka.admin.topics.describe(topic);
  const { partition, leader } = partitions.find((each) => each.leader !== first)!;
  const producer = kafka.producer();
  for (let i = 0; i < WARMUP_RECORDS; i++) await producer.send(topic, { partition, value: 'before' });
  process.kill(findListenerPid(brokers.find(({ id }) => id === leader)!.port, server.pids()), 'SIGKILL');
  const killedAt = performance.now();
  await producer.send(topic, { partition, value: 'after' });
  return performance.now() - killedAt;
}
