// The rows that run on three brokers, in the order of their measurement.
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '@moldau/client';
import type { Pace } from '../load/librdkafka.ts';
import { median, type Values } from '../measurement.ts';
import { backlogGrowth, type BacklogSample, isBacklogSteady } from '../merge-backlog.ts';
import { findListenerPid } from '../../test/harness/process-tree.ts';
import { type StoreCounts, storeCounts } from '../systems/latency-proxy.ts';
import { type ClusterStorage, isLoopback } from '../systems/system.ts';
import { clusterLimit, getLimit, pacedInserts, putLimit, RECORD_BYTES } from './limits.ts';
import { JAVA_BATCH_RECORDS, JAVA_REQUESTS, produceWithJava, type Row, type Session } from './session.ts';

const BROKERS = 3;
const PARTITIONS = 12;
const PRODUCERS = 16;
/**
 * An idempotent librdkafka producer has one request in flight per partition, not five: it compares its limit
 * of five with the number of records in flight (`rd_kafka_toppar_producer_serve`). A request holds
 * `batch.size` bytes, 1,000,000 by default, and a record takes 1,033.
 */
const LIBRDKAFKA_IN_FLIGHT = { requests: 1, recordsPerRequest: 967 };
const JAVA_IN_FLIGHT = {
  requests: BROKERS * JAVA_REQUESTS,
  recordsPerRequest: (PARTITIONS / BROKERS) * JAVA_BATCH_RECORDS,
};
/** Several times the size of a broker's caches. */
const BACKLOG_RECORDS = 400_000;
const WIDE_BACKLOG_RECORDS = 250_000;
const CATCH_UP_READERS = 2;
/** Few enough for every system to cache. Reading them is so fast that it is repeated. */
const HOT_RECORDS = 20_000;
const HOT_READS = 5;
/** A partition is merged after 5 to 10 s without writes. */
const MERGE_DELAY_MS = 10_000;
/** Enough that the start of a producer is a small part of its run. */
const STEADY_RUN_RECORDS = 100_000;
const MIN_STEADY_SECONDS = 30;
const MAX_STEADY_SECONDS = 480;
const MERGE_POLL_MS = 1_000;
const MAX_MERGE_POLLS = 20;
/**
 * A broker materializes its journal every 5 s, and runs a major garbage collection every 10 to 15 s. A round
 * of a latency row must include both. Otherwise its p99 depends on when it starts.
 */
const LATENCY_SECONDS = 15;
const LATENCY_WARMUP_SECONDS = 3;
const PACED_INSERT_SECONDS = 2;
const RECORDS_BEFORE_KILL = 100;
/** A broker takes over from another one only after it has held its own lease for a full lease period. */
const LEASE_PERIOD_MS = 6_500;

/** Returns the requests to the object store so far, or undefined for Kafka. */
function requests({ server: { storage } }: Session): Promise<StoreCounts | undefined> {
  return storage === undefined ? Promise.resolve(undefined) : storeCounts(storage.endpoint!);
}

/**
 * Waits until the merges that follow a write load are done, and vacuums PostgreSQL. Autovacuum would run up
 * to a minute later, and add its CPU time and its WAL to another row.
 */
async function finishWrites(session: Session): Promise<void> {
  if (session.server.storage === undefined) return;
  await session.wait(MERGE_DELAY_MS);
  for (let polls = 0; polls < MAX_MERGE_POLLS; polls++) {
    const before = await requests(session);
    await session.wait(MERGE_POLL_MS);
    if ((await requests(session))?.PUT.requests === before?.PUT.requests) break;
  }
  await session.server.vacuum?.();
}

/**
 * Records what a write load costs in requests and in PostgreSQL.
 * @param load resolves to the number of records that it wrote
 */
async function withCost(session: Session, load: () => Promise<number>): Promise<void> {
  await session.once('merges of the warm-up', () => finishWrites(session));
  const before = await session.server.storageUsage?.();
  const gigabytes = ((await load()) * RECORD_BYTES) / 1e9;
  const after = await session.server.storageUsage?.();
  if (before === undefined || after === undefined) return;
  session.record({
    dollarsPerTb: (1000 * (after.requestDollars - before.requestDollars)) / gigabytes,
    putsPerGb: (after.puts - before.puts) / gigabytes,
    walMegabytesPerGb: (after.walBytes - before.walBytes) / 1e6 / gigabytes,
  });
}

/**
 * Repeats a load without pauses until the merge backlog is steady. The rounds cannot show that, because
 * merging catches up between them.
 * @param load writes `records` records
 * @returns the number of records written
 */
