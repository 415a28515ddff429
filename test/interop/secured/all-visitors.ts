// The clients that are tested with every authentication method. Each writes a few records and reads them
// back.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@moldau/client';
import { startAgentClient } from '../agent/agent-client.ts';
import { securityArguments } from '../agent/security.ts';
import { interopDirectory } from '../cache-folder.ts';
import type { InteropClient } from '../client.ts';
import { confluentKafkaPython, installConfluentKafka } from '../clients/confluent-kafka-python.ts';
import { franzGo } from '../clients/franz-go.ts';
import { kafkajs } from '../clients/kafkajs.ts';
import { until } from '../deadline.ts';
import { readRows, rowsFile } from '../rows-file.ts';
import { javaProbe } from './java-visitor.ts';
import type { AuthMethod } from './locked-broker.ts';
import { RECORDS, type ClientProbe } from './visitor.ts';

const moldauProbe: ClientProbe = {
  name: '@moldau/client',
  prepare: async () => ({
    supportsDelegationTokens: true,
    async roundTrip({ bootstrap, security: { ca, cert, key, sasl } }, topic) {
      const read = (file: string): string => readFileSync(file, 'utf8');
      const clientCertificate = cert === undefined || key === undefined ? {} : { cert: read(cert), key: read(key) };
      await using kafka = connect({
        brokers: [bootstrap],
        tls: { ca: read(ca), ...clientCertificate },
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
function agentProbe(
  name: string,
  start: (method: AuthMethod) => Promise<InteropClient>,
  supportsDelegationTokens = false,
): ClientProbe {
  return {
    name,
    prepare: async () => ({
      supportsDelegationTokens,
      async roundTrip(method, topic) {
        const client = await start(method);
        try {
          await client.produce(topic, 'none', { from: 0, to: RECORDS });
          const member = await client.join({ topic, group: topic, commits: false });
          try {
            const isRead = (): boolean => member.received.distinct === RECORDS;
            await until([member.changes], `${RECORDS} records of ${topic}`, isRead);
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

const kafkaPythonProbe = agentProbe('kafka-python', async ({ bootstrap, security }) => {
  const python = await installConfluentKafka();
  const agent = join(interopDirectory, 'python', 'kafka_python_agent.py');
  return startAgentClient({
    name: 'kafka-python',
    command: [python, agent, bootstrap, ...securityArguments(security)],
    codecs: { none: true, gzip: true, snappy: true, lz4: true, zstd: true },
  });
});

export const allProbes: readonly ClientProbe[] = [
  javaProbe,
  agentProbe('kafkajs', ({ bootstrap, security }) => kafkajs.prepare(bootstrap, security)),
  agentProbe('confluent-kafka', ({ bootstrap, security }) =>
    confluentKafkaPython.prepare(bootstrap, security),
  ),
  kafkaPythonProbe,
  agentProbe('franz-go', ({ bootstrap, security }) => franzGo.prepare(bootstrap, security), true),
  moldauProbe,
];
