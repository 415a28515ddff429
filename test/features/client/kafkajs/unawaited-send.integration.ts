// Many KafkaJS scripts call `send` without awaiting it and then disconnect. The message must still be stored.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';
import { Kafka, logLevel } from '@moldau/kafkajs';
import { startBroker } from '@moldau/testing';

test('stores a message that was sent just before disconnect()', async () => {
  await using broker = await startBroker({ topics: { orders: 1 } });
  const producer = new Kafka({ brokers: broker.brokers, logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  const sent = producer.send({ topic: 'orders', messages: [{ value: 'one' }] }).then(() => 'stored', String);
  await producer.disconnect();
  await using kafka = connect({ brokers: broker.brokers });
  const consumer = kafka.consumer({ assign: [{ topic: 'orders', partition: 0 }], from: 'earliest' });
  assert.equal(await sent, 'stored');
  for await (const { value } of consumer) {
    assert.equal(Buffer.from(value!).toString(), 'one');
    break;
  }
});
