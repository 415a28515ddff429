// Starts a secured Moldau that offers every combination of TLS version and authentication method.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { connect } from '@moldau/client';
import { createAuthority, issue } from '@moldau/broker/security/certificates/authority.ts';
import { issuer } from '../../client/connection/token-issuer.ts';
import { freePorts } from '../../crash/free-ports.ts';
import type { PasswordLogin, Security } from '../agent/security.ts';
import { startMoldau } from '../moldau-process.ts';

export interface Way {
  readonly name: string;
  readonly bootstrap: string;
  readonly security: Security;
}

export interface LockedBroker {
  readonly ways: readonly Way[];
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
  readonly asks: 'certificate' | 'login';
}

const VERSIONS = ['TLSv1.2', 'TLSv1.3'] as const;
const ALICE = { username: 'alice', password: 'a secret, =1' };
const HOUR_MS = 3_600_000;

export async function startLockedBroker(): Promise<LockedBroker> {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-locked-'));
  const file = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const nowMs = Date.now();
  const authority = createAuthority({ name: 'the suite', nowMs, days: 1 });
  const pair = (name: string, hosts: readonly string[]): string => {
    const { key, certificate } = issue(authority, { name, hosts, nowMs, days: 1 });
    return file(`${name}.pem`, key + certificate);
  };
  const ca = file('ca.pem', authority.certificate);
  const own = pair(ALICE.username, []);
  const { keys, token } = issuer();
  const listeners = await listenersOf();
  const settings = [
    ...settingsOf(listeners),
    `ssl.keystore.location=${pair('broker', ['localhost'])}`,
    `ssl.truststore.location=${ca}`,
    `sasl.oauthbearer.jwks.endpoint.url=${pathToFileURL(file('keys.json', keys)).href}`,
    'sasl.oauthbearer.allow.unverified.issuer=true',
    'sasl.oauthbearer.allow.unverified.audience=true',
  ];
  const moldau = await startMoldau(['--config', file('server.properties', settings.join('\n'))]);
  const kafka = connect({ brokers: [moldau.bootstrap] });
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
    await kafka.admin.users.set({ user: ALICE.username, password: ALICE.password, mechanism });
  const logins: readonly NonNullable<Security['sasl']>[] = [
    { mechanism: 'PLAIN', ...ALICE },
    { mechanism: 'SCRAM-SHA-256', ...ALICE },
    { mechanism: 'SCRAM-SHA-512', ...ALICE },
    { mechanism: 'OAUTHBEARER', token: token(HOUR_MS).value },
    await delegationToken(listeners.find(({ asks }) => asks === 'login')!.address, authority.certificate),
  ];
  return {
    ways: listeners.flatMap(({ version, asks, address: bootstrap }): Way[] =>
      asks === 'certificate'
        ? [{ name: `certificate, ${version}`, bootstrap, security: { ca, cert: own, key: own } }]
        : logins.map((sasl) => ({ name: `${nameOf(sasl)}, ${version}`, bootstrap, security: { ca, sasl } })),
    ),
    async createTopics(names) {
      await kafka.admin.topics.create(names.map((topic) => ({ topic, partitions: 1 })));
    },
    async stop() {
      await kafka.close();
      const how = moldau.exited() ?? (await moldau.stop());
      rmSync(folder, { recursive: true, force: true });
      return how === 'ended with status 0' ? undefined : `${how}: ${moldau.log()}`;
    },
  };
}

async function listenersOf(): Promise<readonly Listener[]> {
  let port = await freePorts(2 * VERSIONS.length);
  return VERSIONS.flatMap((version) =>
    (['certificate', 'login'] as const).map((asks) => ({
      name: `${asks}${port}`.toUpperCase(),
      address: `localhost:${port++}`,
      version,
      asks,
    })),
  );
}

/** The first listener is plaintext. The command line sets its address. */
const settingsOf = (listeners: readonly Listener[]): readonly string[] => [
  `listeners=${['PLAINTEXT://:1', ...listeners.map(({ name, address }) => `${name}://${address}`)].join()}`,
  `listener.security.protocol.map=${[
    'PLAINTEXT:PLAINTEXT',
    ...listeners.map(({ name, asks }) => `${name}:${asks === 'login' ? 'SASL_SSL' : 'SSL'}`),
  ].join()}`,
  ...listeners.flatMap(({ name, asks, version }) => {
    const own = `listener.name.${name.toLowerCase()}.ssl`;
    return [
      `${own}.enabled.protocols=${version}`,
      `${own}.client.auth=${asks === 'certificate' ? 'required' : 'none'}`,
    ];
  }),
  'ssl.keystore.type=PEM',
  'ssl.truststore.type=PEM',
  'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
  'delegation.token.secret.key=the key of the suite',
  'group.initial.rebalance.delay.ms=0',
];

/** Authenticates as alice and creates a delegation token for that user. */
async function delegationToken(broker: string, ca: string): Promise<PasswordLogin> {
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

const nameOf = (sasl: NonNullable<Security['sasl']>): string =>
  'delegationToken' in sasl ? 'delegation token' : sasl.mechanism;
