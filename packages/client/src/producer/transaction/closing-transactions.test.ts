// Tests that closing a transactional producer leaves no open transaction and no listener.

import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/generated/end-txn.ts';

import type { OpenCluster } from '../../cluster/open-cluster.ts';
import { KafkaError } from '../../errors/kafka-error.ts';
import { inEachWorld, type World } from '../../testing/scripted-broker.ts';
import { ScriptedCluster } from '../../testing/scripted-cluster.ts';
import { createTransactionalProducer, type TransactionalProducer } from './transactional-producer.ts';

interface Story {
  readonly world: World;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
  readonly producer: TransactionalProducer;
  /** The EndTxn requests that the coordinator received. */
  readonly ends: ('commit' | 'abort')[];
  /** Error codes for the next EndTxn responses. Undefined sends no response. */
  readonly answers: (number | undefined)[];
}

function story(name: string, tell: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world, { features: { 'transaction.version': 2 } });
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      const ends: ('commit' | 'abort')[] = [];
      const answers: (number | undefined)[] = [];
      cluster
        .broker(1)
        .on(
          { request: endTxnRequest, response: endTxnResponse },
          ({ committed, producerId, producerEpoch }) => {
            ends.push(committed ? 'commit' : 'abort');
            const errorCode = answers.length === 0 ? 0 : answers.shift();
            if (errorCode === undefined) return undefined;
            return newEndTxnResponse({ errorCode, producerId, producerEpoch: producerEpoch + 1 });
          },
        );
      await cluster.listen();
      const client = cluster.client();
      const producer = createTransactionalProducer(client, { transactionalId: 'x', closeTimeout: 3_000 });
      await tell({ world, cluster, client, producer, ends, answers });
      await client.close();
    }),
  );
}

/** Returns 'done' or the call's error code. */
async function outcome(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'done';
  } catch (error) {
    return error instanceof KafkaError ? error.code : String(error);
  }
}

void describe('closing a transactional producer', () => {
  story('aborts a transaction whose callback hangs', async ({ world, producer, ends }) => {
    const call = producer.transaction(async (tx) => {
      await tx.send('t', { value: 'a' });
      await new Promise(() => {});
    });
    void call.catch(() => {});
    await world.sleep(1_000);
    await producer.close();
    assert.deepEqual(ends, ['abort']);
    assert.equal(await outcome(producer.transaction(() => {})), 'CLOSED');
  });

  story('aborts once and rejects transaction() with CLOSED', async ({ world, producer, ends }) => {
    const call = outcome(
      producer.transaction(async (tx) => {
        await tx.send('t', { value: 'a' });
        await new Promise((resolve) => tx.signal.addEventListener('abort', resolve));
        await tx.send('t', { value: 'b' });
      }),
    );
    await world.sleep(1_000);
    await producer.close();
    assert.equal(await call, 'CLOSED');
    assert.deepEqual(ends, ['abort']);
  });

  story('waits for a commit in progress', async ({ world, producer, ends, answers }) => {
    answers.push(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS);
    const call = outcome(producer.transaction((tx) => tx.send('t', { value: 'a' })));
    while (ends.length === 0) await world.sleep(1);
    await producer.close();
    assert.equal(await call, 'done');
    assert.deepEqual(ends, ['commit', 'commit', 'commit']);
  });

  story(
    'waits at most closeTimeout and rejects the pending call',
    async ({ world, producer, client, answers }) => {
      answers.push(...Array.from({ length: 100 }, () => ErrorCode.COORDINATOR_LOAD_IN_PROGRESS));
      const call = outcome(producer.transaction((tx) => tx.send('t', { value: 'a' })));
      await world.sleep(1_000);
      const before = client.clock.monotonic();
      await producer.close();
      assert.ok(client.clock.monotonic() - before <= 3_001);
      assert.equal(await call, 'CLOSED');
    },
  );

  story('removes its listeners from the client', async ({ client, cluster, producer }) => {
    const listeners = getEventListeners(client.closed, 'abort').length;
    await producer.transaction((tx) => tx.send('t', { value: 'a' }));
    await producer.close();
    for (let count = 0; count < 10; count++) {
      const other = createTransactionalProducer(client, { transactionalId: 'y' });
      await other.transaction((tx) => tx.send('t', { value: 'a' }));
      await other.close();
    }
    assert.ok(getEventListeners(client.closed, 'abort').length < listeners);
    assert.equal(cluster.asked('EndTxn').length, 11);
  });
});

void describe('a retried transaction', () => {
  story('leaves no listener on the caller\'s signal', async ({ producer, answers, ends }) => {
    const { signal } = new AbortController();
    answers.push(ErrorCode.TRANSACTION_ABORTABLE, 0, ErrorCode.TRANSACTION_ABORTABLE, 0);
    await producer.transaction((tx) => tx.send('t', { value: 'a' }), { signal });
    assert.deepEqual(ends, ['commit', 'abort', 'commit', 'abort', 'commit']);
    assert.deepEqual(getEventListeners(signal, 'abort'), []);
    await producer.close();
  });
});
