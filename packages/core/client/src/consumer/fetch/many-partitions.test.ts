// Tests that a consumer's work grows linearly with its partitions.

import assert from 'node:assert/strict';
import { it } from 'node:test';

import { forEachSeed } from '../../../test-support/scripted/scripted-broker.ts';
import { FETCH, ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';

const PARTITIONS = 200;

void it('does not plan a fetch of all partitions whenever one of them is drained', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    const leaders = Array.from({ length: PARTITIONS }, () => ({ leader: 1, epoch: 3 }));
    for (const partition of cluster.topic('t', leaders)) partition.write('a');
    await cluster.listen();
    const client = cluster.client();
    const assign = leaders.map((_, partition) => ({ topic: 't', partition }));
    const consumer = createConsumer(client, { assign, from: 'earliest' });
    const records = consumer[Symbol.asyncIterator]();
    await records.next();
    const { topics } = client.image;
    const get = topics.get.bind(topics);
    let lookups = 0;
    topics.get = (name) => (lookups++, get(name));
    for (let count = 1; count < PARTITIONS; count++) await records.next();
    assert(lookups > 0 && lookups < 10 * PARTITIONS, `${lookups} lookups`);
    await consumer.close();
  }));

void it('does not need a fetch for each batch if the broker omits batches above the allowance', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    const leaders = Array.from({ length: 30 }, () => ({ leader: 1, epoch: 3 }));
    for (const partition of cluster.topic('t', leaders)) partition.write('x'.repeat(16_000));
    let responsesWithRecords = 0;
    cluster.broker(1).on(FETCH, (request, _, reply) => {
      let hasRecords = false;
      // Only the first batch of a response may exceed the limit of its partition (KIP-74).
      const response = cluster.fetch(1, request, (data) => {
        const asked = request.topics[0]!.partitions.find(
          ({ partition }) => partition === data.partitionIndex,
        );
        const bytes = data.records?.length ?? 0;
        if (hasRecords && bytes > asked!.partitionMaxBytes) return { ...data, records: new Uint8Array(0) };
        hasRecords ||= bytes > 0;
        return data;
      });
      responsesWithRecords += Number(hasRecords);
      void simulation.sleep(hasRecords ? 5 : request.maxWaitMs).then(() => reply(response));
    });
    await cluster.listen();
    const assign = leaders.map((_, partition) => ({ topic: 't', partition }));
    const consumer = createConsumer(cluster.client(), { assign, from: 'earliest', bufferBytes: 2 ** 20 });
    const records = consumer[Symbol.asyncIterator]();
    for (let count = 0; count < leaders.length; count++) await records.next();
    assert(responsesWithRecords <= 10, `${responsesWithRecords} responses`);
    await consumer.close();
  }));
