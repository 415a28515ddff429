// Tests that a waiting reader still gets records when the byte budget is exhausted.

import assert from 'node:assert/strict';
import { it } from 'node:test';

import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster, type ScriptedPartition } from '../../../test-support/scripted/scripted-cluster.ts';
import type { Consumer, PartitionStream } from '../consumer-api.ts';
import { createConsumer } from '../consumer.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly partitions: readonly ScriptedPartition[];
  readonly consumer: Consumer;
}

const LARGE = 'x'.repeat(30_000);
const at = (partition: number): { topic: string; partition: number } => ({ topic: 't', partition });

/** Runs a test with four partitions. The first three together exceed the budget. */
function scenario(name: string, run: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      const partitions = cluster.topic(
        't',
        Array.from({ length: 4 }, () => ({ leader: 1, epoch: 3 })),
      );
      for (const index of [0, 1, 2]) partitions[index]!.write(`${index}${LARGE}`);
      await cluster.listen();
      const client = cluster.client();
      const assign = [0, 1, 2, 3].map(at);
      const consumer = createConsumer(client, { assign, from: 'earliest', bufferBytes: 64 * 1024 });
      consumer.start();
      await simulation.sleep(3_000);
      await run({ simulation, partitions, consumer });
      await consumer.close();
      await client.close();
    }),
  );
}

const first = ({ value }: IteratorResult<{ readonly value: unknown }, undefined>): string =>
  Buffer.from(value!.value as Uint8Array)
    .toString()
    .slice(0, 1);

scenario(
  'reads a partition while paused partitions fill the budget',
  async ({ simulation, partitions, consumer }) => {
    consumer.pause([0, 1, 2].map(at));
    partitions[3]!.write('3');
    const { clock } = simulation.scheduler;
    const before = clock.monotonic();
    assert.equal(first(await consumer[Symbol.asyncIterator]().next()), '3');
    // The record must arrive without waiting for a metadata refresh.
    assert.ok(clock.monotonic() - before < 1_000);
  },
);

scenario('reads a stream while unread streams fill the budget', async ({ partitions, consumer }) => {
  const streams: PartitionStream[] = [];
  for await (const stream of consumer.partitionStreams()) {
    streams.push(stream);
    if (streams.length === 4) break;
  }
  partitions[3]!.write('3', '4');
  partitions[3]!.write(`5${LARGE}`);
  partitions[3]!.write('6');
  const records = streams[3]![Symbol.asyncIterator]();
  let observed = '';
  for (let count = 0; count < 4; count++) observed += first(await records.next());
  assert.equal(observed, '3456');
});
