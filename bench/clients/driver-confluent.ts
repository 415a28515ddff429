// Driver for @confluentinc/kafka-javascript 1.10, which wraps librdkafka in a KafkaJS-like API. It must run
// on the Node.js version that it was built for.
import { consumeBatches, sendingLoads, type Driver, type KafkaClass } from './driver.ts';

interface Api {
  readonly Kafka: KafkaClass;
}

/** The package contains native code, so it is installed separately. BENCH_CONFLUENT gives its location. */
const packagePath = process.env['BENCH_CONFLUENT'] ?? '@confluentinc/kafka-javascript';

async function api(): Promise<Api> {
  const loaded = (await import(packagePath)) as { default: { KafkaJS: Api } };
  return loaded.default.KafkaJS;
}

export const driver: Driver = {
  title: '@confluentinc/kafka-javascript 1.10',
  ...sendingLoads(async (load, kind) => {
    const { Kafka } = await api();
    const producer = new Kafka({ 'bootstrap.servers': load.brokers, log_level: 3 }).producer({
      // With linger, every awaited send would wait for it.
      'linger.ms': kind === 'awaited' ? 0 : 5,
      'batch.size': 1_000_000,
      'queue.buffering.max.messages': 1_000_000,
      acks: -1,
      'enable.idempotence': true,
    });
    await producer.connect();
    return {
      send: (count) => {
        const messages = Array.from({ length: count }, () => ({ value: load.value }));
        return producer.send({ topic: load.topic, messages });
      },
      close: () => producer.disconnect(),
    };
  }),
  async consume(load, start) {
    const { Kafka } = await api();
    const consumer = new Kafka({ 'bootstrap.servers': load.brokers, log_level: 3 }).consumer({
      'group.id': `bench-confluent-${process.pid}`,
      'auto.offset.reset': 'earliest',
      'js.consumer.max.batch.size': -1,
      'fetch.queue.backoff.ms': 10,
    });
    await consumer.connect();
    await consumer.subscribe({ topic: load.topic });
    await consumeBatches(consumer, load, start);
    await consumer.disconnect();
  },
};
