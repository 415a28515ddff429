// Tests what the fetcher asks of a broker, and how it reacts to responses without records.

import assert from 'node:assert/strict';
import { ErrorCode } from '@moldau/protocol';
import type { FetchRequest, PartitionData } from '@moldau/protocol/messages/fetch';
import {
  consume,
  PARTITION_0,
  type Scenario,
  scenario,
} from '../../../test-support/consumer/consumer-scenario.ts';
import { FETCH } from '../../../test-support/scripted/scripted-cluster.ts';
import type { Consumer } from '../consumer-api.ts';

/** Makes broker 1 respond after 400 ms, with these fields for the partition. */
function respondWith({ cluster, simulation }: Scenario, fields: Partial<PartitionData>): void {
  cluster.broker(1).on(FETCH, (request, _, reply) => {
    const response = cluster.fetch(1, request, (data) => ({ ...data, ...fields }));
    void simulation.sleep(400).then(() => reply(response));
  });
}

/** Runs the consumer, and collects the offsets that it receives and the code of its error. */
function collect(consumer: Consumer): (number | string)[] {
  const received: (number | string)[] = [];
  consumer
    .run({ handler: ({ offset }) => void received.push(offset) })
    .catch((error: { code: string }) => received.push(error.code));
  return received;
}

scenario('sends the fetch options and the leader epoch', async ({ simulation, cluster, client }) => {
  const consumer = consume(client, {
    isolation: 'read_uncommitted',
    fetch: { minBytes: 7, maxWait: 123, maxBytes: 50_000, maxBytesPerPartition: 20_000 },
  });
  collect(consumer);
  await simulation.sleep(500);
  const { minBytes, maxWaitMs, maxBytes, isolationLevel, topics } = cluster.requests('Fetch')[0]!
    .message as FetchRequest;
  const { partitionMaxBytes, currentLeaderEpoch } = topics[0]!.partitions[0]!;
  assert.deepEqual(
    [minBytes, maxWaitMs, maxBytes, partitionMaxBytes, isolationLevel, currentLeaderEpoch],
    [7, 123, 50_000, 20_000, 0, 3],
  );
  await consumer.close();
});

scenario('ignores a response that was requested before a seek', async (context) => {
  context.partition.write('a').write('b').write('c');
  respondWith(context, {});
  const consumer = consume(context.client);
  consumer.seek(PARTITION_0, 2);
  const received = collect(consumer);
  await context.simulation.sleep(300);
  consumer.seek(PARTITION_0, 0);
  await context.simulation.sleep(2_000);
  assert.deepEqual(received, [0, 1, 2]);
  await consumer.close();
});

for (const code of ['TOPIC_AUTHORIZATION_FAILED', 'CORRUPT_MESSAGE'] as const)
  scenario(`reports ${code} to the application instead of retrying forever`, async (context) => {
    respondWith(context, { errorCode: ErrorCode[code] });
    const consumer = consume(context.client);
    const received = collect(consumer);
    await context.simulation.sleep(2_000);
    assert.deepEqual(received, [code]);
    await consumer.close();
  });

scenario('requests the full size of a batch that the broker has truncated', async (context) => {
  const { simulation, cluster, client, partition } = context;
  const [batch] = partition.write('a'.repeat(30_000)).batches;
  respondWith(context, { records: batch!.subarray(0, 100) });
  const consumer = consume(client, { fetch: { maxBytesPerPartition: 20_000 } });
  collect(consumer);
  await simulation.sleep(800);
  const limits = cluster
    .requests('Fetch')
    .map(({ message }) => (message as FetchRequest).topics[0]!.partitions[0]!.partitionMaxBytes);
  assert.deepEqual(limits, [20_000, batch!.length]);
  await consumer.close();
});
