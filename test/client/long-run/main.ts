// `npm run suite -- client-long-run [--minutes 30] [--on moldau|kafka]...` runs each kind of consumer in its
// own process, in real time and with default configs. It passes if every consumer gets every record.
//
//   minute   0                     10         22                    30
//            burst, a record per 5 s | idle     | a record per 5 s, burst
//
// The idle period is longer than the timeouts of idle connections and of unused metadata.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '@moldau/client';
import { ProgramProcess } from '@moldau/runtime/test-support';
import { startMoldau } from '../../harness/broker-under-test.ts';
import { KafkaProcess } from '../../harness/kafka-process.ts';
import { installKafka } from '../../interop/java/tools.ts';
import { COPY_TOPIC, KINDS, PARTITIONS, TOPIC } from './workload.ts';

const MINUTE_MS = 60_000;
const BURST_RECORDS = 60;
const INTERVAL_MS = 5000;
/** The share consumer needs two minutes for a burst. */
const DRAIN_MS = 6 * MINUTE_MS;
/** Kafka's defaults require three brokers. */
const ONE_NODE_CONFIGS = [
  'share.coordinator.state.topic.replication.factor=1',
  'share.coordinator.state.topic.min.isr=1',
];

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '30' },
    on: { type: 'string', multiple: true, default: ['moldau', 'kafka'] },
  },
});
const durationMs = Number(values.minutes) * MINUTE_MS;
if (!(durationMs > 0) || values.on.some((target) => target !== 'moldau' && target !== 'kafka')) {
  process.stderr.write('usage: npm run suite -- client-long-run [--minutes N] [--on moldau|kafka]...\n');
  process.exit(2);
}

/** Resolves to the number of records, whose values are 0, 1 and so on. */
async function produce(bootstrap: string): Promise<number> {
  await using kafka = connect({ brokers: bootstrap.split(',') });
  const producer = kafka.producer();
  let count = 0;
  const send = () => producer.send(TOPIC, { key: `${count}`, value: `${count++}` });
  const burst = () => Promise.all(Array.from({ length: BURST_RECORDS }, send));
  const startMs = performance.now();
  await burst();
  for (let elapsed = 0; elapsed < 1; elapsed = (performance.now() - startMs) / durationMs) {
    if (elapsed < 10 / 30 || elapsed > 22 / 30) await send();
    await sleep(INTERVAL_MS);
  }
  await burst();
  return count;
}

/** Resolves to the number of consumers that missed a record. */
async function run(target: string, bootstrap: string): Promise<number> {
  {
    await using kafka = connect({ brokers: bootstrap.split(',') });
    for (const topic of [TOPIC, COPY_TOPIC])
      await kafka.admin.topics.create({ topic, partitions: PARTITIONS });
    await kafka.admin.configs.alter({
      type: 'group',
      name: 'share',
      set: { 'share.auto.offset.reset': 'earliest' },
    });
  }
  const workers = KINDS.map((kind) => {
    const [seen, errors]: [string[], string[]] = [[], []];
    const command = [process.execPath, join(import.meta.dirname, 'worker.ts'), bootstrap, kind];
    const program = new ProgramProcess({
      name: kind,
      command,
      onLine: (line) => seen.push(line),
      onErrorLine: (line) => errors.push(line),
    });
    return { kind, seen, errors, program };
  });
  try {
    const sent = await produce(bootstrap);
    const isComplete = ({ seen }: { readonly seen: string[] }): boolean => new Set(seen).size === sent;
    for (let waitedMs = 0; waitedMs < DRAIN_MS && !workers.every(isComplete); waitedMs += 1000)
      await sleep(1000);
    let failed = 0;
    for (const worker of workers) {
      const { kind, seen, errors } = worker;
      const distinct = new Set(seen).size;
      const isOk = isComplete(worker) && (kind !== 'exactly-once' || seen.length === sent);
      const counts = `${distinct} of ${sent} records, ${seen.length - distinct} repeated`;
      process.stdout.write(
        `${isOk ? 'ok    ' : 'FAILED'} ${target} ${kind}: ${counts}\n${errors.map((line) => `    ${line}\n`).join('')}`,
      );
      if (!isOk) failed++;
    }
    return failed;
  } finally {
    await Promise.all(workers.map(({ program }) => program.kill()));
  }
}

async function runOn(target: string): Promise<number> {
  const data = await mkdtemp(join(tmpdir(), 'moldau-long-run-'));
  const broker = await (target === 'kafka'
    ? KafkaProcess.start(await installKafka(), data, ONE_NODE_CONFIGS)
    : startMoldau([]));
  try {
    return await run(target, broker.bootstrap);
  } finally {
    await broker.stop('SIGTERM');
    await rm(data, { recursive: true, force: true });
  }
}

const failed = (await Promise.all(values.on.map(runOn))).reduce((sum, count) => sum + count, 0);
process.stdout.write(`${values.on.length * KINDS.length - failed} passed, ${failed} failed\n`);
process.exitCode = failed === 0 ? 0 : 1;
