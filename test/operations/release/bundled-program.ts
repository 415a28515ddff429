// A program that is bundled into one file and run without node_modules. It uses the broker, the client and
// the KafkaJS API, with large values in every codec.
import assert from 'node:assert/strict';
import { connect, string, topic } from '@moldau/client';
import kafkajs from '@moldau/kafkajs';
import { startBroker } from '@moldau/testing';

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const orders = topic('orders', { key: string(), value: string() });
const value = 'moldau '.repeat(5000);

/** CommonJS has no top-level await. */
async function main(): Promise<void> {
  const broker = await startBroker({ topics: { orders: 1 } });
  const kafka = connect({ brokers: broker.brokers });
  for (const compression of CODECS)
    await kafka.producer({ compression }).send(orders, { key: compression, value });
  const read: string[] = [];
  for await (const record of kafka.consumer({ group: 'readers', topics: [orders], from: 'earliest' })) {
    assert.equal(record.value, value);
    if (read.push(record.key) === CODECS.length) break;
  }
  const admin = new kafkajs.Kafka({ brokers: broker.brokers, logLevel: kafkajs.logLevel.NOTHING }).admin();
  assert.ok((await admin.listTopics()).includes('orders'));
  await admin.disconnect();
  await kafka.close();
  await broker.close();
  process.stdout.write(read.join(' '));
}

void main();
