// Produce and consume scenarios with the Java client's load generators, which represent most real clients.
import type { Group, Measurement } from '../measurement.ts';
import { memory } from '../../test/harness/process-tree.ts';
import type { Server, System } from '../systems/system.ts';
import {
  type Bench,
  produceAmount,
  type RecordSize,
  type Scenario,
  SIZES,
  throughput,
  withCpu,
  withDataDir,
  withServer,
} from './scenario.ts';

const WARMUP_TOPIC = 'warmup';
/** Enough for a JVM to compile its produce and fetch paths. */
const WARMUP_RECORDS = 400_000;
const WARMUP_RECORD_BYTES = 1_024;

/** Warms up the server's produce and fetch paths until they reach a steady speed. */
async function warmUp(server: Server, bench: Bench): Promise<void> {
  const records = Math.ceil(WARMUP_RECORDS * bench.scale);
  await bench.java.createTopic(server.address, WARMUP_TOPIC, 1);
  const amount = { recordSize: WARMUP_RECORD_BYTES, records, warmupRecords: 0 };
  await bench.java.produce(server.address, { topic: WARMUP_TOPIC, ...amount });
  await bench.java.consume(server.address, WARMUP_TOPIC, records);
}

interface Cell {
  readonly size: RecordSize;
  readonly partitions: number;
  readonly produceGroup: Group;
  readonly consumeGroup: Group;
}

async function measure(cell: Cell, server: Server, bench: Bench): Promise<Measurement[]> {
  const { size, partitions, produceGroup, consumeGroup } = cell;
  const amount = produceAmount(size, bench.scale);
  const topic = `java-${size.bytes}-${partitions}`;
  const count = partitions.toLocaleString('en');
  const row = `Java, ${size.title}, ${count} ${partitions === 1 ? 'partition' : 'partitions'}`;
  await bench.java.createTopic(server.address, topic, partitions);
  const produced = await withCpu(server, () => bench.java.produce(server.address, { topic, ...amount }));
  const measurements = throughput(produceGroup, `${row}: produce`, {
    ...amount,
    recordsPerSecond: produced.result.recordsPerSecond,
    cpu: produced.cpu,
  });
  if (bench.isSelected(consumeGroup)) {
    const consumed = await withCpu(server, () => bench.java.consume(server.address, topic, amount.records));
    const load = { ...amount, recordsPerSecond: consumed.result, cpu: consumed.cpu };
    measurements.push(...throughput(consumeGroup, `${row}: consume`, load));
  }
  return measurements;
}

function cells(list: readonly Cell[], peak: { group: Group; row: string }) {
  return (system: System, bench: Bench): Promise<Measurement[]> =>
    withDataDir(bench.dataDir, () =>
      withServer(system, bench.dataDir, async (server) => {
        await warmUp(server, bench);
        const measurements: Measurement[] = [];
        for (const cell of list) measurements.push(...(await measure(cell, server, bench)));
        const value = memory(server.pids()).peak / 1e6;
        return [...measurements, { ...peak, metric: 'peakMegabytes', value }];
      }),
    );
}

/** One scenario per record size, with 1 and 12 partitions. */
export const javaScenarios: readonly Scenario[] = SIZES.map((size) => ({
  name: `Java ${size.title}`,
  groups: ['produce', 'consume'],
  run: cells(
    [1, 12].map((partitions) => ({ size, partitions, produceGroup: 'produce', consumeGroup: 'consume' })),
    { group: 'produce', row: `Java, ${size.title}, 1 and 12 partitions` },
  ),
}));

/** All record sizes with 1,000 partitions. */
export const partitionsScenario: Scenario = {
  name: 'Java 1,000 partitions',
  groups: ['partitions'],
  run: cells(
    SIZES.map((size) => ({
      size,
      partitions: 1_000,
      produceGroup: 'partitions',
      consumeGroup: 'partitions',
    })),
    { group: 'partitions', row: 'Java, 1,000 partitions' },
  ),
};
