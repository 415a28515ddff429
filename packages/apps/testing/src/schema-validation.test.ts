// Tests schema validation end to end: the broker, the registry, the schemas topic and the worker threads.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from './start-broker.ts';

test('validates records against schemas that were just registered, also after a restart', async () => {
  await using broker = await startBroker({ brokers: 2, clock: 'manual' });
  await using kafka = connect(broker.connection);
  const configs = { 'confluent.value.schema.validation': true, 'moldau.value.payload.validation': 'reject' };
  await kafka.admin.topics.create({ topic: 'orders', configs });
  await using producer = kafka.producer();
  const send = (...bytes: number[]) =>
    producer.send('orders', { value: Uint8Array.of(0, 0, 0, 0, ...bytes) });
  await assert.rejects(send(1, 2), {
    code: 'INVALID_RECORD',
    message: /schema id 1, which is not registered/,
  });
  await fetch(`${broker.schemaRegistryUrl}/subjects/orders-value/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ schema: '"int"' }),
  });
  await send(1, 2);
  await assert.rejects(send(1, 2, 2), { code: 'INVALID_RECORD', message: /1 bytes remain/ });
  await broker.restart('kill');
  await assert.rejects(send(2, 2), { code: 'INVALID_RECORD' });
});
