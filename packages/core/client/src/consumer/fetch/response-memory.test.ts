// Tests fetch sizes and the memory that fetched records retain.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { FetchRequest } from '@moldau/protocol/messages/fetch';

import { forEachSeed } from '../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';
import { MIN_RESPONSE_BYTES } from './fetch-sizer.ts';

interface Read {
  readonly partition: number;
  /** Size of the ArrayBuffer that backs the record's value. */
  readonly retainedBytes: number;
}

/** Writes the given values to a topic's partitions and reads them all. */
async function read(
  partitions: readonly (readonly string[])[],
): Promise<{ read: Read[]; requestedSizes: number[] }> {
  const found: Read[] = [];
  let requestedSizes: number[] = [];
  await forEachSeed(async (simulation) => {
    found.length = 0;
    const cluster = new ScriptedCluster(simulation, { brokers: 1 });
    const written = cluster.topic(
      't',
      partitions.map(() => ({ leader: 1, epoch: 0 })),
    );
    for (const [index, values] of partitions.entries()) written[index]!.write(...values);
    await cluster.listen();
    const client = cluster.client();
    const assign = partitions.map((_, partition) => ({ topic: 't', partition }));
    const consumer = createConsumer(client, { assign, from: 'earliest' });
    const all = partitions.flat().length;
    for await (const { partition, value } of consumer) {
      found.push({ partition, retainedBytes: (value as Uint8Array).buffer.byteLength });
      if (found.length === all) break;
    }
    // Wait for the next fetch to be sent.
    await simulation.sleep(100);
    requestedSizes = cluster.requests('Fetch').map(({ message }) => (message as FetchRequest).maxBytes);
    await client.close();
  });
  return { read: found, requestedSizes };
}

void describe('responses', () => {
  void it('a record from a small chunk does not retain the rest of the response', async () => {
    const { read: records } = await read([['x'.repeat(100_000)], ['small']]);
    const retainedBy = (index: number) => records.find(({ partition }) => partition === index)!.retainedBytes;
    assert.ok(retainedBy(0) > 100_000);
    assert.ok(retainedBy(1) < 1000, `${retainedBy(1)} bytes`);
  });

  void it('the fetch size shrinks when records are small', async () => {
    const { requestedSizes } = await read([Array.from({ length: 500 }, () => 'small')]);
    assert.ok(requestedSizes[0]! > MIN_RESPONSE_BYTES, `${requestedSizes[0]} bytes`);
    assert.equal(requestedSizes.at(-1), MIN_RESPONSE_BYTES);
  });
});
