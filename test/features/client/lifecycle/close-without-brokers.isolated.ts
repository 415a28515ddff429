// Tests `kafka.close()` when all brokers are down. It must finish and report unfinished work within the ten
// seconds that container platforms allow after SIGTERM.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect, UnacknowledgedRecords, type Kafka, type KafkaError } from '@moldau/client';
import { startBroker } from '@moldau/testing';

import { FastForwardClock } from '../fast-forward-clock.ts';

const GRACE_PERIOD_MS = 10_000;

/** Starts `work`, stops the broker and closes the client. Returns the error of `close`, if any. */
async function closeWithoutBrokers(
  work: (kafka: Kafka) => Promise<unknown>,
): Promise<KafkaError | undefined> {
  await using broker = await startBroker({ topics: { orders: 1, copies: 1 } });
  const clock = new FastForwardClock();
  const kafka = connect({ brokers: broker.brokers, runtime: { clock } });
  await kafka.producer().sendMany('orders', [{ value: 'one' }, { value: 'two' }]);
  await work(kafka);
  await broker.stop();
  using _ = clock.fastForward();
  const begun = clock.monotonic();
  const failure = await kafka.close().then(
    () => undefined,
    (error: KafkaError) => error,
  );
  const elapsedMs = clock.monotonic() - begun;
  assert.ok(elapsedMs < GRACE_PERIOD_MS, `${elapsedMs} ms`);
  return failure;
}

const GROUP = { topics: ['orders'], group: 'g', from: 'earliest', sessionTimeout: 600_000 } as const;

test('reports that the final commit of a consumer failed', async () => {
  const error = await closeWithoutBrokers(async (kafka) => {
    const consumer = kafka.consumer({ ...GROUP, autoCommit: { interval: 600_000 } });
    for await (const { offset } of consumer) if (offset === 1) break;
  });
  assert.equal(error?.code, 'TIMED_OUT');
  assert.match(error.message, /final commit/);
});

test('closes in time while a consumer is joining its group', async () => {
  await closeWithoutBrokers(async (kafka) => {
    kafka.consumer(GROUP).start();
    await new Promise(setImmediate);
  });
});

test('reports unacknowledged records that handlers were sending', async () => {
  const calls: Promise<unknown>[] = [];
  const error = await closeWithoutBrokers(async (kafka) => {
    const producer = kafka.producer({ linger: 60_000, eager: false });
    const begun = Promise.withResolvers<void>();
    const handler = async (): Promise<void> => {
      begun.resolve();
      await producer.send('copies', { value: 'copy' });
    };
    calls.push(kafka.consumer(GROUP).run({ handler }).catch(String));
    await begun.promise;
  });
  assert.ok(error instanceof UnacknowledgedRecords, String(error));
  assert.deepEqual(
    error.topics.map(({ topic, records }) => [topic, records]),
    [['copies', 1]],
  );
  await Promise.all(calls);
});

test('closes in time during an exactlyOnce transaction', async () => {
  const calls: Promise<unknown>[] = [];
  await closeWithoutBrokers(async (kafka) => {
    const begun = Promise.withResolvers<void>();
    const running = kafka.exactlyOnce(kafka.consumer(GROUP), {
      transactionalId: 'copy',
      handler: async (_, tx) => {
        await tx.send('copies', { value: 'copy' });
        begun.resolve();
        await new Promise((resolve) => tx.signal.addEventListener('abort', resolve));
      },
    });
    calls.push(running.catch(String));
    await begun.promise;
  });
  await Promise.all(calls);
});

test('closes in time during an admin call', async () => {
  const calls: Promise<unknown>[] = [];
  await closeWithoutBrokers(async (kafka) => {
    calls.push(kafka.admin.topics.create({ topic: 'more', partitions: 1 }).catch(String));
  });
  await Promise.all(calls);
});
