// Tests against a stub that responds as Apache Kafka Connect does. The browser walk uses real workers.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { startConnectWorker } from '@moldau/connect';
import { NodeClock } from '@moldau/runtime/node';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { eventually } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { z } from '@hono/zod-openapi';
import { startTestConsole } from '../../../test-support/test-console.ts';
import type { FlowGraph } from '../flow/flow-contract.ts';
import type { ListPage } from '../list.ts';
import type { Overview } from '../overview/overview-contract.ts';
import { ConnectWorker, MAX_RESPONSE_BYTES, WORKER_TIMEOUT_MS, workerPath } from './connect-worker.ts';
import type { Connector, ConnectorSummary } from './connector-contract.ts';
import { LIST_TIMEOUT_MS } from './connector-endpoints.ts';

const CONFIG = {
  'connector.class': 'Jdbc',
  topics: 'orders, refunds',
  pin: 'hunter1',
  'connection.url': 'postgres://app:hunter2@db/shop',
  'value.converter.basic.auth.user.info': 'app:hunter3',
  'connection.password': '${env:DB_PASSWORD}',
};
const STATUS = {
  type: 'sink',
  connector: { state: 'RUNNING', worker_id: 'w:8083' },
  tasks: [
    {
      id: 0,
      state: 'FAILED',
      worker_id: 'w:8083',
      trace: 'Cannot open postgres://app:hunter2@db/shop',
      warning: 'Rewound',
    },
  ],
};
const RESPONSES: Readonly<Record<string, unknown>> = {
  '/connectors?expand=status&expand=info': {
    db: { status: STATUS, info: { config: CONFIG } },
    tail: { status: { ...STATUS, type: 'source', tasks: [] }, info: { config: {} } },
  },
  '/connectors/tail/topics': { tail: { topics: ['logs'] } },
  '/connectors/db/config': CONFIG,
  '/connectors/db/status': STATUS,
  '/connector-plugins': [{ class: 'Jdbc', type: 'sink' }],
  '/connector-plugins/Jdbc/config': [{ name: 'pin', type: 'PASSWORD', required: true }],
  '/connector-plugins/Jdbc/config/validate?verify=true': {
    configs: [{ value: { name: 'pin', errors: ['Missing'] } }],
    publishes: ['public.t: id'],
  },
};

const READS = ['/connectors', '/connectors/db', '/connector-plugins', '/connector-plugins/Jdbc'].map(
  (path) => ['GET', path] as const,
);
const CHANGES = [
  ['POST', '/connectors', { name: 'db', config: {} }],
  ['PUT', '/connectors/db/config', { config: {} }],
  ['POST', '/connectors/db/pause'],
  ['POST', '/connectors/db/resume'],
  ['POST', '/connectors/db/restart'],
  ['POST', '/connectors/db/stop'],
  ['DELETE', '/connectors/db/offsets'],
  ['DELETE', '/connectors/db'],
  ['POST', '/connector-plugins/Jdbc/validate', { config: {} }],
] as const;

