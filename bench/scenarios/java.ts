// Produce and consume scenarios with the Java client's load generators, which represent most real clients.
import type { Group, Measurement } from '../measurement.ts';
import type { Server } from '../systems/system.ts';
import {
  type Bench,
  onNewServer,
  peakMegabytes,
  produceAmount,
  type RecordSize,
  rowOf,
  type Scenario,
  SIZES,
  throughput,
  warmUpLoad,
} from './scenario.ts';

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
  const produced = await throughput(server, amount, () =>
    bench.java.produce(server.address, { topic, ...amount }),
  );
  const measurements = rowOf(produceGroup, `${row}: produce`, produced);
  if (bench.isSelected(consumeGroup)) {
    const consume = () => bench.java.consume(server.address, topic, amount.records);
    measurements.push(...rowOf(consumeGroup, `${row}: consume`, await throughput(server, amount, consume)));
  }
  return measurements;
}

function cells(list: readonly Cell[], peak: { group: Group; row: string }) {
  return onNewServer(async (server, bench) => {
    const warmUp = warmUpLoad(bench.scale);
    await bench.java.createTopic(server.address, warmUp.topic, 1);
    await bench.java.produce(server.address, warmUp);
    await bench.java.consume(server.address, warmUp.topic, warmUp.records);
    const measurements: Measurement[] = [];
    for (const cell of list) measurements.push(...(await measure(cell, server, bench)));
    return [...measurements, ...rowOf(peak.group, peak.row, { peakMegabytes: peakMegabytes(server) })];
  });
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
