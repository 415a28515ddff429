// The clients that are tested with every authentication method. Each writes a few records and reads them
// back.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { connect } from '@moldau/client';
import { parseConsumer } from '../../../../bench/load/java.ts';
import { interopDirectory, SHORT_LIVED_JVM } from '../../../harness/install-cache.ts';
import { DEFAULT_TIMEOUT_MS, until } from '../../../harness/wait.ts';
import { startAgentClient } from '../agent/agent-client.ts';
import { type Security, securityArguments } from '../agent/security.ts';
import type { InteropClient } from '../client.ts';
import { confluentKafkaPython, franzGo, installConfluentKafka, kafkajs } from '../clients/libraries.ts';
import { readRows, rowsFile } from '../dataset.ts';
import { installKafka, ToolRunner } from '../java/tools.ts';
import type { AuthMethod } from './secured-broker.ts';

const RECORDS = 10;

export interface ClientProbe {
  readonly name: string;
  /**
   * Installs the client's dependencies.
   * @throws MissingToolError
   */
  prepare(): Promise<PreparedProbe>;
}

interface PreparedProbe {
  readonly supportsDelegationTokens: boolean;
  /** Writes to the topic, which must be empty, and resolves once the records have been read back. */
  roundTrip(method: AuthMethod, topic: string): Promise<void>;
  close?(): Promise<void>;
}

const SECURITY_PACKAGE = 'org.apache.kafka.common.security';
const TOOLS_PACKAGE = 'org.apache.kafka.tools';
const JVM = ['-Xmx256m', ...SHORT_LIVED_JVM];
/**
 * By default the tools time out after 1.5 s and 10 s and still exit with status 0. That is too short for a
 * JVM's first handshake on a busy machine.
 */
const TOOL_TIMEOUT_MS = String(DEFAULT_TIMEOUT_MS / 2);

/**
 * Probes with Kafka's Java client. The console producer writes the records and ConsumerPerformance counts
 * them, in one JVM.
 */
const javaProbe: ClientProbe = {
  name: 'Java',
  async prepare() {
    const { java, classPath } = await installKafka();
    const directory = mkdtempSync(join(tmpdir(), 'moldau-java-login-'));
    const tokenUrl = pathToFileURL(join(directory, 'token')).href;
    const allowed = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${tokenUrl}`;
    const quiet = '-Dorg.slf4j.simpleLogger.defaultLogLevel=off';
    const runner = new ToolRunner(java, [allowed, quiet, ...JVM, '-cp', classPath]);
    return {
      supportsDelegationTokens: true,
      async roundTrip({ bootstrap, security }, topic) {
        const config = join(directory, `${topic}.properties`);
        writeFileSync(config, clientProperties(security, tokenUrl).join('\n'));
        if (security.sasl?.mechanism === 'OAUTHBEARER')
          writeFileSync(join(directory, 'token'), security.sasl.token);
        const args = ['--bootstrap-server', bootstrap, '--topic', topic, '--command-config', config];
        const rows = await readRows(rowsFile, 0, RECORDS);
        const lines = rows.map(({ value }) => `${value}\n`).join('');
        await runner.run(
          `${TOOLS_PACKAGE}.ConsoleProducer`,
          [...args, '--request-timeout-ms', TOOL_TIMEOUT_MS],
          lines,
        );
        const limits = ['--num-records', String(RECORDS), '--timeout', TOOL_TIMEOUT_MS];
        const output = await runner.run(`${TOOLS_PACKAGE}.ConsumerPerformance`, [...args, ...limits], '');
        const { records } = parseConsumer(output);
        if (records !== RECORDS) throw new Error(`${records} of ${RECORDS} records were read`);
      },
      async close() {
        await runner.close();
        rmSync(directory, { recursive: true, force: true });
      },
    };
  },
};

function clientProperties({ ca, cert, sasl }: Security, tokenUrl: string): readonly string[] {
  const tls = ['ssl.truststore.type=PEM', `ssl.truststore.location=${ca}`];
  if (cert !== undefined) tls.push('ssl.keystore.type=PEM', `ssl.keystore.location=${cert}`);
  if (sasl === undefined) return [...tls, 'security.protocol=SSL'];
  const all = [...tls, 'security.protocol=SASL_SSL', `sasl.mechanism=${sasl.mechanism}`];
  if (sasl.mechanism === 'OAUTHBEARER')
    return [
      ...all,
      `sasl.jaas.config=${SECURITY_PACKAGE}.oauthbearer.OAuthBearerLoginModule required;`,
      `sasl.login.callback.handler.class=${SECURITY_PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler`,
      `sasl.oauthbearer.token.endpoint.url=${tokenUrl}`,
    ];
  const loginModule = sasl.mechanism === 'PLAIN' ? 'plain.PlainLoginModule' : 'scram.ScramLoginModule';
  const asToken = sasl.delegationToken === true ? ' tokenauth="true"' : '';
  return [
    ...all,
    `sasl.jaas.config=${SECURITY_PACKAGE}.${loginModule} required username="${sasl.username}" password="${sasl.password}"${asToken};`,
  ];
}

const moldauProbe: ClientProbe = {
  name: '@moldau/client',
  prepare: async () => ({
    supportsDelegationTokens: true,
    async roundTrip({ bootstrap, security: { ca, cert, key, sasl } }, topic) {
      const read = (file: string): string => readFileSync(file, 'utf8');
      const clientCertificate =
        cert === undefined || key === undefined ? {} : { cert: read(cert), key: read(key) };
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
            await until(
              [member.changes],
              `${RECORDS} records of ${topic}`,
              isRead,
              () => `${member.received.distinct} have arrived`,
            );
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
