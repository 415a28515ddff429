// The peer of the search sink: KafkaJS with the bulk helper of OpenSearch's client. It writes the same ids
// and versions, but does not check the documents against the mapping. Arguments: BROKER TOPIC URL NAME. The
// name is that of the index and of the group.
import { createRequire } from 'node:module';

interface Batch {
  readonly partition: number;
  readonly messages: readonly { readonly offset: string; readonly value: Buffer }[];
}

// These packages are installed on demand, so the type checker cannot import them.
const load = createRequire(import.meta.url);
const { Kafka } = load('kafkajs') as {
  Kafka: new (options: object) => {
    consumer(options: object): Record<'connect' | 'subscribe' | 'run', (options?: object) => Promise<void>>;
  };
};
const { Client } = load('@opensearch-project/opensearch') as {
  Client: new (options: object) => { helpers: { bulk(options: object): Promise<{ failed: number }> } };
};

const [broker, topic, node, name] = process.argv.slice(2);
const client = new Client({ node });
const consumer = new Kafka({ brokers: [broker] }).consumer({ groupId: name });
await consumer.connect();
await consumer.subscribe({ topic, fromBeginning: true });
process.stdout.write('READY\n');
await consumer.run({
  partitionsConsumedConcurrently: 5,
  async eachBatch({ batch: { partition, messages } }: { batch: Batch }) {
    let position = 0;
    const { failed } = await client.helpers.bulk({
      datasource: messages.map(({ value }) => JSON.parse(value.toString()) as unknown),
      onDocument() {
        const version = Number(messages[position++]!.offset);
        return {
          index: {
            _index: name,
            _id: `${topic}+${partition}+${version}`,
            version,
            version_type: 'external_gte',
          },
        };
      },
    });
    if (failed > 0) throw new Error(`OpenSearch rejected ${failed} documents`);
  },
});