async function startStub(
  respond = (response: ServerResponse, path: string): unknown =>
    response.end(JSON.stringify(RESPONSES[path])),
) {
  const requests: { line: string; body: string; authorization: string | undefined }[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      const { method, url = '', headers } = request;
      requests.push({ line: `${method} ${url}`, body, authorization: headers.authorization });
      return respond(response, url);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://console:s%40fe@127.0.0.1:${(server.address() as AddressInfo).port}/`,
    requests,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}

/** Extends the console's short timeout for the worker, which could expire on a busy machine. */
class PatientClock extends NodeClock {
  override setTimer(delayMs: number, callback: () => void) {
    return super.setTimer(delayMs === LIST_TIMEOUT_MS ? 3_600_000 : delayMs, callback);
  }
}

const withWorker = (connectUrl: string) => ({ connectUrl, clock: new PatientClock() });

test('reaches the worker only for a user with the ACLs on the cluster', async () => {
  using stub = await startStub();
  await using api = await startTestConsole({ secure: true }, withWorker(stub.url));
  const [reader, writer] = [await api.createUser('reader'), await api.createUser('writer')];
  const allow = (user: string, operation: 'describe' | 'describe-configs' | 'alter') =>
    api.kafka.admin.acls.create({
      principal: `User:${user}`,
      permission: 'allow',
      operation,
      resourceType: 'cluster',
      resourceName: 'kafka-cluster',
    });
  type Requests = readonly (readonly [string, string, unknown?])[];
  const expectStatus = async (caller: typeof reader, requests: Requests, status: number) => {
    for (const [method, path, body] of requests)
      assert.equal((await caller.request(method, path, body)).status, status, `${method} ${path}`);
  };
  await expectStatus(reader, [...READS, ...CHANGES], 403);
  await allow('reader', 'describe');
  await allow('writer', 'alter');
  await expectStatus(reader, [...READS, ...CHANGES], 403);
  await expectStatus(writer, [...READS, ...CHANGES], 403);
  await allow('*', 'describe-configs');
  await expectStatus(reader, CHANGES, 403);
  assert.equal(stub.requests.length, 0);
  await expectStatus(reader, READS, 200);
  await expectStatus(writer, CHANGES, 200);
  const authorizations = new Set(stub.requests.map(({ authorization }) => authorization));
  assert.deepEqual([...authorizations], [`Basic ${btoa('console:s@fe')}`]);
});

test('reports failed tasks and lag, masks secrets, and never submits a stored secret', async () => {
  using stub = await startStub();
  await using api = await startTestConsole({ topics: { orders: 1 } }, withWorker(stub.url));
  await api.kafka.producer().send('orders', { value: 'a' });
  await api.kafka.admin.groups.seek('connect-db', 'earliest', { topics: ['orders'] });
  const list = (await api.request<ListPage<ConnectorSummary>>('GET', '/connectors')).body;
  assert.partialDeepStrictEqual(list.items, [
    { state: 'FAILED', topics: ['orders', 'refunds'], lag: 1 },
    { state: 'RUNNING', topics: ['logs'], lag: null },
  ]);
  const connector = (await api.request<Connector>('GET', '/connectors/db')).body;
  assert.doesNotMatch(JSON.stringify([list, connector]), /hunter/);
  assert.equal(connector.taskStatuses[0]!.trace, 'Cannot open ********');
  assert.equal(connector.taskStatuses[0]!.warning, 'Rewound');
  assert.equal(connector.config['connection.password'], '${env:DB_PASSWORD}');
  const edit = await api.request('PUT', '/connectors/db/config', { config: connector.config });
  assert.deepEqual([edit.status, edit.body.code], [400, 'SECRET_REQUIRED']);
  assert.ok(stub.requests.every(({ line }) => line.startsWith('GET')));
  const validation = await api.request('POST', '/connector-plugins/Jdbc/validate', { config: {} });
  assert.deepEqual(validation.body, {
    errors: [{ name: 'pin', message: 'Missing' }],
    publishes: ['public.t: id'],
  });
  for (const name of ['..', 'a/b', '100%'])
    assert.equal((await api.request('POST', '/connectors', { name, config: {} })).status, 400);
});

test('says that no worker is configured', async () => {
  await using api = await startTestConsole();
  const { status, body } = await api.request('GET', '/connectors');
  assert.deepEqual([status, body.code], [501, 'CONNECT_NOT_CONFIGURED']);
});

test('keeps a name within its path segment', () => {
  assert.equal(workerPath`/connectors/${'../admin?x#'}/pause`, '/connectors/..%2Fadmin%3Fx%23/pause');
  assert.throws(() => workerPath`/connectors/${'..'}/pause`, /not a valid name/);
});

test('fails on a redirect, an oversized or unexpected response and a timeout', async () => {
  const clock = new SimulatedClock();
  using stub = await startStub((response, path) => {
    if (path === '/redirect') response.writeHead(302, { location: '/target' }).end();
    else if (path === '/large') response.end(Buffer.alloc(MAX_RESPONSE_BYTES + 1));
    else if (path === '/slow') clock.advance(WORKER_TIMEOUT_MS);
    else if (path === '/denied') response.writeHead(401).end();
    else response.end('<html>');
  });
  const worker = new ConnectWorker(stub.url, clock);
  const failures = {
    '/redirect': 'responded with HTTP status 302',
    '/large': 'sent more than',
    '/slow': 'did not respond',
    '/denied': 'rejected',
    '/html': 'sent an unexpected response',
  };
  for (const [path, detail] of Object.entries(failures))
    await assert.rejects(worker.call(path, z.object({}), { signal: new AbortController().signal }), {
      status: 424,
      message: new RegExp(`^The Connect worker at http://127.0.0.1:\\d+ ${detail}`),
    });
  assert.equal(stub.requests.length, Object.keys(failures).length);
});

test('adds source connectors to the data flow only if the user may view them and the worker responds', async () => {
  using stub = await startStub();
  await using api = await startTestConsole({ secure: true, topics: { logs: 1 } }, withWorker(stub.url));
  const bob = await api.createUser('bob');
  await api.kafka.admin.acls.create({
    principal: 'User:bob',
    operation: 'describe',
    permission: 'allow',
    resourceType: 'topic',
    resourceName: 'logs',
  });
  const listNodes = async (caller: typeof bob) =>
    (await caller.request<FlowGraph>('GET', '/flow')).body.nodes.map(({ id }) => id);
  assert.deepEqual(await listNodes(api), ['connector:tail', 'topic:logs']);
  assert.deepEqual(await listNodes(bob), ['topic:logs']);
  stub[Symbol.dispose]();
  assert.deepEqual(await listNodes(api), ['topic:logs']);
});

test('reports a worker or a schema registry that does not respond', async () => {
  const clock = new SimulatedClock();
  using stub = await startStub((_, path) =>
    clock.advance(path.startsWith('/connectors') ? LIST_TIMEOUT_MS : 30_000),
  );
  await using api = await startTestConsole(
    {},
    { connectUrl: stub.url, schemaRegistry: { url: stub.url }, clock },
  );
  const { problems } = (await api.request<Overview>('GET', '/overview')).body;
  assert.partialDeepStrictEqual(problems, [{ id: 'connect_worker' }]);
  assert.equal((await api.request('GET', '/compatibility')).body.code, 'SCHEMA_REGISTRY_FAILED');
});

test('shows a sink that cannot reach its destination as failing, with its lag', async () => {
  await using broker = await startBroker({ topics: { stuck: 1 } });
  const { connection } = broker;
  await using worker = await startConnectWorker({
    kafka: connection,
    listen: { host: '127.0.0.1', port: 0 },
  });
  await using api = await startTestConsole({}, { connection, ...withWorker(`http://${worker.address}`) });
  const get = async <Body>(path: string) => (await api.request<Body>('GET', path)).body;
  const records = Array.from({ length: 50 }, (_, n) => ({ value: n }));
  await api.request('POST', '/topics/stuck/records', { records });
  const config = { 'connector.class': 'webhook', topics: 'stuck', 'http.url': 'http://127.0.0.1:1/hook' };
  await api.request('POST', '/connectors', { name: 'stuck', config });
  await eventually(async () => {
    const { items } = await get<ListPage<ConnectorSummary>>('/connectors');
    assert.partialDeepStrictEqual(items, [{ state: 'STALLED', runningTasks: 0, lag: 50 }]);
  });
  assert.partialDeepStrictEqual((await get<Overview>('/overview')).problems, [
    { id: 'failing_connector', resource: { kind: 'connector', name: 'stuck' } },
  ]);
  assert.partialDeepStrictEqual((await get<FlowGraph>('/flow')).nodes, [
    { name: 'stuck', connectorState: 'STALLED', pipeline: 0, group: { lag: 50 } },
    { id: 'topic:stuck' },
  ]);
});
