// Tests that closing the client also closes producers and consumers that the application no longer
// references, for example after a `break` in `for await (const … of kafka.consumer(…))`. They must not be
// garbage collected first.

import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/messages/end-txn';

import { Kafka } from './kafka.ts';
import { PARTITION_0, scenario } from '../test-support/consumer/consumer-scenario.ts';
import type { Simulation } from '../test-support/scripted/scripted-broker.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
// With a changed flag, V8 would reject the cached code of every later test file.
setFlagsFromString('--no-expose-gc');

/** Waits first, because a WeakRef target cannot be collected in the tick that created it. */
async function collectLater(simulation: Simulation): Promise<void> {
  await simulation.sleep(10);
  collect();
}

void describe('closing the client', () => {
  scenario(
    'commits the offsets of an unreferenced consumer',
    async ({ simulation, client, partition, commits }) => {
      partition.write('a', 'b');
      const kafka = new Kafka(client);
      const readFirst = async (): Promise<void> => {
        const read: string[] = [];
        for await (const { value } of kafka.consumer({
          group: 'g',
          assign: [PARTITION_0],
          from: 'earliest',
        })) {
          read.push(String(value));
          if (read.length === 2) break;
        }
      };
      await readFirst();
      await collectLater(simulation);
      assert.deepEqual(commits, []);
      await kafka.close();
      assert.deepEqual(commits, [1]);
    },
  );

  scenario('aborts the transaction of an unreferenced producer', async ({ simulation, client, cluster }) => {
    const commitFlags: boolean[] = [];
    cluster.features = { 'transaction.version': 2 };
    cluster
      .broker(1)
      .on(
        { request: endTxnRequest, response: endTxnResponse },
        ({ committed, producerId, producerEpoch }) => {
          commitFlags.push(committed);
          return newEndTxnResponse({ producerId, producerEpoch });
        },
      );
    const kafka = new Kafka(client);
    const transaction = kafka.producer({ transactionalId: 'x' }).transaction(async (tx) => {
      await tx.send('t', { value: 'a' });
      await simulation.sleep(60_000);
    });
    const rejected = assert.rejects(transaction, { code: 'CLOSED' });
    await simulation.sleep(1_000);
    await collectLater(simulation);
    await kafka.close();
    assert.deepEqual(commitFlags, [false]);
    await rejected;
  });
});
