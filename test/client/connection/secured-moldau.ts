// Starts Moldau with the same listeners and configs as secured-kafka.ts. Moldau accepts only signed JWTs.
import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { BrokerProcess } from '../../crash/broker-process.ts';
import { makeCertificates } from './certificates.ts';
import { freePorts, settings, type SecuredKafka } from './secured-kafka.ts';
import { issuer } from './token-issuer.ts';

/** @throws MissingTool if openssl is missing */
export async function startSecuredMoldau(): Promise<SecuredKafka> {
  const folder = await mkdtemp(join(tmpdir(), 'moldau-secured-'));
  const remove = (): Promise<void> => rm(folder, { recursive: true, force: true });
  try {
    const certificates = await makeCertificates(join(folder, 'certificates'));
    const { keys, token } = issuer();
    writeFileSync(join(folder, 'keys.json'), keys);
    const start = async (own: readonly number[]): Promise<BrokerProcess> => {
      const config = join(folder, 'server.properties');
      const url = `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(join(folder, 'keys.json')).href}`;
      const optOut = ['issuer', 'audience'].map((claim) => `sasl.oauthbearer.allow.unverified.${claim}=true`);
      writeFileSync(config, [...settings(own, certificates), url, ...optOut].join('\n'));
      const broker = new BrokerProcess(join(folder, 'data'), own[0], ['--config', config]);
      await broker.start();
      return broker;
    };
    const ports = await freePorts();
    let broker = await start(ports);
    const [plain, tls, mutualTls, login, loginTls, expiredTls] = ports;
    return {
      plain: `127.0.0.1:${plain}`,
      tls: `localhost:${tls}`,
      mutualTls: `localhost:${mutualTls}`,
      login: `127.0.0.1:${login}`,
      loginTls: `localhost:${loginTls}`,
      expiredTls: `localhost:${expiredTls}`,
      certificates,
      saysWhoIsStrange: false,
      token,
      move: async () => {
        await broker.stop();
        const others = await freePorts();
        broker = await start(others);
        return { plain: `127.0.0.1:${others[0]}` };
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
