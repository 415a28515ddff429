// Starts a Kafka with every kind of listener: plaintext, TLS, mutual TLS, and SASL with and without TLS.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { KafkaProcess } from '../../interop/adopt/kafka-process.ts';
import { installKafka } from '../../interop/java/tools.ts';
import { freePort } from '../../interop/moldau-process.ts';
import type { OauthToken } from '@moldau/client/connection/sasl/sasl-options.ts';
import { createCertificates, type Certificates } from './certificates.ts';

/**
 * The SASL session lifetime. The client reauthenticates in its last seventh (KIP-368), which must be long
 * enough for a loaded machine.
 */
export const SESSION_MS = 10_000;

export interface SecuredKafka {
  /** The addresses of the listeners. */
  readonly plain: string;
  readonly tls: string;
  readonly mutualTls: string;
  readonly sasl: string;
  readonly saslTls: string;
  /** A TLS listener with an expired certificate. */
  readonly expiredTls: string;
  readonly certificates: Certificates;
  /** Whether the broker sends a TLS alert for an untrusted client certificate. */
  readonly alertsOnUntrustedCertificate: boolean;
  /** Creates a token for alice that this broker accepts. */
  readonly token: (lifetimeMs: number) => OauthToken;
  /** Restarts the broker on different ports with the same data. */
  restartOnNewPorts(): Promise<{ readonly plain: string }>;
  close(): Promise<void>;
}

/** @throws MissingToolError if Java, Maven or openssl is missing */
export async function startSecuredKafka(): Promise<SecuredKafka> {
  const installation = await installKafka();
  const directory = await mkdtemp(join(tmpdir(), 'moldau-secured-kafka-'));
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  try {
    const certificates = await createCertificates(join(directory, 'certificates'));
    const start = (listenerPorts: readonly number[]): Promise<KafkaProcess> =>
      KafkaProcess.start(installation, join(directory, 'kafka'), securedConfigs(listenerPorts, certificates));
    const ports = await freePorts();
    let kafka = await start(ports);
    const [plain, tls, mutualTls, sasl, saslTls, expiredTls] = ports;
    return {
      plain: `127.0.0.1:${plain}`,
      tls: `localhost:${tls}`,
      mutualTls: `localhost:${mutualTls}`,
      sasl: `127.0.0.1:${sasl}`,
      saslTls: `localhost:${saslTls}`,
      expiredTls: `localhost:${expiredTls}`,
      certificates,
      alertsOnUntrustedCertificate: true,
      token: unsecuredToken,
      restartOnNewPorts: async () => {
        await kafka.stop('SIGTERM');
        const newPorts = await freePorts();
        kafka = await start(newPorts);
        return { plain: `127.0.0.1:${newPorts[0]}` };
      },
      close: async () => {
        await kafka.stop('SIGKILL');
        await remove();
      },
    };
  } catch (error) {
    await remove();
    throw error;
  }
}

export async function freePorts(): Promise<number[]> {
  const ports: number[] = [];
  for (let count = 0; count < 7; count++) ports.push(await freePort());
  return ports;
}

export function securedConfigs(
  ports: readonly number[],
  { keyStore, expiredKeyStore, trustStore }: Certificates,
): string[] {
  const [plain, tls, mutualTls, sasl, saslTls, expiredTls, controller] = ports;
  const listeners = [
    `PLAINTEXT://127.0.0.1:${plain}`,
    `TLS://localhost:${tls}`,
    `MTLS://localhost:${mutualTls}`,
    `LOGIN://127.0.0.1:${sasl}`,
    `LOGINTLS://localhost:${saslTls}`,
    `EXPIRED://localhost:${expiredTls}`,
  ].join();
  const common = 'org.apache.kafka.common.security';
  const jaasConfigs = ['login', 'logintls'].flatMap((listener) => [
    `listener.name.${listener}.plain.sasl.jaas.config=${common}.plain.PlainLoginModule required user_alice="alice-secret";`,
    `listener.name.${listener}.scram-sha-256.sasl.jaas.config=${common}.scram.ScramLoginModule required;`,
    `listener.name.${listener}.scram-sha-512.sasl.jaas.config=${common}.scram.ScramLoginModule required;`,
    `listener.name.${listener}.oauthbearer.sasl.jaas.config=${common}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
  ]);
  return [
    `listeners=${listeners},CONTROLLER://127.0.0.1:${controller}`,
    `advertised.listeners=${listeners}`,
    `controller.quorum.voters=0@127.0.0.1:${controller}`,
    'listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,TLS:SSL,MTLS:SSL,EXPIRED:SSL,LOGIN:SASL_PLAINTEXT,LOGINTLS:SASL_SSL',
    'inter.broker.listener.name=PLAINTEXT',
    'ssl.keystore.type=PEM',
    `ssl.keystore.location=${keyStore}`,
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${trustStore}`,
    'listener.name.mtls.ssl.client.auth=required',
    `listener.name.expired.ssl.keystore.location=${expiredKeyStore}`,
    'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
    `connections.max.reauth.ms=${SESSION_MS}`,
    ...jaasConfigs,
  ];
}

function unsecuredToken(lifetimeMs: number): OauthToken {
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  const now = Date.now();
  const claims = { sub: 'alice', iat: now / 1000, exp: (now + lifetimeMs) / 1000 };
  return { value: `${part({ alg: 'none' })}.${part(claims)}.`, expiresAt: now + lifetimeMs };
}
