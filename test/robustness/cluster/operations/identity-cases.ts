// The cluster's CA and keys: brokers that differ, the rotation of the CA, restore, and the token of a move.
// The cases follow docs/operations/security.md and backup-and-restore.md.
import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect, type ConnectOptions, type Kafka } from '@moldau/client';
import { DESCRIBE_MIRRORS } from '@moldau/mirror/admin';
import { createMoveToken, parseMoveToken } from '@moldau/mirror/join';
import { ADMIN_CLIENT_ID, errorName } from '@moldau/protocol';
import {
  alterMirrorRequest,
  alterMirrorResponse,
  newAlterMirrorRequest,
} from '@moldau/protocol/messages/alter-mirror';
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
  newDescribeDelegationTokenRequest,
} from '@moldau/protocol/messages/describe-delegation-token';
import { newDescribeMirrorsRequest } from '@moldau/protocol/messages/describe-mirrors';
import { freePort } from '@moldau/runtime/test-support';
import pg from 'pg';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { debianCommand } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { type Deployment, FEW_INTERNAL_PARTITIONS, type OperationsCase, until } from './deployment.ts';
import { dump, restore } from './ownership-cases.ts';

export const IDENTITY_CASES: readonly OperationsCase[] = [
  { name: 'rotate-ca', run: rotateCa },
  { name: 'foreign-ca', run: foreignCa },
  { name: 'secure-restore', run: secureRestore },
  { name: 'secrets-key', run: secretsKey },
  { name: 'move-token', run: moveToken },
];

const ALTER_MIRROR = { request: alterMirrorRequest, response: alterMirrorResponse };
const DESCRIBE_TOKENS = {
  request: describeDelegationTokenRequest,
  response: describeDelegationTokenResponse,
};
const SILENT = { info() {}, warn() {}, error() {} };
const SHARED_FILES = ['ca.pem', 'ca.key', 'token.key', 'encoder.key', 'admin.password'];
/** A long lease keeps a loaded machine from moving partitions. */
const SECURE = [
  '--secure',
  '--lease',
  '30s',
  '--set',
  'moldau.console.niceness=0',
  // The shared PostgreSQL has no standby, and the cases wait for a health report without any warning.
  '--set',
  'moldau.cluster.replicated.storage=true',
  ...FEW_INTERNAL_PARTITIONS,
];

/** The data directory of one broker. */
class Machine {
  readonly data: string;
  readonly #deployment: Deployment;
  readonly #name: string;
  #http = '';

  constructor(deployment: Deployment, name: string) {
    this.#deployment = deployment;
    this.#name = name;
    this.data = join(deployment.directory, name);
  }

  file = (name: string): string => join(this.data, 'security', name);
  read = (name: string): string => readFileSync(this.file(name), 'utf8').trim();

  copyFrom(other: Machine, names = SHARED_FILES): this {
    mkdirSync(this.file(''), { recursive: true });
    for (const name of names) copyFileSync(other.file(name), this.file(name));
    return this;
  }

  async start(url = this.#deployment.url, flags: readonly string[] = []): Promise<BrokerProcess> {
    this.#http = `127.0.0.1:${await freePort()}`;
    return await this.#deployment.startBroker(this.#name, {
      url,
      flags: [...SECURE, ...flags, '--http', this.#http],
    });
  }

  failedStart(url = this.#deployment.url): Promise<string> {
    return this.#deployment.failedStart(this.#name, { url, flags: SECURE });
  }

  /** Returns the options of a client that has this machine's current ca.pem. */
  admin({ bootstrap }: BrokerProcess): ConnectOptions {
    const sasl = {
      mechanism: 'SCRAM-SHA-512',
      username: 'admin',
      password: this.read('admin.password'),
    } as const;
    return { brokers: [bootstrap], tls: { ca: this.read('ca.pem') }, sasl };
  }

  /** Runs a command as the administrator of this machine's broker. */
  run({ bootstrap }: BrokerProcess, ...args: string[]): Promise<string> {
    const login = [
      '--sasl',
      'SCRAM-SHA-512',
      '--sasl-user',
      'admin',
      '--sasl-password-file',
      this.file('admin.password'),
    ];
    return succeeds(
      this.#deployment.cli(
        ...args,
        '-b',
        bootstrap,
        '--tls-ca',
        this.file('ca.pem'),
        ...login,
        '--timeout',
        '2m',
      ),
    );
  }

  /** Returns the flags of the target of a move from this machine's broker. */
  async invite(broker: BrokerProcess): Promise<string[]> {
    const file = `${this.data}.token`;
    writeFileSync(file, await this.run(broker, 'move', 'token'), { mode: 0o600 });
    return ['--move-from', broker.bootstrap, '--move-token-file', file];
  }

  rotate(step: string) {
    const args = ['--data', this.data, '--cluster', this.#deployment.url];
    return this.#deployment.cli('certificates', 'rotate-ca', step, ...args);
  }

  get(path: string, user = 'admin'): Promise<string> {
    return runCommand('curl', [
      '-sk',
      '-u',
      `${user}:${this.read('admin.password')}`,
      `https://${this.#http}${path}`,
    ]);
  }

  awaitHealth(pattern: RegExp): Promise<void> {
    return until(`the health report matches ${pattern}`, async () => pattern.test(await this.get('/health')));
  }
}

