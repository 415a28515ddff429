// Tests that a consumer's work grows linearly with its partitions.

import assert from 'node:assert/strict';
import { it } from 'node:test';

import { forEachSeed } from '../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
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
