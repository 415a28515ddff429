// Produces and consumes many records in one process and checks that the heap does not grow.
//
//   node tools/run.mjs test/client/faults/soak.ts [--records 10000000] [--bootstrap host:port]
import { parseArgs } from 'node:util';
import { connect } from '@moldau/client';
import { runningKafka, startMoldau } from '../clusters.ts';
import { memoryInUse, memoryTrend, mib, type Sample } from './memory-trend.ts';

const { values } = parseArgs({
  options: { records: { type: 'string', default: '10000000' }, bootstrap: { type: 'string' } },
});
const total = Number(values.records);
/** The number of records between two memory samples. */
const SAMPLE_INTERVAL = Math.max(1, Math.floor(total / 40));
const VALUE = Buffer.alloc(100, 'x');
/**
 * The maximum number of records that are sent but not yet read. More would make this a test of the broker's
 * disk.
 */
const MAX_AHEAD = 200_000;
const print = (line: string): void => void process.stdout.write(`${line}\n`);

const cluster = values.bootstrap === undefined ? await startMoldau() : runningKafka(values.bootstrap);
const kafka = connect({ brokers: cluster.bootstrap.split(','), clientId: 'soak' });
const topic = `soak-${Date.now().toString(36)}`;
await kafka.admin.topics.create({ topic, partitions: 6, configs: { 'retention.bytes': 64 * 1024 * 1024 } });

const samples: Sample[] = [];
const begin = performance.now();
let read = 0;
let resume: (() => void) | undefined;

function* records() {
  for (let i = 0; i < total; i++) yield { value: VALUE };
}

async function* throttledRecords() {
  let sent = 0;
  for (const record of records()) {
    if (sent++ - read > MAX_AHEAD) await new Promise<void>((resolve) => (resume = resolve));
    yield record;
  }
}

async function consume(): Promise<void> {
  const consumer = kafka.consumer({ topics: [topic], group: topic, from: 'earliest' });
  let next = SAMPLE_INTERVAL;
  for await (const { records: batch } of consumer.batches()) {
    read += batch.length;
    resume?.();
    if (read >= next) {
      next += SAMPLE_INTERVAL;
      samples.push({ atMs: performance.now() - begin, bytes: memoryInUse() });
    }
    if (read >= total) break;
  }
  await consumer.close();
}

const producer = kafka.producer();
const consumed = consume();
await producer.sendMany(topic, throttledRecords());
await consumed;
const elapsedSeconds = (performance.now() - begin) / 1000;
const trend = memoryTrend(samples);
print(
  `soak: ${total} records in ${elapsedSeconds.toFixed(0)} s; memory ${samples.map(({ bytes }) => mib(bytes).replace(' MiB', '')).join(' ')} MiB; ` +
    `resident ${mib(process.memoryUsage.rss())}`,
);
await kafka.close();
await cluster.stop();
if (trend?.flat !== true)
  print(`VIOLATION memory has grown from ${mib(trend?.earlyBytes ?? 0)} to ${mib(trend?.lateBytes ?? 0)}`);
process.exit(trend?.flat === true ? 0 : 1);
