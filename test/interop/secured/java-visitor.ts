// Probes with Kafka's Java client. The console producer writes the records and ConsumerPerformance counts
// them, in one JVM.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseConsumer } from '../../../bench/load-java.ts';
import type { Security } from '../agent/security.ts';
import { DEFAULT_TIMEOUT_MS } from '../deadline.ts';
import { installKafka } from '../java/tools.ts';
import { ToolRunner } from '../java/tool-runner.ts';
import { readRows, rowsFile } from '../rows-file.ts';
import { RECORDS, type ClientProbe } from './visitor.ts';

const SECURITY_PACKAGE = 'org.apache.kafka.common.security';
const TOOLS_PACKAGE = 'org.apache.kafka.tools';
/** The runs are too short for the optimizing compiler to pay off. */
const JVM = ['-Xmx256m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];
/**
 * By default the tools time out after 1.5 s and 10 s and still exit with status 0. That is too short for a
 * JVM's first handshake on a busy machine.
 */
const TOOL_TIMEOUT_MS = String(DEFAULT_TIMEOUT_MS / 2);

export const javaProbe: ClientProbe = {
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
        await runner.run(`${TOOLS_PACKAGE}.ConsoleProducer`, [...args, '--request-timeout-ms', TOOL_TIMEOUT_MS], lines);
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
