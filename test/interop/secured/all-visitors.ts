// The clients that are tested with every authentication method. Each writes a few records and reads them
// back.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { startAgentClient } from '../agent/agent-client.ts';
import { securityArguments } from '../agent/security.ts';
import { here } from '../cache-folder.ts';
import type { InteropClient } from '../client.ts';
import { confluentKafkaPython, installConfluentKafka } from '../clients/confluent-kafka-python.ts';
import { franzGo } from '../clients/franz-go.ts';
import { kafkajs } from '../clients/kafkajs.ts';
import { until } from '../deadline.ts';
import { readRows, rowsFile } from '../rows-file.ts';
import { javaVisitor } from './java-visitor.ts';
import type { Way } from './locked-broker.ts';
import { RECORDS, type Visitor } from './visitor.ts';

const moldauClient: Visitor = {
  name: '@moldau/client',
  prepare: async () => ({
    knowsTokens: true,
    async visit({ bootstrap, security: { ca, cert, key, sasl } }, topic) {
      const read = (file: string): string => readFileSync(file, 'utf8');
      const own = cert === undefined || key === undefined ? {} : { cert: read(cert), key: read(key) };
      await using kafka = connect({
        brokers: [bootstrap],
        tls: { ca: read(ca), ...own },
        ...(sasl === undefined
          ? {}
          : { sasl: 'token' in sasl ? { ...sasl, token: () => ({ value: sasl.token }) } : sasl }),
      });
      const rows = await readRows(rowsFile, 0, RECORDS);
      const producer = kafka.producer();
      await Promise.all(rows.map(({ key: name, value }) => producer.send(topic, { key: name, value })));
      let count = 0;
      for await (const _ of kafka.consumer({ group: topic, topics: [topic], from: 'earliest' }))
        if (++count === RECORDS) break;
    },
  }),
};

/** Creates a probe from an agent, which receives its security options as its last argument. */
function agentVisitor(
  name: string,
  start: (way: Way) => Promise<InteropClient>,
  knowsTokens = false,
): Visitor {
  return {
    name,
    prepare: async () => ({
      knowsTokens,
      async visit(way, topic) {
        const client = await start(way);
        try {
          await client.produce(topic, 'none', { from: 0, to: RECORDS });
          const member = await client.join({ topic, group: topic, commits: false });
          try {
            const isRead = (): boolean => member.received.distinct === RECORDS;
            await until([member.changing], `${RECORDS} records of ${topic}`, isRead);
          } finally {
            await member.kill();
          }
        } finally {
          await client.close();
        }
      },
    }),
  };
}

const kafkaPython = agentVisitor('kafka-python', async ({ bootstrap, security }) => {
  const python = await installConfluentKafka();
  const agent = join(here, 'python', 'kafka_python_agent.py');
  return startAgentClient({
    name: 'kafka-python',
    command: [python, agent, bootstrap, ...securityArguments(security)],
    codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
  });
});

export const allVisitors: readonly Visitor[] = [
  javaVisitor,
  agentVisitor('kafkajs', ({ bootstrap, security }) => kafkajs.prepare(bootstrap, security)),
  agentVisitor('confluent-kafka', ({ bootstrap, security }) =>
    confluentKafkaPython.prepare(bootstrap, security),
  ),
  kafkaPython,
  agentVisitor('franz-go', ({ bootstrap, security }) => franzGo.prepare(bootstrap, security), true),
  moldauClient,
];
