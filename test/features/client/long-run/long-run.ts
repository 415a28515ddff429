// Runs each kind of consumer in its own process, in real time and with default configs. It passes if every
// consumer gets every record. A run of 30 minutes looks like this:
//
//   minute   0                     10         22                    30
//            burst, a record per 5 s | idle     | a record per 5 s, burst
//
// The idle period is longer than the timeouts of idle connections and of unused metadata.
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { poll, ProgramProcess } from '@moldau/runtime/test-support';
import { startMoldau } from '../../../harness/broker-under-test.ts';
import { KafkaProcess, SHARE_GROUP_CONFIGS } from '../../../harness/kafka-process.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { installKafka } from '../../../compatibility/interop/java/tools.ts';
import type { Suite } from '../../../harness/suite.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import { COPY_TOPIC, KINDS, PARTITIONS, TOPIC } from './workload.ts';

const MINUTE_MS = 60_000;
/** A longer run has larger bursts. */
const BURST_RECORDS_PER_MINUTE = 2;
const INTERVAL_MS = 5000;

export async function longRun(suite: Suite, on: 'moldau' | 'kafka', minutes: number): Promise<void> {
  await using running = suite.cleanup.use(new AsyncDisposableStack());
  const startedAt = performance.now();
  const broker = await (on === 'kafka'
    ? KafkaProcess.start(await installKafka(), suite.scratchDirectory(), SHARE_GROUP_CONFIGS)
    : startMoldau([]));
  running.defer(async () => void (await broker.stop('SIGTERM')));
  const { bootstrap } = broker;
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
    const seen: string[] = [];
    const errors: string[] = [];
    const command = [process.execPath, join(import.meta.dirname, 'worker.ts'), bootstrap, kind];
    const program = new ProgramProcess({
      name: kind,
      command,
      onLine: (line) => seen.push(line),
      onErrorLine: (line) => errors.push(line),
    });
    running.defer(() => program.kill());
    return { kind, seen, errors };
  });
  const sent = await produce(bootstrap, minutes);
  const isComplete = ({ seen }: { readonly seen: string[] }): boolean => new Set(seen).size === sent;
  const progress = (): string => workers.map(({ seen }) => new Set(seen).size).join();
  await poll(() => workers.every(isComplete), { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 1000, progress });
  for (const worker of workers) {
    const { kind, seen, errors } = worker;
    const distinct = new Set(seen).size;
    const isOk = isComplete(worker) && (kind !== 'exactly-once' || seen.length === sent);
    const counts = `${distinct} of ${sent} records, ${seen.length - distinct} repeated`;
    suite.record(`${on} long run: ${kind}`, isOk ? 'passed' : 'failed', {
      ms: performance.now() - startedAt,
      detail: [counts, ...errors].join('\n'),
      replay: { part: 'long-run', on },
    });
  }
}

/** Resolves to the number of records, whose values are 0, 1 and so on. */
async function produce(bootstrap: string, minutes: number): Promise<number> {
  await using kafka = connect({ brokers: bootstrap.split(',') });
  const producer = kafka.producer();
  let count = 0;
  const send = () => producer.send(TOPIC, { key: `${count}`, value: `${count++}` });
  const burst = () =>
    Promise.all(Array.from({ length: Math.ceil(BURST_RECORDS_PER_MINUTE * minutes) }, send));
  const startMs = performance.now();
  await burst();
  for (let elapsed = 0; elapsed < 1; elapsed = (performance.now() - startMs) / (minutes * MINUTE_MS)) {
    if (elapsed < 10 / 30 || elapsed > 22 / 30) await send();
    await stimulusDelay(INTERVAL_MS);
  }
  await burst();
  return count;
}
