// The table of credential change × entrance, on two broker processes. Each row creates a user, passes every
// entrance of both brokers so that all caches are filled, makes one change, and tries the old credentials.
//
// Invariant: a broker that rejects the old password over Kafka must also reject it at once at every entrance
// that is not DELAYED. Waiting for all entrances would hide a cache.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { authenticateWithScram } from '@moldau/broker/test-support';
import { connect, type Kafka } from '@moldau/client';
import { freePorts, TcpProxy } from '@moldau/runtime/test-support';
import { configFlags } from '../../../harness/serve-command.ts';
import { WireClient } from '../../../harness/wire-client.ts';
import { requestByName } from '../../../compatibility/oracle/request-by-name.ts';
import { type Deployment, type OperationsCase, until } from './deployment.ts';

const OLD = 'old-password';
const NEW = 'new-password';
const MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const;

/** These entrances use no new TLS connection, so a missing client certificate does not affect them. */
const WITHOUT_TLS = ['open connection', 'token', 'open token connection'] as const;
const SESSION = ['console cookie', 'console stream'] as const;
const PASSWORD = [
  'PLAIN',
  ...MECHANISMS,
  'console login',
  'HTTP API',
  'registry',
  'registry port',
  'metrics',
  'health',
] as const;
const ENTRANCES = [...PASSWORD, ...SESSION, ...WITHOUT_TLS];
type Entrance = (typeof ENTRANCES)[number];
/** These entrances close after a documented delay, or asynchronously. */
const DELAYED: readonly Entrance[] = [
  'registry',
  'registry port',
  'console stream',
  'open connection',
  'open token connection',
];

interface Actions {
  /** Runs `moldau users` as the administrator. */
  users(...args: string[]): Promise<void>;
  /** Sends a request to the first broker's HTTP API, as the administrator or with the user's cookie. */
  api(as: 'admin' | 'cookie', method: string, path: string, body?: object): Promise<void>;
  dropCertificate(): void;
  /** Starts another broker with these flags. */
  serve(...flags: string[]): Promise<void>;
  readonly newPassword: readonly string[];
}

interface Row {
  readonly change: string;
  readonly user?: string;
  /** Where the old password is. Default: only in the SCRAM credentials. */
  readonly source?: 'config' | 'both';
  /** The deletion of a token makes a broker check all connections, which can hide a missing check. */
  readonly hasNoToken?: true;
  apply(user: string, actions: Actions): Promise<void>;
  /** The entrances that the old credentials still pass. */
  readonly open: readonly Entrance[];
}

const TABLE: readonly Row[] = [
  {
    change: 'moldau users set',
    apply: (user, actions) => actions.users('set', user, ...actions.newPassword),
    open: WITHOUT_TLS,
  },
  {
    change: 'a password change in the console',
    source: 'both',
    apply: (user, actions) => actions.api('admin', 'PUT', `/users/${user}/password`, { password: NEW }),
    open: WITHOUT_TLS,
  },
  {
    change: 'moldau users remove',
    apply: (user, actions) => actions.users('remove', user, '--yes'),
    open: [],
  },
  {
    change: 'moldau users remove, for a user that only sasl.jaas.config lists',
    source: 'config',
    apply: (user, actions) => actions.users('remove', user, '--yes'),
    open: [],
  },
  {
    change: 'a deletion in the console, for a user that has only a password in sasl.jaas.config',
    source: 'config',
    hasNoToken: true,
    apply: (user, actions) => actions.api('admin', 'DELETE', `/users/${user}`),
    open: [],
  },
  {
    change: 'a deletion in the console, and a new user of the same name',
    source: 'both',
    async apply(name, actions) {
      await actions.api('admin', 'DELETE', `/users/${name}`);
      await actions.api('admin', 'POST', '/users', { name, password: NEW, mechanism: 'SCRAM-SHA-512' });
    },
    open: [],
  },
  {
    change: 'a logout',
    source: 'both',
    apply: (_, actions) => actions.api('cookie', 'POST', '/logout', {}),
    open: [...PASSWORD, ...WITHOUT_TLS],
  },
  {
    change: 'no client certificate',
    apply: async (_, actions) => actions.dropCertificate(),
    open: ['console stream', ...WITHOUT_TLS],
  },
  {
    change: 'moldau users set, by the administrator that the broker created',
    user: 'admin',
    apply: (user, actions) => actions.users('set', user, ...actions.newPassword),
    open: WITHOUT_TLS,
  },
  {
    change: 'a start with --reset-admin',
    user: 'admin',
    apply: (_, actions) => actions.serve('--reset-admin', '--admin-password-file', actions.newPassword[1]!),
    open: [],
  },
];

