// Starts a secured Moldau that offers every combination of TLS version and authentication method.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { connect } from '@moldau/client';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { CLEAN_EXIT, freePorts } from '@moldau/runtime/test-support';
import { createTokenIssuer } from '../../../features/client/connection/token-issuer.ts';
import type { PasswordCredentials, Security } from '../agent/security.ts';
import { startMoldau } from '../../../harness/broker-under-test.ts';

export interface AuthMethod {
  readonly name: string;
  readonly bootstrap: string;
  readonly security: Security;
}

export interface SecuredBroker {
  readonly methods: readonly AuthMethod[];
  createTopics(names: readonly string[]): Promise<void>;
  /**
   * Stops the broker. Resolves to a description of the failure if it did not stay up and shut down cleanly.
   */
  stop(): Promise<string | undefined>;
}

interface Listener {
  readonly name: string;
  readonly address: string;
  readonly version: string;
  readonly authentication: 'certificate' | 'sasl';
}

const TLS_VERSIONS = ['TLSv1.2', 'TLSv1.3'] as const;
const ALICE = { username: 'alice', password: 'a secret, =1' };
const HOUR_MS = 3_600_000;

export async function startSecuredBroker(): Promise<SecuredBroker> {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-locked-'));
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const nowMs = Date.now();
  const rootCa = createCa({ name: 'the suite', nowMs, days: 1 });
  const pair = (name: string, hosts: readonly string[]): string => {
    const { key, certificate } = issueCertificate(rootCa, { name, hosts, nowMs, days: 1 });
    return file(`${name}.pem`, key + certificate);
  };
  const ca = file('ca.pem', rootCa.certificate);
  const clientPem = pair(ALICE.username, []);
  const { keys, token } = createTokenIssuer();
  const listeners = await createListeners();
  const configs = [
    ...listenerConfigs(listeners),
    `ssl.keystore.location=${pair('broker', ['localhost'])}`,
    `ssl.truststore.location=${ca}`,
    `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(file('keys.json', keys)).href}`,
    'sasl.oauthbearer.allow.unverified.issuer=true',
    'sasl.oauthbearer.allow.unverified.audience=true',
  ];
  const moldau = await startMoldau(['--config', file('server.properties', configs.join('\n'))]);
  const kafka = connect({ brokers: [moldau.bootstrap] });
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
    await kafka.admin.users.set({ user: ALICE.username, password: ALICE.password, mechanism });
  const credentials: readonly NonNullable<Security['sasl']>[] = [
    { mechanism: 'PLAIN', ...ALICE },
    { mechanism: 'SCRAM-SHA-256', ...ALICE },
    { mechanism: 'SCRAM-SHA-512', ...ALICE },
    { mechanism: 'OAUTHBEARER', token: token(HOUR_MS).value },
    await delegationToken(
      listeners.find(({ authentication }) => authentication === 'sasl')!.address,
      rootCa.certificate,
    ),
  ];
  return {
    methods: listeners.flatMap(({ version, authentication, address: bootstrap }): AuthMethod[] =>
      authentication === 'certificate'
        ? [{ name: `certificate, ${version}`, bootstrap, security: { ca, cert: clientPem, key: clientPem } }]
        : credentials.map((sasl) => ({
            name: `${mechanismName(sasl)}, ${version}`,
            bootstrap,
            security: { ca, sasl },
          })),
    ),
    async createTopics(names) {
      await kafka.admin.topics.create(names.map((topic) => ({ topic, partitions: 1 })));
    },
    async stop() {
      await kafka.close();
      const exit = moldau.exited() ?? (await moldau.stop());
      rmSync(directory, { recursive: true, force: true });
      return exit === CLEAN_EXIT ? undefined : `${exit}: ${moldau.log()}`;
    },
  };
}

async function createListeners(): Promise<readonly Listener[]> {
  let port = await freePorts(2 * TLS_VERSIONS.length);
  return TLS_VERSIONS.flatMap((version) =>
    (['certificate', 'sasl'] as const).map((authentication) => ({
      name: `${authentication}${port}`.toUpperCase(),
      address: `localhost:${port++}`,
      version,
      authentication,
    })),
  );
}

/** The first listener is plaintext. The command line sets its address. */
const listenerConfigs = (listeners: readonly Listener[]): readonly string[] => [
  `listeners=${['PLAINTEXT://:1', ...listeners.map(({ name, address }) => `${name}://${address}`)].join()}`,
  `listener.security.protocol.map=${[
    'PLAINTEXT:PLAINTEXT',
    ...listeners.map(
      ({ name, authentication }) => `${name}:${authentication === 'sasl' ? 'SASL_SSL' : 'SSL'}`,
    ),
  ].join()}`,
  ...listeners.flatMap(({ name, authentication, version }) => {
    const prefix = `listener.name.${name.toLowerCase()}.ssl`;
    return [
      `${prefix}.enabled.protocols=${version}`,
      `${prefix}.client.auth=${authentication === 'certificate' ? 'required' : 'none'}`,
    ];
  }),
  'ssl.keystore.type=PEM',
  'ssl.truststore.type=PEM',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
  'delegation.token.secret.key=the key of the suite',
  'group.initial.rebalance.delay.ms=0',
];

/** Authenticates as alice and creates a delegation token for that user. */
async function delegationToken(broker: string, ca: string): Promise<PasswordCredentials> {
  const sasl = { mechanism: 'SCRAM-SHA-512', ...ALICE } as const;
  await using alice = connect({ brokers: [broker], tls: { ca }, sasl });
  const { tokenId, hmac } = await alice.admin.tokens.create();
  return {
    mechanism: 'SCRAM-SHA-256',
    username: tokenId,
    password: Buffer.from(hmac).toString('base64'),
    delegationToken: true,
  };
}

const mechanismName = (sasl: NonNullable<Security['sasl']>): string =>
  'delegationToken' in sasl ? 'delegation token' : sasl.mechanism;
