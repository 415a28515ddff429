// The rows that run on a single broker, in the order of their measurement.
import { globSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { startChild } from '../child.ts';
import { deviceBytesWritten } from '../machine.ts';
import type { Values } from '../measurement.ts';
import { memory } from '../../test/harness/process-tree.ts';
import { withNewServer } from '../systems/with-server.ts';
import { isKafka, type Server } from '../systems/system.ts';
import { deviceLimit, pacedSyncs, RECORD_BYTES } from './limits.ts';
import { READ_ROWS, WIDE_ROWS } from './read-rows.ts';
import { SERVICE_ROWS, TLS_SERVICE_ROWS } from './service-rows.ts';
import { JAVA_BATCH_RECORDS, JAVA_REQUESTS, produceWithJava, type Row, type Session } from './session.ts';
import { TLS_ROWS } from './tls-rows.ts';

const MEGABYTE = 1e6;
/** Moldau collects its startup garbage after 10 s. */
const IDLE_MS = 15_000;
const PARTITIONS = 12;
const ZSTD_BATCH_BYTES = 128 * 1024;
const CONSUMED_RECORDS = 1_000_000;
/** Several times the amount that starts a checkpoint. */
const DEVICE_RECORDS = 300_000;
/** Without idempotence, librdkafka has no effective limit, so the probe syncs 8 MB at a time. */
const LARGE_WRITES = { requests: 1, recordsPerRequest: 8_192 };

const idleMemory: Row = {
  id: 'idle-memory',
  title: 'Idle, all processes (`npm start` for Moldau)',
  needsFreshServer: true,
  async measure(session) {
    const resident = (pids: readonly number[]): number => memory(pids).resident / MEGABYTE;
    const idle = async (server: Server): Promise<void> => {
      await session.wait(IDLE_MS);
      session.record({ idleMegabytes: resident(server.pids()) });
    };
    const throughNpm = session.setup.throughNpm(session.system);
    if (throughNpm === undefined) return await idle(session.server);
    const bareNode = startChild([process.execPath, '-e', 'setInterval(() => {}, 1000)']);
    try {
      await withNewServer(throughNpm, session.otherDir, idle);
      if (session.measuresLimits) session.record({ bareNodeMegabytes: resident([bareNode.pid]) });
    } finally {
      await bareNode.stop(0);
    }
  },
};

/** A request has one batch for each partition, so the number of partitions determines its size. */
function javaRow(id: string, partitions: number): Row {
  return {
    id,
    title: `Java default producer, ${partitions === 1 ? 'one partition' : `${partitions} partitions`}`,
    usesJava: true,
    comparesDurability: true,
    async measure(session) {
      const topic = await session.createTopic(id, partitions);
      await session.atFullSpeed(50_000, (records) => produceWithJava(session, topic, records));
      const inFlight = { requests: JAVA_REQUESTS, recordsPerRequest: partitions * JAVA_BATCH_RECORDS };
      await session.limit(() => deviceLimit(session.setup.dataDir, inFlight));
    },
  };
}

/** Produces JSON events. The first tenth is excluded, because it includes the time to connect. */
export async function produceCompressed(session: Session, topic: string, records: number): Promise<Values> {
  const { java, eventsFile } = session.setup;
  const { recordsPerSecond, p50Ms, p99Ms } = await java.produce(session.address, {
    topic,
    records,
    warmupRecords: Math.floor(records / 10),
    recordSize: RECORD_BYTES,
    payloadFile: eventsFile,
    configs: ['compression.type=zstd', `batch.size=${ZSTD_BATCH_BYTES}`],
  });
  return { recordsPerSecond, acknowledgedP50: p50Ms, acknowledgedP99: p99Ms };
}

const javaZstd: Row = {
  id: 'zstd',
  title: 'Java with zstd and 128 KB batches',
  usesJava: true,
  async measure(session) {
    const topic = await session.createTopic('zstd', PARTITIONS);
    await session.atFullSpeed(50_000, (records) => produceCompressed(session, topic, records));
    const batch = { requests: 1, recordsPerRequest: ZSTD_BATCH_BYTES / RECORD_BYTES };
    await session.limit(async () => ({ syncMs: (await deviceLimit(session.setup.dataDir, batch)).syncMs! }));
  },
};

function latencyRow(id: string, clients: string, load: 'jvm' | 'librdkafka'): Row {
  return {
    id,
    title: `1,000 records/s, ${clients}`,
    ...(load === 'jvm' ? { usesJava: true } : {}),
    async measure(session) {
      const { setup, pace } = session;
      const topic = await session.createTopic(id, 1);
      const measure = (seconds: number) =>
        session.latency(() => setup[load].latency(session.address, topic, { ...pace, seconds }));
      await session.whenWarm(
        () => measure(pace.seconds),
        () => measure(1),
      );
      await session.limit(() =>
        session.once(`paced syncs ${session.round}`, () => pacedSyncs(setup.dataDir, pace.seconds)),
      );
    },
  };
}

const durable: Row = {
  id: 'durable',
  title: 'librdkafka, one partition: produce',
  comparesDurability: true,
  async measure(session) {
    const { librdkafka, dataDir } = session.setup;
    const topic = await session.createTopic('durable', 1);
    await session.atFullSpeed(200_000, async (records) => ({
      recordsPerSecond: await librdkafka.produce(session.address, topic, RECORD_BYTES, records),
    }));
    await session.limit(() => deviceLimit(dataDir, LARGE_WRITES));
  },
};

const consume: Row = {
  id: 'consume',
  title: 'librdkafka, one partition: consume',
  async measure(session) {
    const { librdkafka } = session.setup;
    const topic = await session.createTopic('consume', 1);
    const records = session.scaled(CONSUMED_RECORDS);
    await librdkafka.produce(session.address, topic, RECORD_BYTES, records);
    await session.whenWarm(() =>
      session.withCpu(records, async () => ({
        recordsPerSecond: await librdkafka.consume(session.address, topic, records),
      })),
    );
  },
};

interface Written {
  readonly deviceBytes: number;
  readonly segmentBytes: number;
}

function totals({ dir }: Session, topic: string): Written {
  const segments = globSync(`**/${topic}-*/*.log`, { cwd: dir });
  const segmentBytes = segments.reduce((sum, file) => sum + statSync(join(dir, file)).size, 0);
  return { deviceBytes: deviceBytesWritten(dir), segmentBytes };
}

/**
 * Completes all deferred writes and returns the totals so far. Kafka defers only the kernel's writeback.
 * Moldau also defers its checkpoint, which a clean shutdown forces.
 */
async function flush(session: Session, topic: string): Promise<Written> {
  const { system, dir } = session;
  const needsRestart = !isKafka(system.name);
  if (needsRestart) await session.server.stop();
  await session.settle();
  const written = totals(session, topic);
  if (needsRestart) session.server = await system.start(dir);
  return written;
}

function deviceRow(id: string, partitions: number): Row {
  return {
    id,
    title: `Device writes, Java default producer, ${partitions.toLocaleString('en')} partitions`,
    usesJava: true,
    async measure(session) {
      const topic = await session.createTopic(`device${partitions}`, partitions);
      const records = session.scaled(DEVICE_RECORDS);
      const produced = records * RECORD_BYTES;
      await flush(session, topic);
      await session.eachRound(async () => {
        const start = totals(session, topic);
        const values = await session.withCores(() => produceWithJava(session, topic, records));
        const end = await flush(session, topic);
        // The shutdown checkpoint has a time limit. Bytes that it left in the WAL will be written once more.
        const pending = Math.max(0, produced - (end.segmentBytes - start.segmentBytes));
        return { ...values, deviceBytesPerByte: (end.deviceBytes - start.deviceBytes + pending) / produced };
      });
    },
  };
}

export const SINGLE_NODE_ROWS: readonly Row[] = [
  idleMemory,
  ...SERVICE_ROWS,
  javaRow('java', PARTITIONS),
  javaRow('java-1', 1),
  javaZstd,
  latencyRow('latency-java', 'Java clients', 'jvm'),
  latencyRow('latency-librdkafka', 'librdkafka', 'librdkafka'),
  durable,
  consume,
  ...READ_ROWS,
  // These rows restart Moldau, and many partitions slow Kafka down, so they come last.
  deviceRow('device', PARTITIONS),
  deviceRow('device-1000', 1_000),
  ...WIDE_ROWS,
  // These rows replace the server.
  ...TLS_SERVICE_ROWS,
  ...TLS_ROWS,
];
