// Tests that closing a transactional producer leaves no open transaction and no listener.

import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/messages/end-txn';

import type { OpenCluster } from '../../cluster/open-cluster.ts';
import { KafkaError } from '../../errors/kafka-error.ts';
import { forEachSeed, type Simulation } from '../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { createTransactionalProducer, type TransactionalProducer } from './transactional-producer.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly client: OpenCluster;
  readonly producer: TransactionalProducer;
  /** The EndTxn requests that the coordinator received. */
  readonly endRequests: ('commit' | 'abort')[];
  /** Error codes for the next EndTxn responses. Undefined sends no response. */
  readonly errorCodes: (number | undefined)[];
}

function scenario(name: string, notify: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { features: { 'transaction.version': 2 } });
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      const endRequests: ('commit' | 'abort')[] = [];
      const errorCodes: (number | undefined)[] = [];
      cluster
        .broker(1)
        .on(
          { request: endTxnRequest, response: endTxnResponse },
          ({ committed, producerId, producerEpoch }) => {
            endRequests.push(committed ? 'commit' : 'abort');
            const errorCode = errorCodes.length === 0 ? 0 : errorCodes.shift();
            if (errorCode === undefined) return undefined;
            return newEndTxnResponse({ errorCode, producerId, producerEpoch: producerEpoch + 1 });
          },
        );
      await cluster.listen();
      const client = cluster.client();
      const producer = createTransactionalProducer(client, { transactionalId: 'x', closeTimeout: 3_000 });
      await notify({ simulation, cluster, client, producer, endRequests, errorCodes });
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
  scenario('aborts a transaction whose callback hangs', async ({ simulation, producer, endRequests }) => {
    const call = producer.transaction(async (tx) => {
      await tx.send('t', { value: 'a' });
      await new Promise(() => {});
    });
    void call.catch(() => {});
    await simulation.sleep(1_000);
    await producer.close();
    assert.deepEqual(endRequests, ['abort']);
    assert.equal(await outcome(producer.transaction(() => {})), 'CLOSED');
  });

  scenario(
    'aborts once and rejects transaction() with CLOSED',
    async ({ simulation, producer, endRequests }) => {
      const call = outcome(
        producer.transaction(async (tx) => {
          await tx.send('t', { value: 'a' });
          await new Promise((resolve) => tx.signal.addEventListener('abort', resolve));
          await tx.send('t', { value: 'b' });
        }),
      );
      await simulation.sleep(1_000);
      await producer.close();
      assert.equal(await call, 'CLOSED');
      assert.deepEqual(endRequests, ['abort']);
    },
  );

  scenario('waits for a commit in progress', async ({ simulation, producer, endRequests, errorCodes }) => {
    errorCodes.push(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS);
    const call = outcome(producer.transaction((tx) => tx.send('t', { value: 'a' })));
    while (endRequests.length === 0) await simulation.sleep(1);
    await producer.close();
    assert.equal(await call, 'done');
    assert.deepEqual(endRequests, ['commit', 'commit', 'commit']);
  });

  scenario(
    'waits at most closeTimeout and rejects the pending call',
    async ({ simulation, producer, client, errorCodes }) => {
      errorCodes.push(...Array.from({ length: 100 }, () => ErrorCode.COORDINATOR_LOAD_IN_PROGRESS));
      const call = outcome(producer.transaction((tx) => tx.send('t', { value: 'a' })));
      await simulation.sleep(1_000);
      const before = client.clock.monotonic();
      await producer.close();
      assert.ok(client.clock.monotonic() - before <= 3_001);
      assert.equal(await call, 'CLOSED');
    },
  );

  scenario('removes its listeners from the client', async ({ client, cluster, producer }) => {
    const listeners = getEventListeners(client.closed, 'abort').length;
    await producer.transaction((tx) => tx.send('t', { value: 'a' }));
    await producer.close();
    for (let count = 0; count < 10; count++) {
      const other = createTransactionalProducer(client, { transactionalId: 'y' });
      await other.transaction((tx) => tx.send('t', { value: 'a' }));
      await other.close();
    }
    assert.ok(getEventListeners(client.closed, 'abort').length < listeners);
    assert.equal(cluster.requests('EndTxn').length, 11);
  });
});

void describe('a retried transaction', () => {
  scenario("leaves no listener on the caller's signal", async ({ producer, errorCodes, endRequests }) => {
    const { signal } = new AbortController();
    errorCodes.push(ErrorCode.TRANSACTION_ABORTABLE, 0, ErrorCode.TRANSACTION_ABORTABLE, 0);
    await producer.transaction((tx) => tx.send('t', { value: 'a' }), { signal });
    assert.deepEqual(endRequests, ['commit', 'abort', 'commit', 'abort', 'commit']);
    assert.deepEqual(getEventListeners(signal, 'abort'), []);
    await producer.close();
  });
});