/** Returns the entrances that the row's user passes before the change. */
function findEntrances({ source, hasNoToken }: Row): Entrance[] {
  const unusable: readonly Entrance[] =
    source === undefined ? ['PLAIN'] : source === 'config' ? MECHANISMS : [];
  return ENTRANCES.filter(
    (entrance) => !unusable.includes(entrance) && !(hasNoToken && entrance.includes('token')),
  );
}

const STATIC_USERS = TABLE.flatMap(({ source }, index) => (source ? `user_user-${index}="${OLD}"` : []));

/** The first listener requires a password and a client certificate. The console needs the second one. */
interface Ports {
  readonly mutualTls: number;
  readonly internal: number;
  readonly http: number;
  readonly registry: number;
}

interface Tls {
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
}

async function startBrokers(
  deployment: Deployment,
): Promise<{ brokers: Ports[]; tls: Tls; start: (id: number, ...extra: string[]) => Promise<Ports> }> {
  const validity = { nowMs: Date.now(), days: 1 };
  const ca = createCa({ name: 'ca', ...validity });
  const own = issueCertificate(ca, { name: 'broker', hosts: ['127.0.0.1'], ...validity });
  const files = {
    'keystore.pem': own.key + own.certificate,
    'ca.pem': ca.certificate,
    [OLD]: OLD,
    [NEW]: NEW,
  };
  const path = (name: string): string => join(deployment.directory, name);
  for (const [name, text] of Object.entries(files)) await writeFile(path(name), text);
  const start = async (id: number, ...extra: string[]): Promise<Ports> => {
    const port = await freePorts(4);
    const ports = { mutualTls: port, internal: port + 1, http: port + 2, registry: port + 3 };
    const configs = [
      `node.id=${id}`,
      `listeners=MTLS://127.0.0.1:${port},INTERNAL://127.0.0.1:${ports.internal}`,
      'listener.security.protocol.map=MTLS:SASL_SSL,INTERNAL:SASL_PLAINTEXT',
      'inter.broker.listener.name=INTERNAL',
      'listener.name.mtls.ssl.client.auth=required',
      `ssl.keystore.location=${path('keystore.pem')}`,
      `ssl.truststore.location=${path('ca.pem')}`,
      `sasl.enabled.mechanisms=PLAIN,${MECHANISMS.join()}`,
      `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ${STATIC_USERS.join(' ')};`,
      'delegation.token.secret.key=key',
      'moldau.console.niceness=0',
    ];
    // A long lease keeps a loaded machine from closing connections for another reason.
    const flags = ['--listen', `127.0.0.1:${port}`, '--lease', '60s', '--admin-password-file', path(OLD)];
    const http = ['--http', `127.0.0.1:${ports.http}`, '--schema-registry', `127.0.0.1:${ports.registry}`];
    await deployment.startBroker(`broker-${id}`, {
      flags: [...flags, ...http, ...configFlags(configs), ...extra],
    });
    return ports;
  };
  const { certificate: cert, key } = issueCertificate(ca, { name: 'client', ...validity });
  return { brokers: await Promise.all([start(1), start(2)]), tls: { ca: ca.certificate, cert, key }, start };
}

/**
 * Requests share Node's global agent, so they also use connections that were opened before the change. A
 * request is repeated after the timeouts of a loaded machine: a 503 from the console, and a reset during the
 * TLS handshake.
 */
async function send(port: number, line: string, options: object, body?: object): Promise<IncomingMessage> {
  const [method, path] = line.split(' ');
  let response: IncomingMessage | undefined;
  await until(`${line} is served`, async () => {
    const sent = request({ host: '127.0.0.1', port, method, path, ...options });
    if (body !== undefined) sent.setHeader('content-type', 'application/json');
    try {
      [response] = (await once(sent.end(body && JSON.stringify(body)), 'response')) as [IncomingMessage];
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ECONNRESET') return false;
      throw error;
    }
    return response.on('error', () => {}).resume().statusCode !== 503;
  });
  return response!;
}

const connectInternal = ({ internal }: Ports, username: string): Kafka =>
  connect({
    brokers: [`127.0.0.1:${internal}`],
    sasl: { mechanism: 'SCRAM-SHA-512', username, password: OLD },
  });

/** What a user has, or an attacker has stolen, before the change. */
interface Visitor {
  readonly user: string;
  readonly isStatic: boolean;
  readonly cookie: string;
  readonly token: readonly [id: string, secret: string, extension: string];
  tls: Tls;
}

type Attempts = Record<Entrance, () => Promise<boolean>>;

