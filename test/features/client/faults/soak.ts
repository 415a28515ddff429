// Produces and consumes many records in one process and checks that the heap does not grow.
import { connect, type Kafka } from '@moldau/client';
import { flag } from '../../../harness/flags.ts';
import { Suite } from '../../../harness/suite.ts';
import { runningKafka, startMoldau } from '../clusters.ts';
import { memoryInUse, memoryTrend, mib, type Sample } from './memory-trend.ts';

const suite = new Suite('client-soak', {
  records: flag.integer('the number of records', 10_000_000),
  bootstrap: flag.text('uses a running broker', 'HOST:PORT'),
});
const { records: total, bootstrap } = suite.flags;
/** The number of records between two memory samples. */
const SAMPLE_INTERVAL = Math.max(1, Math.floor(total / 40));
const VALUE = Buffer.alloc(100, 'x');
/**
 * The maximum number of records that are sent but not yet read. More would make this a test of the broker's
 * disk.
 */
const MAX_AHEAD = 200_000;

const samples: Sample[] = [];
let read = 0;
let resume: (() => void) | undefined;

async function* throttledRecords() {
  for (let sent = 0; sent < total; sent++) {
    if (sent - read > MAX_AHEAD) await new Promise<void>((resolve) => (resume = resolve));
    yield { value: VALUE };
  }
}

async function consume(kafka: Kafka, topic: string): Promise<void> {
  const consumer = kafka.consumer({ topics: [topic], group: topic, from: 'earliest' });
  let next = SAMPLE_INTERVAL;
  for await (const { records: batch } of consumer.batches()) {
    read += batch.length;
    resume?.();
    if (read >= next) {
      next += SAMPLE_INTERVAL;
      samples.push({ atMs: performance.now(), bytes: memoryInUse() });
    }
    if (read >= total) break;
  }
  await consumer.close();
}

async function run() {
  const cluster = bootstrap === undefined ? await startMoldau() : runningKafka(bootstrap);
  suite.cleanup.defer(() => cluster.stop());
  await using kafka = connect({ brokers: cluster.bootstrap.split(','), clientId: 'soak' });
  const topic = `soak-${Date.now().toString(36)}`;
  await kafka.admin.topics.create({ topic, partitions: 6, configs: { 'retention.bytes': 64 * 1024 * 1024 } });
  await Promise.all([consume(kafka, topic), kafka.producer().sendMany(topic, throttledRecords())]);
  const trend = memoryTrend(samples);
  const growth = `memory has grown from ${mib(trend?.earlyBytes ?? 0)} to ${mib(trend?.lateBytes ?? 0)}`;
  return {
    summary: `${samples.map(({ bytes }) => mib(bytes)).join(', ')}; resident ${mib(process.memoryUsage.rss())}`,
    violations: trend?.flat === true ? [] : [trend === undefined ? 'too few samples' : growth],
  };
}

await suite.run(() => suite.test(`the heap does not grow over ${total} records`, run));
