// `node tools/run.mjs test/compatibility/oracle/authentication/record.ts`: runs the authentication scenario
// against a real Kafka and records its responses in kafka-responses.txt.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { writeResponses } from '../recorded-responses.ts';
import { withSecuredKafka } from '../secured-kafka.ts';
import { createIssuers, runScenario } from './scenario.ts';

const OAUTH = 'org.apache.kafka.common.security.oauthbearer';
const directory = mkdtempSync(join(tmpdir(), 'moldau-keys-'));
const { keys, jwt } = createIssuers();
const file = join(directory, 'keys.json');
writeFileSync(file, keys);
const url = pathToFileURL(file).href;
// Kafka reads the list of allowed URLs only from a system property.
process.env['JAVA_TOOL_OPTIONS'] = `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${url}`;
try {
  const responses = await withSecuredKafka(
    ({ open, awaitPropagation }) =>
      runScenario({ open: () => open(true), awaitPropagation, jwt, advanceTime: (ms) => delay(ms) }),
    [
      'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
      `listener.name.in.oauthbearer.sasl.jaas.config=${OAUTH}.OAuthBearerLoginModule required;`,
      `listener.name.in.oauthbearer.sasl.server.callback.handler.class=${OAUTH}.OAuthBearerValidatorCallbackHandler`,
      `sasl.oauthbearer.jwks.endpoint.url=${url}`,
      'sasl.oauthbearer.allow.unverified.issuer=true',
      'sasl.oauthbearer.allow.unverified.audience=true',
      'delegation.token.expiry.check.interval.ms=1000',
    ],
  );
  writeResponses(new URL('kafka-responses.txt', import.meta.url), responses);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