/** Opens the visitor's lasting connections to one broker, and returns a function for each entrance. */
async function enter(ports: Ports, visitor: Visitor, cleanup: DisposableStack): Promise<Attempts> {
  const { user, cookie, token } = visitor;
  const authenticate = async (
    name: string,
    password: string,
    extension = '',
  ): Promise<WireClient | undefined> => {
    const client = cleanup.adopt(await WireClient.open(ports.internal), (opened) => opened.close());
    if (visitor.isStatic && name === user) {
      await requestByName(client, 'SaslHandshake', { mechanism: 'PLAIN' });
      const authBytes = Buffer.from(`\0${name}\0${password}`);
      return (await requestByName(client, 'SaslAuthenticate', { authBytes })).errorCode === 0
        ? client
        : undefined;
    }
    return (await authenticateWithScram(client, name, password, extension)).errorCode === 0
      ? client
      : undefined;
  };
  const keepOpen = async (...credentials: Parameters<typeof authenticate>) => {
    let client: WireClient | undefined;
    await until(
      'the broker knows the credential',
      async () => (client = await authenticate(...credentials)) !== undefined,
    );
    return () =>
      requestByName(client!, 'Metadata', { topics: [] }).then(
        () => true,
        () => false,
      );
  };
  const overKafka = (mechanism: 'PLAIN' | (typeof MECHANISMS)[number]) => async () => {
    const sasl = { mechanism, username: user, password: OLD };
    await using kafka = connect({ brokers: [`127.0.0.1:${ports.mutualTls}`], tls: visitor.tls, sasl });
    // The client retries a failed TLS handshake until the timeout.
    const hasCertificate = visitor.tls.cert !== undefined;
    const { error } = await kafka.health({ timeout: hasCertificate ? 60_000 : 1000 });
    if (error !== undefined && hasCertificate) assert.equal(error.code, 'SASL_AUTHENTICATION_FAILED');
    return error === undefined;
  };
  const overHttp = (port: number, line: string, options: object, body?: object) => async () => {
    const { statusCode } = await send(port, line, { ...visitor.tls, ...options }, body);
    assert.ok([200, 401, 403].includes(statusCode!), `${line}: ${statusCode}`);
    return statusCode === 200;
  };
  const [basic, session] = [{ auth: `${user}:${OLD}` }, { headers: { cookie } }];
  const [connection, tokenConnection] = [await keepOpen(user, OLD), await keepOpen(...token)];
  const follow = 'GET /api/v1/topics/orders/records/follow';
  const stream = await send(ports.http, follow, { ...visitor.tls, ...session });
  cleanup.defer(() => stream.destroy());
  assert.equal(stream.statusCode, 200);
  return {
    PLAIN: overKafka('PLAIN'),
    'SCRAM-SHA-256': overKafka('SCRAM-SHA-256'),
    'SCRAM-SHA-512': overKafka('SCRAM-SHA-512'),
    'console login': overHttp(ports.http, 'POST /api/v1/login', {}, { user, password: OLD }),
    'HTTP API': overHttp(ports.http, 'GET /api/v1/session', basic),
    registry: overHttp(ports.http, 'GET /schema-registry/subjects', basic),
    'registry port': overHttp(ports.registry, 'GET /subjects', basic),
    metrics: overHttp(ports.http, 'GET /metrics', basic),
    health: overHttp(ports.http, 'GET /health', basic),
    'console cookie': overHttp(ports.http, 'GET /api/v1/session', session),
    'console stream': async () => !stream.closed,
    'open connection': connection,
    token: async () => (await authenticate(...token)) !== undefined,
    'open token connection': tokenConnection,
  };
}

async function findOpen(attempts: Attempts, entrances: readonly Entrance[]): Promise<Entrance[]> {
  const passed = await Promise.all(entrances.map((entrance) => attempts[entrance]()));
  return entrances.filter((_, index) => passed[index]);
}

async function expectOpen(attempts: Attempts, row: Row): Promise<void> {
  const { change, open } = row;
  const waitUntilClosed = (entrances: readonly Entrance[]): Promise<void> =>
    until(
      `${change} closes ${entrances.join(', ')}`,
      async () => (await findOpen(attempts, entrances)).length === 0,
    );
  const closed = findEntrances(row).filter((entrance) => !open.includes(entrance));
  // The broker has then received the change.
  await waitUntilClosed(closed.slice(0, 2).filter((entrance) => !DELAYED.includes(entrance)));
  const immediate = closed.filter((entrance) => !DELAYED.includes(entrance));
  assert.deepEqual(await findOpen(attempts, immediate), [], `after ${change}`);
  await waitUntilClosed(closed.filter((entrance) => DELAYED.includes(entrance)));
  assert.deepEqual(await findOpen(attempts, open), open, `after ${change}`);
}