async function untilBacklogIsSteady(
  session: Session,
  records: number,
  load: () => Promise<Values>,
): Promise<number> {
  if ((await session.mergeBacklog()) === undefined) return 0;
  const { scale } = session.setup;
  const startMs = performance.now();
  const hasRunFor = (seconds: number): boolean => performance.now() - startMs > 1000 * seconds * scale;
  const samples: BacklogSample[] = [];
  const rates: number[] = [];
  while (!hasRunFor(isBacklogSteady(samples) ? MIN_STEADY_SECONDS : MAX_STEADY_SECONDS)) {
    const { recordsPerSecond } = await load();
    if (recordsPerSecond !== undefined) rates.push(recordsPerSecond);
    const writtenBytes = (samples.length + 1) * records * RECORD_BYTES;
    samples.push({ writtenBytes, backlogBytes: (await session.mergeBacklog())! });
  }
  const growth = backlogGrowth(samples);
  if (growth !== undefined) session.record({ backlogGrowth: 100 * growth });
  if (rates.length > 0)
    session.record({ steadyRecordsPerSecond: median(rates.slice(Math.floor(rates.length / 2))) });
  if (scale >= 1 && !isBacklogSteady(samples))
    throw new Error(`the merge backlog was not steady after ${MAX_STEADY_SECONDS * scale} s`);
  return samples.length * records;
}

/**
 * Measures a producer at full speed. Its cost covers all rounds and the merges that follow them. The cost on
 * loopback is not worth that wait.
 */
async function measureWrites(
  session: Session,
  firstRecords: number,
  load: (records: number) => Promise<Values>,
): Promise<void> {
  const write = async (): Promise<number> => {
    const total = await session.atFullSpeed(firstRecords, load);
    const records = session.scaled(STEADY_RUN_RECORDS);
    return total + (await untilBacklogIsSteady(session, records, () => load(records)));
  };
  if (isLoopback(session.system.name)) return void (await write());
  await withCost(session, async () => {
    const records = await write();
    await finishWrites(session);
    return records;
  });
}

const limit = (
  session: Session,
  probe: (storage: ClusterStorage) => Promise<Values>,
  rounds?: number,
): Promise<void> => session.limit(() => probe(session.server.storage!), rounds);

const tailPace = ({ pace, setup }: Session): Pace => ({
  ...pace,
  warmupSeconds: Math.ceil(LATENCY_WARMUP_SECONDS * setup.scale),
  seconds: Math.ceil(LATENCY_SECONDS * setup.scale),
});

async function tailLatency(session: Session): Promise<Values> {
  const topic = await session.createTopic('tail', 1);
  // Kafka replicates one request per connection at a time. Without a limit, librdkafka sends a request for
  // each record, and three Kafka brokers on one core cannot keep up.
  const pace = { ...tailPace(session), maxInFlight: JAVA_REQUESTS };
  return await session.latency(() => session.setup.librdkafka.latency(session.address, topic, pace));
}

const latency: Row = {
  id: 'cluster-latency',
  title: '1,000 records/s, librdkafka',
  async measure(session) {
    const { perSecond, warmupSeconds, seconds } = tailPace(session);
    // This load is in a steady state, so its cost is counted only while it runs.
    await withCost(session, async () => {
      let runs = 0;
      await session.whenWarm(() => tailLatency(session).finally(() => runs++));
      const records = perSecond * (warmupSeconds + seconds);
      return runs * records + (await untilBacklogIsSteady(session, records, () => tailLatency(session)));
    });
    await limit(session, (storage) => pacedInserts(storage, PACED_INSERT_SECONDS), 1);
  },
};

const idempotent: Row = {
  id: 'cluster-librdkafka',
  title: 'librdkafka, idempotent, one partition',
  async measure(session) {
    const { librdkafka } = session.setup;
    const topic = await session.createTopic('idempotent', 1);
    await measureWrites(session, 20_000, async (records) => ({
      recordsPerSecond: await librdkafka.produceIdempotently(session.address, topic, RECORD_BYTES, records),
    }));
    await limit(session, (storage) => clusterLimit(storage, LIBRDKAFKA_IN_FLIGHT));
  },
};

const javaDefault: Row = {
  id: 'cluster-java',
  title: 'Java default producer, 12 partitions',
  usesJava: true,
  async measure(session) {
    const topic = await session.createTopic('java', PARTITIONS);
    await measureWrites(session, 20_000, (records) => produceWithJava(session, topic, records));
    await limit(session, (storage) => clusterLimit(storage, JAVA_IN_FLIGHT));
  },
};

const manyProducers: Row = {
  id: 'cluster-16',
  title: '16 Java default producers, 48 partitions',
  usesJava: true,
  async measure(session) {
    const topic = await session.createTopic('many', 48);
    await measureWrites(session, 48_000, async (total) => {
      const records = Math.ceil(total / PRODUCERS);
      const load = { topic, records, recordSize: RECORD_BYTES, warmupRecords: 0 };
      return { recordsPerSecond: await session.setup.jvm.produceTogether(session.address, load, PRODUCERS) };
    });
    await limit(session, putLimit, 1);
  },
};

const hotRead: Row = {
  id: 'hot-read',
  title: 'Read of the newest 20 MB',
  async measure(session) {
    const { librdkafka } = session.setup;
    await session.eachRound(async () => {
      const topic = await session.createTopic(`hot${session.round}`, 1);
      await librdkafka.produce(session.address, topic, RECORD_BYTES, HOT_RECORDS);
      const rates: number[] = [];
      while (rates.length < HOT_READS)
        rates.push(await librdkafka.consume(session.address, topic, HOT_RECORDS));
      return { recordsPerSecond: median(rates) };
    });
  },
};

