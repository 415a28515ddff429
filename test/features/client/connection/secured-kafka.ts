// Starts a Kafka with every kind of listener: plaintext, TLS, mutual TLS, and SASL with and without TLS.
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { OauthToken } from '@moldau/client';
import { freePorts } from '@moldau/runtime/test-support';
import { requireCommand } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { KafkaProcess } from '../../../harness/kafka-process.ts';
import { installKafka } from '../../../compatibility/interop/java/tools.ts';

/** The private keys by name. RSA keys are slow to generate, so the servers of one process share them. */
const keys = new Map<string, string | Buffer>();

interface Certificates {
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
  const server = await startSecuredServer(async (directory, _ports, configs) => {
    const kafka = await KafkaProcess.start(installation, join(directory, 'kafka'), configs);
    return (signal) => kafka.stop(signal);
  });
  return { ...server, alertsOnUntrustedCertificate: true, token: unsecuredToken };
}

/**
 * Creates the certificates and the listeners' configs, and starts a broker with them.
 * @param start resolves to the function that stops the broker
 */
export async function startSecuredServer(
  start: (
    directory: string,
    ports: readonly number[],
    configs: readonly string[],
  ) => Promise<(signal: 'SIGTERM' | 'SIGKILL') => Promise<unknown>>,
): Promise<Omit<SecuredKafka, 'alertsOnUntrustedCertificate' | 'token'>> {
  const directory = await mkdtempDisposable(join(tmpdir(), 'moldau-secured-'));
  try {
    const certificates = await createCertificates(join(directory.path, 'certificates'));
    const startOnNewPorts = async () => {
      const first = await freePorts(7);
      const ports = Array.from({ length: 7 }, (_, index) => first + index);
      return { ports, stop: await start(directory.path, ports, securedConfigs(ports, certificates)) };
    };
    let running = await startOnNewPorts();
    const [plain, tls, mutualTls, sasl, saslTls, expiredTls] = running.ports;
    return {
      plain: `127.0.0.1:${plain}`,
      tls: `localhost:${tls}`,
      mutualTls: `localhost:${mutualTls}`,
      sasl: `127.0.0.1:${sasl}`,
      saslTls: `localhost:${saslTls}`,
      expiredTls: `localhost:${expiredTls}`,
      certificates,
      restartOnNewPorts: async () => {
        await running.stop('SIGTERM');
        running = await startOnNewPorts();
        return { plain: `127.0.0.1:${running.ports[0]}` };
      },
      close: async () => {
        await running.stop('SIGKILL');
        await directory.remove();
      },
    };
  } catch (error) {
    await directory.remove();
    throw error;
  }
}

function securedConfigs(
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
async function createCertificates(directory: string): Promise<Certificates> {
  const openssl = requireCommand(['openssl'], 'create certificates');
  mkdirSync(directory, { recursive: true });
  const pathTo = (name: string): string => join(directory, name);
  const text = (name: string): string => readFileSync(pathTo(name), 'utf8');
  const run = (line: string): Promise<string> => runCommand(openssl, line.split(' '), { cwd: directory });
  const requestFor = (name: string): string => {
    if (!keys.has(name)) {
      const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
      keys.set(name, privateKey.export({ type: 'pkcs8', format: 'pem' }));
    }
    writeFileSync(pathTo(`${name}.key`), keys.get(name)!);
    return `req -new -subj /CN=${name} -key ${name}.key`;
  };
  const createCa = (name: string): Promise<string> =>
    run(`${requestFor(name)} -x509 -days 2 -out ${name}.pem`);
  writeFileSync(pathTo('extensions'), 'subjectAltName=DNS:localhost\n');
  const sign = async (name: string, issuer: string, days = 2): Promise<void> => {
    await run(`${requestFor(name)} -out ${name}.csr`);
    const signer = `-CA ${issuer}.pem -CAkey ${issuer}.key -CAcreateserial`;
    await run(`x509 -req -days ${days} -in ${name}.csr ${signer} -extfile extensions -out ${name}.pem`);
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
