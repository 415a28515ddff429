// End-to-end latency at a low rate: 1,000 records of 1 KB per second, one partition, acks=all.
import { run } from '../child.ts';
import { onNewServer, rowOf, type Scenario } from './scenario.ts';

const PACE = { perSecond: 1_000, recordSize: 1_024 };
const SECONDS = 20;
/**
 * A cold JVM on one core cannot sustain one request per record. It is warmed up with a throughput run first,
 * and then at the measured rate.
 */
const WARMUP_RECORDS = 500_000;
const WARMUP_SECONDS = 15;
const SYNC_TIMEOUT_MS = 120_000;
const ROW = 'librdkafka, 1,000 records/s of 1 KB';

export const latencyScenario: Scenario = {
  name: 'latency',
  groups: ['latency'],
  run: onNewServer(async (server, bench) => {
    await bench.java.createTopic(server.address, 'latency', 1);
    const load = bench.librdkafka();
    await bench.java.createTopic(server.address, 'warmup', 1);
    await load.produce(server.address, 'warmup', PACE.recordSize, WARMUP_RECORDS);
    await load.consume(server.address, 'warmup', WARMUP_RECORDS);
    // Otherwise the kernel would flush the warm-up data 30 s later, during the measurement.
    await run(['sync'], { timeoutMs: SYNC_TIMEOUT_MS });
    const { endToEnd, acknowledged } = await load.latency(server.address, 'latency', {
      ...PACE,
      warmupSeconds: WARMUP_SECONDS,
      seconds: Math.ceil(SECONDS * bench.scale),
    });
    return rowOf('latency', ROW, {
      endToEndP50: endToEnd.p50,
      endToEndP99: endToEnd.p99,
      endToEndP999: endToEnd.p999,
      acknowledgedP50: acknowledged.p50,
      acknowledgedP99: acknowledged.p99,
      acknowledgedP999: acknowledged.p999,
    });
  }),
};
