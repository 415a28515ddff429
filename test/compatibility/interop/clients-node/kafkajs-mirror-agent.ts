// Runs a producer and a consumer of KafkaJS for the mirror suite: `node kafkajs-mirror-agent.ts BOOTSTRAP
// INPUT_TOPIC`. See test/features/mirror/clients/running-clients.ts for the output.
import { setTimeout as delay } from 'node:timers/promises';
import kafkajs from 'kafkajs';

const [bootstrap = '', input = ''] = process.argv.slice(2);
const { Kafka, Partitioners, logLevel } = kafkajs;
const kafka = new Kafka({ clientId: 'mirror-kafkajs', brokers: [bootstrap], logLevel: logLevel.NOTHING });

const report = (...words: readonly unknown[]): void => void process.stdout.write(`${words.join(' ')}\n`);

async function produce(name: string): Promise<void> {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, idempotent: true });
  await producer.connect();
  for (let n = 0; ; n++) {
    await producer.send({ topic: name, messages: [{ key: '', value: String(n) }] });
    report(name, 'ok', n);
    await delay(100);
  }
}

async function consume(name: string): Promise<void> {
  const consumer = kafka.consumer({ groupId: name });
  consumer.on('consumer.crash', ({ payload }) =>
    report(name, payload.restart ? 'error' : 'failed', payload.error),
  );
  await consumer.connect();
  await consumer.subscribe({ topics: [input], fromBeginning: true });
  await consumer.run({
    autoCommit: true,
    async eachBatch({ batch }) {
      for (const { offset } of batch.messages) report(name, 'ok', `${batch.partition}:${offset}`);
    },
  });
}

for (const [name, run] of Object.entries({ 'kafkajs-producer': produce, 'kafkajs-consumer': consume }))
  run(name).catch((error: unknown) => report(name, 'failed', error));
process.stdin.on('end', () => process.exit()).resume();
