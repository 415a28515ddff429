// The applications that use the KafkaJS API.
import type { SaslOptions } from '@moldau/client';
import { Kafka, type KafkaConfig, logLevel, Partitioners } from '@moldau/kafkajs';
import type { Application } from './deployment.ts';
import { type RoleContext, TOPIC, toRecord } from './roles.ts';

export async function kafkajsProducer(context: RoleContext): Promise<Application> {
  const producer = createKafka(context).producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  return {
    send: (entries) =>
      entries.map(async (entry) => {
        const message = { ...toRecord(entry), value: JSON.stringify({ id: entry.id }) };
        const [stored] = await producer.send({ topic: entry.topic, messages: [message] });
        return { partition: stored!.partition, offset: Number(stored!.baseOffset) };
      }),
    close: () => producer.disconnect(),
  };
}

export async function kafkajsConsumer(context: RoleContext): Promise<Application> {
  const consumer = createKafka(context).consumer({ groupId: context.group });
  const ended = Promise.withResolvers<never>();
  ended.promise.catch(() => {});
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) ended.reject(payload.error);
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [TOPIC], fromBeginning: context.plan.from === 'earliest' });
  await consumer.run({
    eachMessage: ({ partition, message: { offset, headers } }) =>
      context.handle({ id: Number(headers?.id), partition, offset: Number(offset) }),
  });
  return {
    ended: ended.promise,
    setPaused: (paused) => consumer[paused ? 'pause' : 'resume']([{ topic: TOPIC }]),
    close: () => consumer.disconnect(),
  };
}

function toSaslConfig(sasl: SaslOptions | undefined): Pick<KafkaConfig, 'sasl'> {
  if (sasl === undefined || 'exchange' in sasl) return {};
  if ('token' in sasl)
    return { sasl: { mechanism: 'oauthbearer', oauthBearerProvider: async () => await sasl.token() } };
  return { sasl: { mechanism: 'scram-sha-256', username: sasl.username, password: sasl.password } };
}

function createKafka({ process, credentials }: RoleContext): Kafka {
  const { connectOptions, runtime } = process;
  return new Kafka({
    brokers: [...connectOptions.brokers],
    runtime,
    logLevel: logLevel.NOTHING,
    ...toSaslConfig(credentials.sasl),
  });
}
