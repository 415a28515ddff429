// Starts a Kafka with every kind of listener: plaintext, TLS, mutual TLS, and SASL with and without TLS.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { OauthToken } from '@moldau/client';
import { freePorts } from '@moldau/runtime/test-support';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { KafkaProcess } from '../../harness/kafka-process.ts';
import { installKafka } from '../../interop/java/tools.ts';

export interface Certificates {
  /** All certificates and keys are in PEM format. */
  readonly ca: string;
  readonly client: { readonly cert: string; readonly key: string };
  readonly untrusted: { readonly cert: string; readonly key: string };
  /** The paths of the PEM keystores and the truststore for Kafka. */
  readonly keyStore: string;
  readonly expiredKeyStore: string;
  readonly trustStore: string;
}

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
    const ports = await allocateListenerPorts();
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
        const newPorts = await allocateListenerPorts();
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

export async function allocateListenerPorts(): Promise<number[]> {
  const first = await freePorts(7);
  return Array.from({ length: 7 }, (_, index) => first + index);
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

/**
 * Generates the certificates for a test run: a CA, a valid and an expired broker certificate for `localhost`,
 * a client certificate, and a client certificate from an untrusted CA.
 *
 * @throws MissingToolError if openssl is missing
 */
export async function createCertificates(directory: string): Promise<Certificates> {
  const openssl = requireCommand(['openssl'], 'create certificates');
  mkdirSync(directory, { recursive: true });
  const pathTo = (name: string): string => join(directory, name);
  const text = (name: string): string => readFileSync(pathTo(name), 'utf8');
  const run = async (...args: string[]): Promise<void> => {
    await runCommand(openssl, args);
  };
  const createCa = (name: string): Promise<void> =>
    run(
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-days',
      '2',
      '-subj',
      `/CN=${name}`,
      '-keyout',
      pathTo(`${name}.key`),
      '-out',
      pathTo(`${name}.pem`),
    );
  const sign = async (name: string, issuer: string, days = 2): Promise<void> => {
    writeFileSync(pathTo(`${name}.ext`), 'subjectAltName=DNS:localhost\n');
    await run(
      'req',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-subj',
      `/CN=${name}`,
      '-keyout',
      pathTo(`${name}.key`),
      '-out',
      pathTo(`${name}.csr`),
    );
    await run(
      'x509',
      '-req',
      '-days',
      String(days),
      '-in',
      pathTo(`${name}.csr`),
      '-CA',
      pathTo(`${issuer}.pem`),
      '-CAkey',
      pathTo(`${issuer}.key`),
      '-CAcreateserial',
      '-extfile',
      pathTo(`${name}.ext`),
      '-out',
      pathTo(`${name}.pem`),
    );
  };
  await Promise.all([createCa('ca'), createCa('other')]);
  await sign('broker', 'ca');
  await sign('expired', 'ca', -1);
  await sign('client', 'ca');
  await sign('stranger', 'other');
  for (const name of ['broker', 'expired'])
    writeFileSync(pathTo(`${name}-store.pem`), text(`${name}.key`) + text(`${name}.pem`));
  return {
    ca: text('ca.pem'),
    client: { cert: text('client.pem'), key: text('client.key') },
    untrusted: { cert: text('stranger.pem'), key: text('stranger.key') },
    keyStore: pathTo('broker-store.pem'),
    expiredKeyStore: pathTo('expired-store.pem'),
    trustStore: pathTo('ca.pem'),
  };
}

/**
 * The SASL session lifetime. The client reauthenticates in its last seventh (KIP-368), which must be long
 * enough for a loaded machine.
 */
export const SESSION_MS = 10_000;

function unsecuredToken(lifetimeMs: number): OauthToken {
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  const now = Date.now();
  const claims = { sub: 'alice', iat: now / 1000, exp: (now + lifetimeMs) / 1000 };
  return { value: `${part({ alg: 'none' })}.${part(claims)}.`, expiresAt: now + lifetimeMs };
}
