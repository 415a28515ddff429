// One application of the long run: `node worker.ts BROKERS KIND`. It uses default options, except that it
// starts at the earliest offset. It prints the value of each record that it processes.
import { connect, string, topic } from '@moldau/client';
import kafkajs from '@moldau/kafkajs';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { COPY_TOPIC, type Kind, PARTITIONS, TOPIC } from './workload.ts';

/** A burst of jobs then takes several times as long as the acquisition lock. */
const JOB_MS = 2000;

const [address, kind] = process.argv.slice(2) as [string, Kind];
const brokers = address.split(',');
const events = topic(TOPIC, { value: string() });
const copies = topic(COPY_TOPIC, { value: string() });
const group = { group: kind, from: 'earliest' } as const;
const handler = ({ value }: { readonly value: string | Uint8Array | null }): void =>
  void process.stdout.write(`${typeof value === 'string' ? value : Buffer.from(value ?? []).toString()}\n`);

const APPLICATIONS: Readonly<Record<Kind, () => Promise<unknown>>> = {
  consumer: () =>
    connect({ brokers })
      .consumer({ ...group, topics: [events], protocol: 'consumer' })
      .run({ handler }),
  classic: () =>
    connect({ brokers })
      .consumer({ ...group, topics: [events], protocol: 'classic' })
      .run({ handler }),
  pattern: () =>
    connect({ brokers })
      .consumer({ ...group, topics: [new RegExp(`^${TOPIC}$`)] })
      .run({ handler }),
  assigned() {
    const assign = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }));
    return connect({ brokers })
      .consumer({ ...group, assign })
      .run({ handler });
  },
  async share() {
    for await (const job of connect({ brokers }).shareConsumer({ group: kind, topics: [events] })) {
      await stimulusDelay(JOB_MS);
      handler(job);
      job.accept();
    }
  },
  'exactly-once'() {
    const [copier, reader] = [connect({ brokers }), connect({ brokers })];
    return Promise.all([
      copier.exactlyOnce(copier.consumer({ ...group, topics: [events] }), {
        transactionalId: kind,
        handler: async (records, tx) => {
          for (const { value } of records) await tx.send(copies, { value });
        },
      }),
      reader.consumer({ ...group, group: 'copies', topics: [copies] }).run({ handler }),
    ]);
  },
  async kafkajs() {
    const consumer = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING }).consumer({
      groupId: kind,
    });
    await consumer.connect();
    await consumer.subscribe({ topic: TOPIC, fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => handler(message) });
  },
};

await APPLICATIONS[kind]();
