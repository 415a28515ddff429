// Runs the job of a JavaScript agent. KafkaJS carries the records that the registry client encodes.
import { json } from 'node:stream/consumers';
import kafkajs from 'kafkajs';
import type { FormatJob, Job, ReadResult } from '../jobs.ts';

export interface RegistryAgent {
  /** Registers the schemas, checks that the incompatible one is rejected, and returns the encoded values. */
  encode(format: FormatJob): Promise<Buffer[]>;
  decode(format: FormatJob, bytes: Buffer): Promise<unknown>;
  callRestMethods(): Promise<void>;
}

export async function runJob(createAgent: (url: string) => RegistryAgent): Promise<void> {
  const job = (await json(process.stdin)) as Job;
  const agent = createAgent(job.url);
  const kafka = new kafkajs.Kafka({
    clientId: 'agent',
    brokers: [job.bootstrap],
    logLevel: kafkajs.logLevel.NOTHING,
  });
  const result = job.action === 'write' ? await write(job, agent, kafka) : await read(job, agent, kafka);
  process.stdout.write(JSON.stringify(result), () => process.exit(0));
}

type Kafka = InstanceType<typeof kafkajs.Kafka>;

async function write(job: Job, agent: RegistryAgent, kafka: Kafka): Promise<object> {
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  await producer.connect();
  for (const format of job.formats) {
    const values = await agent.encode(format);
    const messages = format.writes.map(({ key }, index) => ({ key, value: values[index]! }));
    await producer.send({ topic: format.topic, messages });
  }
  await agent.callRestMethods();
  return {};
}

async function read(job: Job, agent: RegistryAgent, kafka: Kafka): Promise<ReadResult> {
  const consumer = kafka.consumer({
    groupId: `agent-${process.pid}`,
    sessionTimeout: 30_000,
    heartbeatInterval: 3000,
    metadataMaxAge: 60_000,
    maxWaitTimeInMs: 100,
  });
  await consumer.connect();
  await consumer.subscribe({ topics: job.formats.map(({ topic }) => topic), fromBeginning: true });
  const result: ReadResult = {};
  const { promise: complete, resolve, reject } = Promise.withResolvers<void>();
  consumer.on('consumer.crash', ({ payload }) => payload.restart || reject(payload.error));
  let remaining = job.count * job.formats.length;
  await consumer.run({
    autoCommit: false,
    async eachBatch({ batch: { topic, messages } }) {
      const format = job.formats.find((candidate) => candidate.topic === topic)!;
      for (const { key, value } of messages) {
        (result[topic] ??= {})[String(key)] = await agent.decode(format, value!).catch(String);
        if (--remaining === 0) resolve();
      }
    },
  });
  await complete;
  return result;
}
