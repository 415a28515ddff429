// Starts Moldau with the same listeners and configs as secured-kafka.ts. Moldau accepts only signed JWTs.
import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { BrokerProcess } from '../../harness/broker-process.ts';
import {
  createCertificates,
  allocateListenerPorts,
  securedConfigs,
  type SecuredKafka,
} from './secured-kafka.ts';
import { createTokenIssuer } from './token-issuer.ts';

/** @throws MissingToolError if openssl is missing */
export async function startSecuredMoldau(): Promise<SecuredKafka> {
  const directory = await mkdtemp(join(tmpdir(), 'moldau-secured-'));
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  try {
    const certificates = await createCertificates(join(directory, 'certificates'));
    const { keys, token } = createTokenIssuer();
    writeFileSync(join(directory, 'keys.json'), keys);
    const start = async (listenerPorts: readonly number[]): Promise<BrokerProcess> => {
      const config = join(directory, 'server.properties');
      const url = `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(join(directory, 'keys.json')).href}`;
      const optOut = ['issuer', 'audience'].map((claim) => `sasl.oauthbearer.allow.unverified.${claim}=true`);
      writeFileSync(config, [...securedConfigs(listenerPorts, certificates), url, ...optOut].join('\n'));
      const broker = new BrokerProcess(join(directory, 'data'), listenerPorts[0], ['--config', config]);
      await broker.start();
      return broker;
    };
    const ports = await allocateListenerPorts();
    let broker = await start(ports);
    const [plain, tls, mutualTls, sasl, saslTls, expiredTls] = ports;
    return {
      plain: `127.0.0.1:${plain}`,
      tls: `localhost:${tls}`,
      mutualTls: `localhost:${mutualTls}`,
      sasl: `127.0.0.1:${sasl}`,
      saslTls: `localhost:${saslTls}`,
      expiredTls: `localhost:${expiredTls}`,
      certificates,
      alertsOnUntrustedCertificate: false,
      token,
      restartOnNewPorts: async () => {
        await broker.stop();
        const newPorts = await allocateListenerPorts();
        broker = await start(newPorts);
        return { plain: `127.0.0.1:${newPorts[0]}` };
      },
      close: async () => {
        await broker.kill();
        await remove();
      },
    };
  } catch (error) {
    await remove();
    throw error;
  }
}
