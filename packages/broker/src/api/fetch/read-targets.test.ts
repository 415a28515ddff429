// Tests fetches of partitions whose batches must be loaded from the storage of a cluster.
import assert from 'node:assert/strict';
import test from 'node:test';
import { sleep } from '@moldau/primitives';
import { concatRecords, recordsIn, testBatch } from '../../../test-support/batches.ts';
import { SimulatedMachines } from '../../../test-support/machines/simulated-machines.ts';
import { buildFetchRequest, createTopic, produce, sendFetch } from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';

const TOPIC = 'clicks';

/** Writes one record to each partition and restarts the broker, which empties its caches. */
async function connectAfterRestart(
  machines: SimulatedMachines,
  partitions: number,
): Promise<SimulatedClient> {
  await machines.startAll();
  const client = await machines.connect();
  await createTopic(client, TOPIC, partitions);
  for (let partition = 0; partition < partitions; partition++)
    await produce(client, TOPIC, testBatch(['old']), { partition });
  await machines.stop(0);
  await machines.start(0);
  await sleep(machines.scheduler.clock, 1000);
  return machines.connect();
}

/** Fetches partition `i` at `offsets[i]`, and returns the number of records of each partition. */
async function fetchCounts(client: SimulatedClient, offsets: readonly number[]): Promise<number[]> {
  const request = buildFetchRequest(TOPIC, 0, { maxWaitMs: 5000 });
  request.topics[0]!.partitions = offsets.map(
    (offset, partition) => buildFetchRequest(TOPIC, offset, { partition }).topics[0]!.partitions[0]!,
  );
  const { responses } = await sendFetch(client, request);
  return responses[0]!.partitions.map(({ records }) => recordsIn(concatRecords(records)).length);
}

test('a fetch loads all of its partitions with one query', async (t) => {
  const machines = new SimulatedMachines({ seed: 1, machines: 1 });
  const client = await machines.scheduler.run(connectAfterRestart(machines, 4));
  const lookups = t.mock.method(machines.sequencer, 'rowsOfMany').mock;
  assert.deepEqual(await machines.scheduler.run(fetchCounts(client, [0, 0, 0, 0])), [1, 1, 1, 1]);
  assert.equal(lookups.callCount(), 1);
});

test('a fetch returns records from memory without waiting for a partition that is being loaded', async () => {
  const machines = new SimulatedMachines({ seed: 1, machines: 1 });
  const { scheduler } = machines;
  const client = await scheduler.run(connectAfterRestart(machines, 2));
  await scheduler.run(produce(client, TOPIC, testBatch(['new']), { partition: 1 }));
  assert.deepEqual(await scheduler.run(fetchCounts(client, [0, 1])), [0, 1]);
  await scheduler.runFor(100);
  assert.deepEqual(await scheduler.run(fetchCounts(client, [0, 1])), [1, 1]);
});
