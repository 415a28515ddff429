// Driver for @platformatic/kafka 2.12. The producer sends one request per call, and the consumer is a stream.
// Values are plain buffers, and idempotence is off (its default).
import { sendingLoads, type Driver } from './driver.ts';

/** The subset of the package that the driver uses. The package is not installed during type checking. */
interface Platformatic {
  readonly Producer: new (config: object) => {
    send(options: object): Promise<unknown>;
    close(): Promise<void>;
  };
  readonly Consumer: new (config: object) => {
    consume(options: object): Promise<{
      on(event: 'error', listener: (error: Error) => void): void;
      on(event: 'data', listener: (message: { value: Buffer }) => void): void;
      close(): Promise<void>;
    }>;
    close(force: boolean): Promise<void>;
  };
}

const packageName = '@platformatic/kafka';
const { Consumer, Producer } = (await import(packageName)) as Platformatic;

export const driver: Driver = {
  title: '@platformatic/kafka 2.12',
  ...sendingLoads(async (load) => {
    const producer = new Producer({
      clientId: 'bench-platformatic',
      bootstrapBrokers: [load.brokers],
      autocreateTopics: false,
    });
    return {
      send: (count) => {
        const messages = Array.from({ length: count }, () => ({ topic: load.topic, value: load.value }));
        return producer.send({ messages, acks: -1 });
      },
      close: () => producer.close(),
    };
  }),
  async consume(load, start) {
    const consumer = new Consumer({
      clientId: 'bench-platformatic',
      groupId: `bench-platformatic-${process.pid}`,
      bootstrapBrokers: [load.brokers],
      maxBytes: 16 << 20,
      highWaterMark: 8192,
    });
    const stream = await consumer.consume({ topics: [load.topic], mode: 'earliest', autocommit: 5000 });
    let seen = 0;
    let bytes = 0;
    await new Promise<void>((resolve, reject) => {
      stream.on('error', reject);
      stream.on('data', (message) => {
        if (seen === 0) start();
        seen += 1;
        bytes += message.value.length;
        if (seen === load.records) resolve();
      });
    });
    if (bytes === 0) throw new Error('no bytes were read');
    await stream.close();
    await consumer.close(true);
  },
};
