// Tests that the waits of a producer are bounded when no broker responds.

import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { connect } from '@moldau/client';
import { startBroker } from '@moldau/testing';

import { FastForwardClock } from '../fast-forward-clock.ts';

const MAX_BLOCK = 60_000;
const DELIVERY_TIMEOUT = 120_000;

test('a record for an unknown partition times out after maxBlock', async () => {
  await using broker = await startBroker({ topics: { orders: 1 } });
  const clock = new FastForwardClock();
  await using kafka = connect({ brokers: broker.brokers, runtime: { clock } });
  const producer = kafka.producer({
    maxBlock: MAX_BLOCK,
    deliveryTimeout: DELIVERY_TIMEOUT,
    closeTimeout: 0,
  });
  await producer.send('orders', { value: 'stored' });
  await broker.stop();
  using _ = clock.fastForward();
  const begun = clock.monotonic();
  await assert.rejects(producer.send('orders', { partition: 7, value: 'beyond' }), { code: 'TIMED_OUT' });
  const waited = clock.monotonic() - begun;
  assert.ok(waited >= MAX_BLOCK && waited < DELIVERY_TIMEOUT, `${waited} ms`);
  // Later records also time out.
  await assert.rejects(producer.send('orders', { value: 'behind' }), { code: 'TIMED_OUT' });
});

test('does not leak listeners on a signal that many sends share', async () => {
  await using broker = await startBroker({ topics: { orders: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await using producer = kafka.producer({ bufferMemory: 4096, batchSize: 1024 });
  const { signal } = new AbortController();
  await Promise.all(
    Array.from({ length: 100 }, () => producer.send('orders', { value: 'x'.repeat(500) }, { signal })),
  );
  assert.equal(getEventListeners(signal, 'abort').length, 0);
});

test('sendMany stops on abort while waiting for responses or memory', async () => {
  await using broker = await startBroker({ topics: { orders: 1 } });
  const kafka = connect({ brokers: broker.brokers });
  const producer = kafka.producer({ bufferMemory: 100_000, batchSize: 10_000, closeTimeout: 0 });
  await producer.send('orders', { value: 'stored' });
  await broker.stop();
  const records = (count: number): { value: string }[] =>
    Array.from({ length: count }, () => ({ value: 'x'.repeat(1_000) }));
  // The first call waits for responses, and the second for buffer memory.
  for (const count of [10, 1_000]) {
    await assert.rejects(producer.sendMany('orders', records(count), { signal: AbortSignal.timeout(100) }), {
      code: 'ABORTED',
    });
  }
  await assert.rejects(kafka.close(), { name: 'UnacknowledgedRecords' });
});

test('a transaction that cannot start reports the connection error', async () => {
  await using broker = await startBroker();
  await broker.stop();
  const clock = new FastForwardClock();
  await using kafka = connect({ brokers: broker.brokers, runtime: { clock } });
  const producer = kafka.producer({ transactionalId: 'shop' });
  using _ = clock.fastForward();
  await assert.rejects(
    producer.transaction(() => {}),
    {
      code: 'TIMED_OUT',
      message: /coordinator of shop .* within 60000 ms; the last attempt failed with CONNECTION_FAILED: /,
    },
  );
});

test('an aborted send names the unresolvable advertised host', async () => {
  const config = { 'advertised.listeners': 'PLAINTEXT://kafka-in-docker.invalid:9092' };
  await using broker = await startBroker({ topics: { orders: 1 }, config });
  const kafka = connect({ brokers: broker.brokers });
  const limit = new AbortController();
  const sent = kafka.producer({ closeTimeout: 0 }).send('orders', { value: 'x' }, { signal: limit.signal });
  while (!kafka.status.brokers.some(({ lastError }) => lastError !== undefined)) await setImmediate();
  limit.abort();
  await assert.rejects(sent, {
    code: 'ABORTED',
    message: /kafka-in-docker\.invalid:9092.*advertised\.listeners/s,
  });
  await kafka.close().catch(() => {});
});
