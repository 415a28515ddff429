// Tests fetch sizes and the memory that fetched records retain.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import type { FetchRequest } from '@moldau/protocol/generated/fetch.ts';

import { inEachWorld } from '../../testing/scripted-broker.ts';
import { ScriptedCluster } from '../../testing/scripted-cluster.ts';
import { createConsumer } from '../consumer.ts';
import { SMALLEST_FRAME } from './frame-size.ts';

interface Read {
  readonly partition: number;
  /** Size of the ArrayBuffer that backs the record's value. */
  readonly keeps: number;
}

/** Writes the given values to a topic's partitions and reads them all. */
async function read(partitions: readonly (readonly string[])[]): Promise<{ read: Read[]; asked: number[] }> {
  const found: Read[] = [];
  let asked: number[] = [];
  await inEachWorld(async (world) => {
    found.length = 0;
    const cluster = new ScriptedCluster(world, { brokers: 1 });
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
      found.push({ partition, keeps: (value as Uint8Array).buffer.byteLength });
      if (found.length === all) break;
    }
    // Wait for the next fetch to be sent.
    await world.sleep(100);
    asked = cluster.asked('Fetch').map(({ message }) => (message as FetchRequest).maxBytes);
    await client.close();
  });
  return { read: found, asked };
}

void describe('frames', () => {
  void it('a record from a small chunk does not retain the rest of the response', async () => {
    const { read: records } = await read([['x'.repeat(100_000)], ['small']]);
    const of = (wanted: number) => records.find(({ partition }) => partition === wanted)!.keeps;
    assert.ok(of(0) > 100_000);
    assert.ok(of(1) < 1000, `${of(1)} bytes`);
  });

  void it('the fetch size shrinks when records are small', async () => {
    const { asked } = await read([Array.from({ length: 500 }, () => 'small')]);
    assert.ok(asked[0]! > SMALLEST_FRAME, `${asked[0]} bytes`);
    assert.equal(asked.at(-1), SMALLEST_FRAME);
  });
});
