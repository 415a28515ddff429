// Starts Moldau with the same listeners and configs as secured-kafka.ts. Moldau accepts only signed JWTs.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { startSecuredServer, type SecuredKafka } from './secured-kafka.ts';
import { createTokenIssuer } from './token-issuer.ts';

/** @throws MissingToolError if openssl is missing */
export async function startSecuredMoldau(): Promise<SecuredKafka> {
  const { keys, token } = createTokenIssuer();
  const server = await startSecuredServer(async (directory, [port], configs) => {
    writeFileSync(join(directory, 'keys.json'), keys);
    const config = join(directory, 'server.properties');
    const url = `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(join(directory, 'keys.json')).href}`;
    const optOut = ['issuer', 'audience'].map((claim) => `sasl.oauthbearer.allow.unverified.${claim}=true`);
    writeFileSync(config, [...configs, url, ...optOut].join('\n'));
    const broker = new BrokerProcess(join(directory, 'data'), port, ['--config', config]);
    await broker.start();
    return (signal) => (signal === 'SIGKILL' ? broker.kill() : broker.stop());
  });
  return { ...server, alertsOnUntrustedCertificate: false, token };
}
