// Produces and consumes many records in one process and checks that the heap does not grow.
import { connect } from '@moldau/client';
import { memoryInUse, memoryTrend, mib, type Sample } from './memory-trend.ts';

const SAMPLES = 40;
const VALUE = Buffer.alloc(100, 'x');
/**
 * The maximum number of records that are sent but not yet read. Their memory must stay below the growth that
 * the check tolerates, because their number depends on the machine's load.
 */
const MAX_AHEAD = 20_000;

export async function soak(bootstrap: string, total: number) {
  await using kafka = connect({ brokers: bootstrap.split(','), clientId: 'soak' });
  const topic = `soak-${Date.now().toString(36)}`;
  await kafka.admin.topics.create({ topic, partitions: 6, configs: { 'retention.bytes': 64 * 1024 * 1024 } });
  const samples: Sample[] = [];
  let read = 0;
  let resume: (() => void) | undefined;
  await Promise.all([consume(), kafka.producer().sendMany(topic, throttledRecords())]);
  const trend = memoryTrend(samples);
  const growth = `memory has grown from ${mib(trend?.earlyBytes ?? 0)} to ${mib(trend?.lateBytes ?? 0)}`;
  return {
    summary: `${samples.map(({ bytes }) => mib(bytes)).join(', ')}; resident ${mib(process.memoryUsage.rss())}`,
    violations: trend?.flat === true ? [] : [trend === undefined ? 'too few samples' : growth],
  };

  async function* throttledRecords() {
    for (let sent = 0; sent < total; sent++) {
      if (sent - read > MAX_AHEAD) await new Promise<void>((resolve) => (resume = resolve));
      yield { value: VALUE };
    }
  }

  async function consume(): Promise<void> {
    await using consumer = kafka.consumer({ topics: [topic], group: topic, from: 'earliest' });
    for await (const { records } of consumer.batches()) {
      read += records.length;
      resume?.();
      if (read >= ((samples.length + 1) * total) / SAMPLES)
        samples.push({ atMs: performance.now(), bytes: memoryInUse() });
      if (read >= total) break;
    }
  }
}
