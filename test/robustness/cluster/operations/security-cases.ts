// Security across broker processes that share only PostgreSQL and the bucket.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { pbkdf2Sync } from 'node:crypto';
import { promisify } from 'node:util';
import { authenticateWithScram } from '@moldau/broker/test-support';
import { freePorts } from '@moldau/runtime/test-support';
import { WireClient } from '../../../harness/wire-client.ts';
import { requestByName } from '../../../compatibility/oracle/request-by-name.ts';
import { until, type Deployment, type OperationsCase } from './deployment.ts';
import { configFlags } from '../../../harness/serve-command.ts';

const JAAS = 'listener.name.sasl_plaintext.plain.sasl.jaas.config';

/** Starts a broker with a PLAINTEXT listener for the administrator and a SASL listener for users. */
async function startBroker(deployment: Deployment, id: number) {
  const port = await freePorts(2);
  const configs = [
    `node.id=${id}`,
    `listeners=PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${port + 1}`,
    'sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:ANONYMOUS;User:root',
    'delegation.token.secret.key=key',
    'password.encoder.secret=secret',
  ];
  // A long lease keeps a loaded machine from closing connections for another reason.
  const flags = ['--listen', `127.0.0.1:${port}`, '--lease', '60s', ...configFlags(configs)];
  const process = await deployment.startBroker(`broker-${id}`, { flags });
  /** Resolves to undefined if authentication fails. */
  const authenticate = async (
    user: string,
    password = 'pw',
    extension = '',
  ): Promise<WireClient | undefined> => {
    const client = await WireClient.open(port + 1);
    return (await authenticateWithScram(client, user, password, extension)).errorCode === 0
      ? client
      : undefined;
  };
  return { process, port, authenticate };
}

/** Retries until the broker has seen the new credential. */
async function connected(authenticate: () => Promise<WireClient | undefined>): Promise<WireClient> {
  let client: WireClient | undefined;
  await until('the client is authenticated', async () => (client = await authenticate()) !== undefined);
  return client as WireClient;
}

const isOpen = (client: WireClient): Promise<boolean> =>
  requestByName(client, 'Metadata', { topics: [] }).then(
    () => true,
    () => false,
  );

const allClosed = (what: string, clients: readonly WireClient[]): Promise<void> =>
  until(
    `the connections of ${what} are closed`,
    async () => !(await Promise.all(clients.map(isOpen))).includes(true),
  );

function upsertion(name: string) {
  const salt = Buffer.from('salt');
  return {
    name,
    mechanism: 1,
    iterations: 4096,
    salt,
    saltedPassword: pbkdf2Sync('pw', salt, 4096, 32, 'sha256'),
  };
}

async function revocation(deployment: Deployment): Promise<void> {
  const brokers = await Promise.all([1, 2, 3].map((id) => startBroker(deployment, id)));
  const [first, , third] = brokers;
  assert(first !== undefined && third !== undefined);
  const admin = await WireClient.open(first.port);
  await requestByName(admin, 'AlterUserScramCredentials', {
    upsertions: ['root', 'gone', 'bob'].map(upsertion),
  });
  const connectToAllBrokers = (...credentials: [string, string?, string?]) =>
    Promise.all(brokers.map(({ authenticate }) => connected(() => authenticate(...credentials))));
  const [root, deleted, bob] = [
    await connectToAllBrokers('root'),
    await connectToAllBrokers('gone'),
    await connectToAllBrokers('bob'),
  ];
  const createToken = async (client: WireClient) => {
    const { tokenId, hmac } = await requestByName(client, 'CreateDelegationToken', {});
    const credentials: [string, string, string] = [
      tokenId as string,
      Buffer.from(hmac as Uint8Array).toString('base64'),
      ',tokenauth=true',
    ];
    return { hmac, credentials, clients: await connectToAllBrokers(...credentials) };
  };
  const [deletedUsersToken, bobsToken] = [await createToken(deleted[1]!), await createToken(bob[1]!)];

  await requestByName(root[2]!, 'ExpireDelegationToken', { hmac: bobsToken.hmac, expiryTimePeriodMs: -1 });
  await allClosed('the expired token', bobsToken.clients);

  // The third broker sees the deletion only together with the creation of a new user of the same name.
  third.process.pause();
  const startedAt = performance.now();
  await requestByName(admin, 'AlterUserScramCredentials', { deletions: [{ name: 'gone', mechanism: 1 }] });
  await allClosed('the deleted user', [...deleted.slice(0, 2), ...deletedUsersToken.clients.slice(0, 2)]);
  process.stdout.write(`revocation took ${Math.round(performance.now() - startedAt)} ms\n`);
  await requestByName(admin, 'AlterUserScramCredentials', { upsertions: [upsertion('gone')] });
  third.process.resume();
  await allClosed('the deleted user on the paused broker', [deleted[2]!, deletedUsersToken.clients[2]!]);

  for (const { authenticate } of brokers)
    for (const { credentials } of [deletedUsersToken, bobsToken])
      assert.equal(await authenticate(...credentials), undefined);
  assert.deepEqual(await Promise.all(bob.map(isOpen)), [true, true, true], 'other users stay connected');
}

async function passwordsAtRest(deployment: Deployment): Promise<void> {
  const broker = await startBroker(deployment, 1);
  const value = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_al="planted";';
  const resources = [{ resourceType: 4, resourceName: '1', configs: [{ name: JAAS, value }] }];
  await requestByName(await WireClient.open(broker.port), 'IncrementalAlterConfigs', { resources });
  const { stdout: dump } = await promisify(execFile)('pg_dump', ['-d', deployment.url]);
  assert.ok(dump.includes(JAAS) && !dump.includes('planted'), 'the dump has the config but not its value');
  await broker.process.stop();
  await broker.process.start();
  const client = await WireClient.open(broker.port + 1);
  await requestByName(client, 'SaslHandshake', { mechanism: 'PLAIN' });
  const { errorCode } = await requestByName(client, 'SaslAuthenticate', {
    authBytes: Buffer.from('\0al\0planted'),
  });
  assert.equal(errorCode, 0, 'the restarted broker decrypts the config');
}

export const SECURITY_CASES: readonly OperationsCase[] = [
  { name: 'revocation', run: revocation },
  { name: 'passwords-at-rest', run: passwordsAtRest },
];