async function succeeds(command: ReturnType<Deployment['cli']>): Promise<string> {
  const { status, stdout, stderr } = await command;
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}

/** Creates a token, and returns the SASL options for it. */
async function createToken(options: ConnectOptions): Promise<ConnectOptions['sasl']> {
  await using kafka = connect(options);
  const { tokenId, hmac } = await kafka.admin.tokens.create();
  return {
    mechanism: 'SCRAM-SHA-512',
    username: tokenId,
    password: Buffer.from(hmac).toString('base64'),
    delegationToken: true,
  };
}

/**
 * Opens new connections, and writes to both partitions in a transaction, for which brokers call each other.
 */
async function writeToAllBrokers(options: ConnectOptions): Promise<void> {
  await using kafka = connect(options);
  const records = [0, 1].map((partition) => ({ partition, value: 'x' }));
  await kafka.producer({ transactionalId: 'rotation' }).transaction((tx) => tx.sendMany('orders', records));
}

async function rotateCa(deployment: Deployment): Promise<void> {
  const a = new Machine(deployment, 'a');
  const first = await a.start();
  const b = new Machine(deployment, 'b').copyFrom(a);
  const second = await b.start();
  const oldTrust = a.admin(first);
  {
    await using kafka = connect(oldTrust);
    await kafka.admin.topics.create({ topic: 'orders', partitions: 2, replicationFactor: 2 });
    const { partitions } = await kafka.admin.topics.describe('orders');
    assert.equal(new Set(partitions.map(({ leader }) => leader)).size, 2);
  }
  const sasl = await createToken(oldTrust);

  // The console's process starts while it knows only the old CA.
  await a.get('/api/v1/topics', 'nobody');
  await succeeds(a.rotate('prepare'));
  assert.match((await b.rotate('prepare')).stderr, /already prepared/);
  assert.match((await a.rotate('activate')).stderr, /do not trust the new CA: 1 on /);
  await writeToAllBrokers({ ...oldTrust, sasl });

  b.copyFrom(a, ['ca.pem', 'next-ca.key']);
  const bothTrust = { ...a.admin(first), sasl };
  let isRotating = true;
  const load = (async () => {
    // oxlint-disable-next-line no-unmodified-loop-condition -- the case clears it
    while (isRotating) await writeToAllBrokers(bothTrust).then(() => stimulusDelay(3000));
  })();
  load.catch(() => {});
  try {
    await succeeds(a.rotate('activate'));
    assert.match((await a.rotate('finish')).stderr, /still serve a certificate of the old CA: 1 on /);
    await succeeds(b.rotate('activate'));
    await succeeds(a.rotate('finish'));
    await b.awaitHealth(/still trusts the retired CA/);
    await succeeds(b.rotate('finish'));
    for (const machine of [a, b]) await machine.awaitHealth(/^\{"status":"ok"/);
  } finally {
    isRotating = false;
  }
  await load;
  assert.ok(first.running && second.running);

  for (const partition of [0, 1])
    assert.match(
      await a.get(`/api/v1/topics/orders/partitions/${partition}/records?offset=0&limit=1`),
      /"x"/,
    );
  assert.equal(a.read('ca.pem'), b.read('ca.pem'));
  await assert.rejects(writeToAllBrokers(oldTrust));
  await second.stop();
  const third = await new Machine(deployment, 'c').copyFrom(b).start();
  await writeToAllBrokers({ ...a.admin(third), sasl });
  const kcat = await debianCommand('kcat');
  assert.match(await runCommand(kcat, ['-F', a.file('librdkafka.conf'), '-L']), /topic "orders"/);
}

async function foreignCa(deployment: Deployment): Promise<void> {
  const a = new Machine(deployment, 'a');
  await a.start();
  const b = new Machine(deployment, 'b').copyFrom(a, ['admin.password']);
  assert.match(await b.failedStart(), /password\.encoder\.secret of this broker differs/);
  assert.match(await b.copyFrom(a, ['encoder.key']).failedStart(), /is not from the cluster's CA "Moldau /);
  assert.deepEqual(readdirSync(b.file('')).sort(), ['admin.password', 'encoder.key']);
  await a.awaitHealth(/"id":"identity",[^{}]*"severity":"warning","message":"A broker on .* does not serve/);
  const status = await deployment.cli('cluster', 'status', '--cluster', deployment.url, '--no-probe');
  assert.equal(status.status, 1);
  assert.match(status.stdout, /COMMIT[^]* [0-9a-f]{12}[^]*does not serve/);

  b.copyFrom(a);
  assert.match(await deployment.failedStart('b'), /runs without --secure/);
  const flags = [...SECURE, '--set', 'delegation.token.secret.key=other'];
  assert.match(await deployment.failedStart('b', { flags }), /token key of this broker differs/);
  const second = await b.start();
  await a.awaitHealth(/^\{"status":"ok"/);

  const stranger = new Machine(deployment, 'stranger');
  const local = new BrokerProcess(stranger.data, 0, ['--secure']);
  await local.start();
  await local.stop();
  b.copyFrom(stranger, ['ca.pem', 'ca.key', 'broker.pem']);
  await b.awaitHealth(/"id":"identity",[^{}]*"severity":"critical"/);
  assert.match(await b.get('/readyz'), /CA differs/);
  await until('the broker exits', () => !second.running);
  await a.awaitHealth(/does not serve/);
}

/** A secured directory becomes a cluster, is restored on a new machine, and becomes a directory again. */
async function secureRestore(deployment: Deployment): Promise<void> {
  const source = new Machine(deployment, 'source');
  const local = new BrokerProcess(source.data, 0, ['--secure', ...FEW_INTERNAL_PARTITIONS]);
  await local.start();
  const sasl = await createToken(source.admin(local));
  {
    await using kafka = connect(source.admin(local));
    await kafka.admin.topics.create({ topic: 'orders', partitions: 2 });
  }
  const asksForFiles = /Important: brokers need --secure, and the files ca\.pem, ca\.key, token\.key/;
  const checkClients = async (broker: BrokerProcess): Promise<void> => {
    await writeToAllBrokers({ ...source.admin(broker), sasl });
    await broker.stop();
  };

  const a = new Machine(deployment, 'a');
  const first = await a.start(deployment.url, await source.invite(local));
  assert.match(await a.run(first, 'move', 'switch'), /Switched without loss/);
  await local.stop();
  await checkClients(first);

  const url = await restore(deployment, await dump(deployment), 'restored');
  const cluster = (...args: string[]) => deployment.cli('cluster', ...args, ...deployment.clusterFlags(url));
  const b = new Machine(deployment, 'b');
  assert.match(await succeeds(cluster('verify')), asksForFiles);
  assert.equal((await cluster('verify', '--data', b.data)).status, 1);
  assert.match(
    await succeeds(deployment.cli('takeover', '--yes', ...deployment.clusterFlags(url))),
    asksForFiles,
  );
  assert.match(
    await b.copyFrom(a, ['admin.password', 'encoder.key']).failedStart(url),
    /is not from the cluster's CA/,
  );
  b.copyFrom(a);
  for (const name of ['encoder.key', 'admin.password']) writeFileSync(b.file(name), 'wrong\n');
  assert.match(
    (await cluster('verify', '--data', b.data)).stdout,
    /does not have the cluster's encoder\.key[^]*does not have the password/,
  );
  await succeeds(cluster('verify', '--data', b.copyFrom(a).data));
  const restored = await b.start(url);
  await writeToAllBrokers({ ...source.admin(restored), sasl });

  const target = new Machine(deployment, 'target');
  const again = new BrokerProcess(target.data, 0, [
    '--secure',
    ...FEW_INTERNAL_PARTITIONS,
    ...(await b.invite(restored)),
  ]);
  await again.start();
  assert.match(await target.run(again, 'move', 'switch'), /Switched without loss/);
  await writeToAllBrokers({ ...source.admin(again), sasl });
  assert.match(await b.run(restored, 'move', 'switch'), /Switched without loss/);
  assert.doesNotMatch(await b.run(restored, 'tokens', 'list'), /moldau-move/);
  await again.stop();
  await checkClients(restored);

  // Without any copy of the CA, the operator accepts a new one.
  for (const name of ['ca.pem', 'ca.key', 'broker.pem']) rmSync(b.file(name));
  await succeeds(deployment.cli('cluster', 'identity', '--reset', 'ca', '--yes', '--cluster', url));
  await writeToAllBrokers({ ...b.admin(await b.start(url)), sasl });
}

/** A connector's password outlives securing the cluster and the reverse, and no later dump reveals it. */
async function secretsKey(deployment: Deployment): Promise<void> {
  const password = 'Bearer planted-password';
  const received = new Map<string, string | undefined>();
  await using hook = createServer((request, response) => {
    let body = '';
    request.on('data', (chunk: Buffer) => (body += chunk.toString()));
    request.on('end', () => {
      received.set(body, request.headers.authorization);
      response.end();
    });
  }).listen(0, '127.0.0.1');
  await once(hook, 'listening');
  const checkDelivery = async (options: ConnectOptions, value: string): Promise<void> => {
    await using kafka = connect(options);
    await kafka.producer().sendMany('orders', [{ value }]);
    const find = () => [...received].find(([body]) => body.includes(value));
    await until(`the connector delivers ${value}`, () => find() !== undefined);
    assert.equal(find()![1], password);
  };
  const identity = (...args: string[]) =>
    deployment.cli('cluster', 'identity', '--cluster', deployment.url, '--yes', ...args);
  const http = `127.0.0.1:${await freePort()}`;
  const unsecured = ['--lease', '30s', '--http', http, '--connect', 'on', ...FEW_INTERNAL_PARTITIONS];

  const first = await deployment.startBroker('a', { flags: unsecured });
  await deployment.createTopic(first, 'orders');
  const config = {
    'connector.class': 'webhook',
    topics: 'orders',
    'value.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'http.headers.content.type': 'text/visible-type',
    'http.url': `http://127.0.0.1:${(hook.address() as AddressInfo).port}/planted-path`,
    'http.headers.authorization': password,
  };
  const put = {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(config),
  };
  await until(
    'the worker stores the connector',
    async () => (await fetch(`http://${http}/connect/connectors/hook/config`, put)).ok,
  );
  await checkDelivery({ brokers: [first.bootstrap] }, 'unsecured');
  const key = await deployment.sql(`select value->>'secretsKey' from identity`);
  assert.equal(Buffer.from(key, 'base64').length, 32);
  await first.stop();

  const a = new Machine(deployment, 'a');
  const secured = await a.start();
  await checkDelivery(a.admin(secured), 'with-tls');
  const file = await dump(deployment);
  const sql = await runCommand('pg_restore', ['--file=-', file]);
  const isInDump = (value: string | Buffer): boolean =>
    sql.includes(value.toString()) || sql.includes(Buffer.from(value).toString('hex'));
  assert.ok(isInDump('visible-type'), "the dump has the connector's config");
  assert.deepEqual(
    [password, 'planted-path', key, Buffer.from(key, 'base64'), a.read('encoder.key')].filter(isInDump),
    [],
  );
  assert.match((await identity('--reset=secrets-key')).stderr, /Stop all brokers/);
  await secured.stop();

  const url = await restore(deployment, file, 'drill');
  assert.match(await deployment.failedStart('drill', { url, flags: ['--read-only'] }), /data is secured/);
  const drill = await deployment.startBroker('drill', { url, flags: ['--read-only', '--reset-security'] });
  assert.deepEqual(await deployment.consume(drill, 'orders'), ['unsecured', 'with-tls']);
  await drill.stop();

  for (const part of ['ca', 'token-key']) await succeeds(identity('--reset', part));
  assert.match(await deployment.failedStart('a', { flags: unsecured }), /without password\.encoder\.secret/);
  const flags = [...unsecured, '--set', `password.encoder.secret=${a.read('encoder.key')}`];
  assert.match(await deployment.failedStart('a', { flags }), /data is secured/);
  const byHand = await deployment.startBroker('a', { flags: [...flags, '--reset-security'] });
  await checkDelivery({ brokers: [byHand.bootstrap] }, 'by-hand');
  await byHand.stop();

  assert.match(await succeeds(identity('--reset=secrets-key')), /secrets key +none/);
  await deployment.startBroker('a', { flags: unsecured });
  await until('the connector reports the loss', async () =>
    (await (await fetch(`http://${http}/connect/connectors/hook/status`)).text()).includes(
      'cannot be decrypted',
    ),
  );
}

async function moveToken(deployment: Deployment): Promise<void> {
  const flags = ['--log-level', 'trace'];
  const a = new Machine(deployment, 'a');
  const admin = a.admin(await a.start(deployment.url, flags));
  await new Machine(deployment, 'b').copyFrom(a).start(deployment.url, flags);
  await using stack = new AsyncDisposableStack();
  const open = (login?: Partial<ConnectOptions>): Kafka =>
    stack.use(connect({ ...admin, ...login, clientId: ADMIN_CLIENT_ID, logger: SILENT }));
  const kafka = open();
  // Without this, a connection that has outlived its token would be denied anyway.
  await kafka.admin.acls.create({
    principal: 'User:*',
    operation: 'describe',
    resourceType: 'cluster',
    resourceName: 'kafka-cluster',
    permission: 'allow',
  });
  const ids = (await kafka.admin.cluster.describe()).brokers.map(({ id }) => id);
  assert.equal(ids.length, 2);
  const alter = async ({ cluster }: Kafka, id: number, operation: string) =>
    (await cluster.request(id, ALTER_MIRROR, newAlterMirrorRequest({ name: 'move', operation }))).message;
  const describe = async ({ cluster }: Kafka, id: number, includeUsers = false) =>
    (await cluster.request(id, DESCRIBE_MIRRORS, newDescribeMirrorsRequest({ includeUsers }))).message;
  const canDescribe = (client: Kafka, id: number): Promise<boolean> =>
    describe(client, id).then(
      ({ errorCode }) => errorCode === 0,
      () => false,
    );
  const secrets: string[] = [];
  /** Creates a token, and returns a client for each broker that has logged in with it. */
  const logInEverywhere = async (): Promise<Kafka[]> => {
    const { token } = await createMoveToken(kafka.cluster, {});
    const secret = Buffer.from(token.split('.')[2]!, 'base64url');
    secrets.push(...(['base64', 'base64url', 'hex'] as const).map((form) => secret.toString(form)));
    const clients: Kafka[] = [];
    for (const [index, id] of ids.entries())
      await until(`broker ${id} knows the token`, () => {
        clients[index] = open(parseMoveToken(token));
        return canDescribe(clients[index], id);
      });
    return clients;
  };

  const rivals = await logInEverywhere();
  for (const id of ids) {
    const request = newDescribeDelegationTokenRequest({ owners: null });
    assert.deepEqual((await kafka.cluster.request(id, DESCRIBE_TOKENS, request)).message.tokens, []);
    assert.deepEqual((await describe(kafka, id, true)).tokens, []);
  }
  // The lock lets both brokers find the token unused, before either can store its deletion.
  const database = stack.adopt(new pg.Client(deployment.url), (client) => client.end());
  await database.connect();
  await database.query('begin; select from moldau.metadata for update');
  const joining = Promise.all(ids.map((id, index) => alter(rivals[index]!, id, 'join')));
  const countWaiting = `select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`;
  await until('both brokers wait for the lock', async () => Number(await deployment.sql(countWaiting)) >= 2);
  await database.query('commit');
  const [winner, loser] = (await joining).toSorted((x, y) => x.errorCode - y.errorCode);
  assert.deepEqual(
    [errorName(winner!.errorCode), errorName(loser!.errorCode), loser!.password, loser!.files],
    ['NONE', 'CLUSTER_AUTHORIZATION_FAILED', '', []],
  );
  for (const [index, id] of ids.entries())
    assert(!(await canDescribe(rivals[index]!, id)), 'a connection outlives its used token');

  const { user: username, password } = winner!;
  const target = open({ sasl: { mechanism: 'SCRAM-SHA-512', username, password } });
  for (const id of ids) assert(await canDescribe(target, id));
  for (const revoker of ids) {
    const holders = await logInEverywhere();
    assert.equal((await alter(kafka, revoker, 'revoke')).errorCode, 0);
    for (const [index, id] of ids.entries()) {
      const response = await alter(holders[index]!, id, 'join').catch(() => undefined);
      assert.notEqual(response?.errorCode, 0, 'a revoked token works');
      await until(`broker ${id} rejects the user of the move`, async () => !(await canDescribe(target, id)));
    }
  }

  const texts = [
    await deployment.log('a'),
    await deployment.log('b'),
    await deployment.sql('select changes from changes'),
  ];
  assert.match(texts.join(), /mirror\.join/);
  for (const secret of [...secrets, password, a.read('token.key'), a.read('ca.key').split('\n')[1]!])
    assert(!texts.join().includes(secret), 'a log or the database has a secret');
}