async function accessTable(deployment: Deployment): Promise<void> {
  const { brokers, tls, start } = await startBrokers(deployment);
  const first = brokers[0]!;
  await using admin = connectInternal(first, 'admin');
  await admin.admin.topics.create({ topic: 'orders', partitions: 1 });
  const passwordFile = (flag: string, name: string): string[] => [flag, join(deployment.directory, name)];
  for (const [index, row] of TABLE.entries()) {
    const { user = `user-${index}` } = row;
    using cleanup = new DisposableStack();
    // The administrator has its first password until the first of its rows.
    if (row.source !== 'config' && (row.user === undefined || TABLE[index - 1]!.user === user))
      for (const mechanism of MECHANISMS)
        await admin.admin.users.set({ user, password: OLD, mechanism, keepStaticPassword: true });
    let login: IncomingMessage | undefined;
    await until('the user can log in', async () => {
      login = await send(first.http, 'POST /api/v1/login', tls, { user, password: OLD });
      return login.statusCode === 200;
    });
    const cookie = login!.headers['set-cookie']![0]!.split(';')[0]!;
    const owner = `User:${row.hasNoToken ? 'another' : user}`;
    const { tokenId, hmac } = await admin.admin.tokens.create({ owner });
    const token = [tokenId, Buffer.from(hmac).toString('base64'), ',tokenauth=true'] as const;
    const visitor: Visitor = { user, isStatic: row.source !== undefined, cookie, token, tls };
    const entered = await Promise.all(brokers.map((ports) => enter(ports, visitor, cleanup)));
    const entrances = findEntrances(row);
    for (const attempts of entered) assert.deepEqual(await findOpen(attempts, entrances), entrances);
    await row.apply(user, {
      newPassword: passwordFile('--password-file', NEW),
      async users(...args) {
        const sasl = [
          '--sasl',
          'SCRAM-SHA-512',
          '--sasl-user',
          'admin',
          ...passwordFile('--sasl-password-file', OLD),
        ];
        const { status, stderr } = await deployment.cli(
          'users',
          ...args,
          '-b',
          `127.0.0.1:${first.internal}`,
          ...sasl,
        );
        assert.equal(status, 0, stderr);
      },
      async api(as, method, path, body) {
        const credentials = as === 'admin' ? { auth: `admin:${OLD}` } : { headers: { cookie } };
        const response = await send(first.http, `${method} /api/v1${path}`, { ...tls, ...credentials }, body);
        assert.equal(response.statusCode, 200);
      },
      serve: async (...flags) => void (await start(3, ...flags)),
      dropCertificate: () => void (visitor.tls = { ca: tls.ca }),
    });
    await Promise.all(entered.map((attempts) => expectOpen(attempts, row)));
  }
  for (const { http } of brokers) {
    assert.equal((await send(http, 'GET /healthz', { ca: tls.ca })).statusCode, 200);
    assert.equal((await send(http, 'GET /metrics', { ...tls, auth: `admin:${NEW}` })).statusCode, 200);
  }
}

/** A broker verifies another broker's secret in PostgreSQL. */
async function auditDuringOutage(deployment: Deployment): Promise<void> {
  const proxy = await TcpProxy.start({ host: '127.0.0.1', port: deployment.postgres.primaryPort });
  try {
    const broker = await deployment.startBroker('broker', {
      url: deployment.databaseUrl(deployment.database, [proxy.port]),
      flags: configFlags([
        'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users=User:ANONYMOUS',
      ]),
    });
    const authenticateAsPeer = async (): Promise<void> => {
      const client = await WireClient.open(broker.port);
      await requestByName(client, 'SaslHandshake', { mechanism: 'MOLDAU-PEER' });
      const authBytes = Buffer.from(`peer ${'n'.repeat(16)}`);
      assert.notEqual((await requestByName(client, 'SaslAuthenticate', { authBytes })).errorCode, 0);
    };
    proxy.block();
    await authenticateAsPeer();
    proxy.open();
    await until('the broker has rejoined', () =>
      deployment.createTopic(broker, 'orders').then(
        () => true,
        () => false,
      ),
    );
    const isAudited = async (action: string) => (await deployment.log('broker')).includes(`"${action}"`);
    await until('the topic is audited', () => isAudited('topic.create'));
    assert.equal(await isAudited('authentication.failed'), false);
    await authenticateAsPeer();
    await until('an unknown peer is audited', () => isAudited('authentication.failed'));
  } finally {
    await proxy.close();
  }
}

export const ACCESS_CASES: readonly OperationsCase[] = [
  { name: 'access-table', run: accessTable },
  { name: 'audit-during-outage', run: auditDuringOutage },
];
