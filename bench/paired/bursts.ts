// Loads of about one second each. They use librdkafka, because a JVM would need that long to start.
import type { LibrdkafkaLoad } from '../load-librdkafka.ts';
import type { Metric } from '../measurement.ts';

export interface Burst {
  readonly row: string;
  readonly topic: string;
  readonly metric: Metric;
  run(load: LibrdkafkaLoad, address: string): Promise<number>;
}

/** Mimics the default requests of the Java producer. */
const JAVA_PRODUCER_CONFIGS = ['batch.size=16384', 'max.in.flight=5'];
/** Number of discarded bursts. The consume bursts read the records that these wrote. */
export const WARMUP_BURSTS = 4;

const SHAPES = [
  { title: '1 KB, batches of 1 MB', bytes: 1_024, records: 100_000, configs: [] },
  { title: '100 B, batches of 16 KB', bytes: 100, records: 200_000, configs: JAVA_PRODUCER_CONFIGS },
  { title: '1 KB, batches of 16 KB', bytes: 1_024, records: 20_000, configs: JAVA_PRODUCER_CONFIGS },
  { title: '10 KB, batches of 16 KB', bytes: 10_240, records: 2_000, configs: JAVA_PRODUCER_CONFIGS },
];
const PACE = { perSecond: 1_000, recordSize: 1_024, warmupSeconds: 0, seconds: 1 };

export const BURSTS: readonly Burst[] = [
  ...SHAPES.flatMap(({ title, bytes, records, configs }, index): Burst[] => {
    const topic = `shape-${index}`;
    const metric = 'recordsPerSecond';
    return [
      {
        row: `${title}: produce`,
        topic,
        metric,
        run: (load, address) => load.produce(address, topic, bytes, records, configs),
      },
      {
        row: `${title}: consume`,
        topic,
        metric,
        run: (load, address) => load.consume(address, topic, WARMUP_BURSTS * records),
      },
    ];
  }),
  {
    row: '1,000 records/s of 1 KB',
    topic: 'paced',
    metric: 'endToEndP50',
    run: async (load, address) => (await load.latency(address, 'paced', PACE)).endToEnd.p50,
  },
];