interface Backlog {
  readonly topic: string;
  readonly records: number;
}

/** Fills one partition, once per session. */
function backlog(session: Session): Promise<Backlog> {
  return session.once('backlog', async () => {
    const topic = await session.createTopic('backlog', 1);
    const records = session.scaled(BACKLOG_RECORDS);
    await session.setup.librdkafka.produce(session.address, topic, RECORD_BYTES, records);
    await finishWrites(session);
    return { topic, records };
  });
}

/** Runs a load and adds the rate at which the brokers read from the object store meanwhile. */
async function withStoreReads(session: Session, load: () => Promise<Values>): Promise<Values> {
  const before = await requests(session);
  const start = performance.now();
  const values = await load();
  const seconds = (performance.now() - start) / 1000;
  const after = await requests(session);
  if (before === undefined || after === undefined) return values;
  return { ...values, storeReadMegabytesPerSecond: (after.GET.bytes - before.GET.bytes) / 1e6 / seconds };
}

const catchUp: Row = {
  id: 'catch-up',
  title: '1,000 records/s beside two catch-up readers',
  async measure(session) {
    const { topic, records } = await backlog(session);
    await session.eachRound(async () => {
      const done = new AbortController();
      // Each reader has its own part of the backlog, so that it cannot use what the other one has cached.
      const count = Math.floor(records / CATCH_UP_READERS);
      const readers = Promise.all(
        Array.from({ length: CATCH_UP_READERS }, (_, reader) =>
          session.setup.librdkafka.consumeUntil(done.signal, session.address, topic, reader * count, count),
        ),
      );
      const tail = withStoreReads(session, () => tailLatency(session)).finally(() => done.abort());
      await Promise.allSettled([tail, readers]);
      await readers;
      return await tail;
    });
  },
};

/**
 * Restarts Moldau's brokers before each read, which empties their caches. Kafka is not restarted. It reads
 * from the page cache, which a restart would not empty.
 */
async function measureColdReads(session: Session, records: number, read: () => Promise<number>) {
  await session.eachRound(async () => {
    await session.server.restartBrokers?.();
    await session.settle();
    return await session.withCpu(records, async () => ({ recordsPerSecond: await read() }));
  });
  await limit(session, (storage) => session.once(`get limit ${session.round}`, () => getLimit(storage)));
}

const coldRead: Row = {
  id: 'cold-read',
  title: 'Cold read, librdkafka, one partition',
  async measure(session) {
    const { topic, records } = await backlog(session);
    const read = () => session.setup.librdkafka.consume(session.address, topic, records);
    await measureColdReads(session, records, read);
  },
};

const wideColdRead: Row = {
  id: 'cold-read-1000',
  title: 'Cold read, Java, 1,000 partitions',
  usesJava: true,
  async measure(session) {
    const topic = await session.createTopic('wide', 1_000);
    const records = session.scaled(WIDE_BACKLOG_RECORDS);
    await produceWithJava(session, topic, records);
    await finishWrites(session);
    const read = () => session.setup.java.consume(session.address, topic, records);
    await measureColdReads(session, records, read);
  },
};

/** Returns the time from SIGKILL of a partition's leader until the next record is acknowledged, in ms. */
async function killLeader(session: Session): Promise<number> {
  const topic = await session.createTopic(`led${session.round}`, BROKERS);
  await using kafka = connect({ brokers: [session.address] });
  const { brokers } = await kafka.admin.cluster.describe();
  // Spare the first broker, which is the only controller of the Kafka cluster.
  const first = Math.min(...brokers.map(({ id }) => id));
  const { partitions } = await kafka.admin.topics.describe(topic);
  const { partition, leader } = partitions.find((each) => each.leader !== first)!;
  const producer = kafka.producer();
  for (let i = 0; i < RECORDS_BEFORE_KILL; i++) await producer.send(topic, { partition, value: 'before' });
  const { port } = brokers.find(({ id }) => id === leader)!;
  process.kill(findListenerPid(port, session.server.pids()), 'SIGKILL');
  const killedAt = performance.now();
  await producer.send(topic, { partition, value: 'after' });
  return performance.now() - killedAt;
}

const failover: Row = {
  id: 'failover',
  title: 'The leader is killed with SIGKILL',
  async measure(session) {
    const { server, setup } = session;
    // The benchmark cannot restart a Kafka broker. Kafka's failover time is set by its session timeout.
    const rounds = server.restartBrokers === undefined ? 1 : setup.rounds;
    await session.eachRound(async () => {
      if (server.restartBrokers !== undefined) await delay(LEASE_PERIOD_MS);
      const takeOverMs = await killLeader(session);
      await server.restartBrokers?.();
      return { takeOverMs };
    }, rounds);
  },
};

export const CLUSTER_ROWS: readonly Row[] = [
  idempotent,
  javaDefault,
  manyProducers,
  latency,
  hotRead,
  catchUp,
  coldRead,
  failover,
  // This many partitions would slow down the other rows. Kafka runs this row on its two remaining brokers.
  wideColdRead,
];
