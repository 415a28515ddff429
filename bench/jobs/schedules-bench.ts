// `npm run bench -- schedules`: measures what distant schedules cost one broker, and how late it delivers.
//
// The baseline for memory is the same broker after the same records as direct sends, because a broker's
// resident memory also depends on its caches. Both are measured while running, and after a restart.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Kafka } from '@moldau/client';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { cpuSeconds, memory, pin } from '../../test/harness/process-tree.ts';
import { percentile } from '../measurement.ts';
import { OUT_FLAG, readOptions, rejectOptions } from '../options.ts';
import { type Cells, log, number, page, table, today, writeReport } from '../report.ts';
import { moldauInstalled } from '../systems/moldau.ts';
import { LOAD_CORE, type Server, type System } from '../systems/system.ts';

const FLAGS = {
  pending: flag.text('the numbers of distant schedules (default: 50000,500000,5000000)', 'N,...'),
  seconds: flag.integer('for how long records become due', 15),
  out: OUT_FLAG,
};
const TOPIC = 'reminders';
const VALUE = new Uint8Array(200);
const DAY_MS = 86_400_000;
const CHUNK = 5000;
const DUE_PER_MS = 5;
/** Longer than the pause between two compactions. */
const SETTLE_MS = 16_000;
const IDLE_CPU_SECONDS = 1;

/** Returns the path of the report. */
export async function schedulesBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- schedules [FLAG...]', FLAGS, args);
  const sizes = (options.pending ?? '50000,500000,5000000').split(',').map(Number);
  if (!sizes.every((size) => Number.isInteger(size) && size > 0))
    rejectOptions(`--pending ${options.pending}: expected positive integers`);
  const system = await moldauInstalled(root);
  pin([process.pid], LOAD_CORE);
  const rows: Cells[] = [];
  for (const size of sizes) {
    const direct = await measure(system, join(dataDir, 'direct'), size, undefined);
    const { runningMb, peakMb, restartedMb, resumeMs, lateness } = await measure(
      system,
      join(dataDir, 'scheduled'),
      size,
      options.seconds,
    );
    const added = (mb: number, baseMb: number): string => `${number(mb - baseMb, 0)} (${number(mb, 0)})`;
    const late = [0.5, 0.99, 1].map((fraction) => number(percentile(lateness, fraction), 0)).join(', ');
    const resume = number(resumeMs / 1000, 1);
    rows.push([
      number(size, 0),
      added(runningMb, direct.runningMb),
      added(peakMb, direct.peakMb),
      added(restartedMb, direct.restartedMb),
      resume,
      late,
    ]);
    log(rows.at(-1)!.join(' | '));
  }
  const header = [
    'Distant schedules',
    'Additional MB while running (total)',
    'At the peak',
    'Additional MB after a restart (total)',
    'Seconds from the restart to the first delivery',
    'Lateness at 5,000/s in ms: p50, p99, maximum',
  ];
  const md = page(
    `# Scheduled delivery (${today()})`,
    'Records of 200 bytes. See [the method](../README.md#job-queues-and-schedules).',
    table(header, rows),
  );
  return writeReport(options.out, `${today()}-schedules`, { md });
}

/** @param dueSeconds undefined for the baseline, which sends the records directly */
async function measure(system: System, dir: string, size: number, dueSeconds: number | undefined) {
  const isScheduled = dueSeconds !== undefined;
  const first = await system.start(dir);
  let kafka = connect({ brokers: [first.address] });
  await kafka.admin.topics.create({ topic: TOPIC, partitions: 1 });
  const producer = kafka.producer();
  const newRecord = () => ({
    value: VALUE,
    ...(isScheduled && { delay: DAY_MS * (1 + 364 * Math.random()) }),
  });
  for (let sent = 0; sent < size; sent += CHUNK)
    await producer.sendMany(TOPIC, Array.from({ length: Math.min(CHUNK, size - sent) }, newRecord));
  const runningMb = await settledMb(first);
  const peakMb = memory(first.pids()).peak / 2 ** 20;
  if (isScheduled) await producer.send(TOPIC, { value: VALUE, delay: 500 });
  await first.stop(0);
  await kafka.close({ timeout: 0 }).catch(() => {});
  await sleep(500);

  const restartedAtMs = performance.now();
  const second = await system.start(dir);
  kafka = connect({ brokers: [second.address] });
  try {
    if (isScheduled) await receive(kafka, 0, 1, () => {});
    const resumeMs = performance.now() - restartedAtMs;
    const restartedMb = await settledMb(second);
    return {
      runningMb,
      peakMb,
      restartedMb,
      resumeMs,
      lateness: isScheduled ? await measureLateness(kafka, dueSeconds) : [],
    };
  } finally {
    await kafka.close();
    await second.stop();
    rmSync(dir, { recursive: true });
  }
}

/** Returns the resident memory once the broker is idle, which includes the end of a compaction. */
async function settledMb(server: Server): Promise<number> {
  for (let before = -Infinity, now = cpuSeconds(server.pids()); now - before > IDLE_CPU_SECONDS;) {
    await sleep(SETTLE_MS);
    [before, now] = [now, cpuSeconds(server.pids())];
  }
  return memory(server.pids()).resident / 2 ** 20;
}

/** Schedules records while earlier ones become due. Returns the ms from each due time to the consumer. */
async function measureLateness(kafka: Kafka, seconds: number): Promise<number[]> {
  const [lateness, producer, count] = [[] as number[], kafka.producer(), seconds * 1000 * DUE_PER_MS];
  const received = receive(kafka, 1, count, (timestamp) => lateness.push(Date.now() - timestamp));
  const startMs = Date.now();
  for (let sent = 0; sent < count; sent += 100) {
    await sleep(Math.max(0, startMs + sent / DUE_PER_MS - Date.now()));
    const records = Array.from({ length: 100 }, (_, index) => {
      const deliverAt = startMs + 5000 + Math.floor((sent + index) / DUE_PER_MS);
      return { value: VALUE, deliverAt, timestamp: deliverAt };
    });
    await producer.sendMany(TOPIC, records);
  }
  await received;
  return lateness;
}

async function receive(kafka: Kafka, offset: number, count: number, onRecord: (timestamp: number) => void) {
  await using consumer = kafka.consumer({ assign: [{ topic: TOPIC, partition: 0, offset }] });
  let left = count;
  for await (const { timestamp } of consumer) {
    onRecord(timestamp);
    if (--left === 0) return;
  }
}
