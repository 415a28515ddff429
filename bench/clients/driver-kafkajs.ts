// Driver for KafkaJS 2.2.4. It has no linger. The consumer uses eachBatch and automatic commits.
import { consumeBatches, sendingLoads, type Driver, type KafkaClass, type Load } from './driver.ts';

/** The subset of KafkaJS that the driver uses. */
interface KafkaJs {
  readonly Kafka: KafkaClass;
  readonly logLevel: { readonly ERROR: number };
}

const packageName = 'kafkajs';
const { Kafka, logLevel } = ((await import(packageName)) as { default: KafkaJs }).default;

function client(load: Load): InstanceType<KafkaJs['Kafka']> {
  return new Kafka({ clientId: 'bench-kafkajs', brokers: [load.brokers], logLevel: logLevel.ERROR });
}

export const driver: Driver = {
  title: 'kafkajs 2.2.4',
  ...sendingLoads(async (load) => {
    const producer = client(load).producer({ allowAutoTopicCreation: false, maxInFlightRequests: 5 });
    await producer.connect();
    return {
      send: (count) => {
        const messages = Array.from({ length: count }, () => ({ value: load.value }));
        return producer.send({ topic: load.topic, acks: -1, messages });
      },
      close: () => producer.disconnect(),
    };
  }),
  async consume(load, start) {
    const consumer = client(load).consumer({
      groupId: `bench-kafkajs-${process.pid}`,
      maxBytesPerPartition: 4 << 20,
      maxBytes: 16 << 20,
    });
    await consumer.connect();
    await consumer.subscribe({ topic: load.topic, fromBeginning: true });
    await consumeBatches(consumer, load, start);
    await consumer.disconnect();
  },
};
