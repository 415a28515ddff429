// Tests that closing the client also closes producers and consumers that the application no longer
// references, for example after a `break` in `for await (const … of kafka.consumer(…))`. They must not be
// garbage collected first.

import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/generated/end-txn.ts';

import { Kafka } from './kafka.ts';
import { AT, story } from './testing/consumer-story.ts';
import type { World } from './testing/scripted-broker.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Waits first, because a WeakRef target cannot be collected in the tick that created it. */
async function collectLater(world: World): Promise<void> {
  await world.sleep(10);
  collect();
}

void describe('closing the client', () => {
  story('commits the offsets of an unreferenced consumer', async ({ world, client, partition, commits }) => {
    partition.write('a', 'b');
    const kafka = new Kafka(client);
    const readFirst = async (): Promise<void> => {
      const read: string[] = [];
      for await (const { value } of kafka.consumer({ group: 'g', assign: [AT], from: 'earliest' })) {
        read.push(String(value));
        if (read.length === 2) break;
      }
    };
    await readFirst();
    await collectLater(world);
    assert.deepEqual(commits, []);
    await kafka.close();
    assert.deepEqual(commits, [1]);
  });

  story('aborts the transaction of an unreferenced producer', async ({ world, client, cluster }) => {
    const ends: boolean[] = [];
    cluster.features = { 'transaction.version': 2 };
    cluster
      .broker(1)
      .on(
        { request: endTxnRequest, response: endTxnResponse },
        ({ committed, producerId, producerEpoch }) => {
          ends.push(committed);
          return newEndTxnResponse({ producerId, producerEpoch });
        },
      );
    const kafka = new Kafka(client);
    const begun = kafka.producer({ transactionalId: 'x' }).transaction(async (tx) => {
      await tx.send('t', { value: 'a' });
      await world.sleep(60_000);
    });
    const ended = assert.rejects(begun, { code: 'CLOSED' });
    await world.sleep(1_000);
    await collectLater(world);
    await kafka.close();
    assert.deepEqual(ends, [false]);
    await ended;
  });
});
