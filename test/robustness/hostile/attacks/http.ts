// Attacks the HTTP listener from one address while a user at another address works. The user must get status
// 200 from the probes, the metrics, the registry and the console.
//
// Invariant: the checks compare status codes, never durations. If a slow machine lets a deadline end an
// attack early, the check still passes.
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { createConnection, type Socket } from 'node:net';
import { connect } from '@moldau/client';
import type { Attack, AttackHarness } from '../harness.ts';

const ATTACKER_ADDRESS = '127.0.0.2';
/** More than the listener accepts. */
const CONNECTIONS = 300;
const PASSWORD = 'secret';
/** It only ends a request that hangs. */
const RESPONSE_TIMEOUT_MS = 120_000;
const MAX_RETRIES = 5;
const MIB = 2 ** 20;
const REGISTER = 'POST /schema-registry/subjects/http-value/versions';
const PRODUCE = 'POST /api/v1/topics/http/records';

const head = (line: string, ...headers: string[]): string =>
  [`${line} HTTP/1.1`, 'host: localhost', 'content-type: application/json', ...headers, '', ''].join('\r\n');
const asMallory = (password = PASSWORD): string => `authorization: Basic ${btoa(`mallory:${password}`)}`;

/** What each of the attacker's connections sends. It then reads nothing. */
const HELD_CONNECTIONS: Readonly<Record<string, string>> = {
  'unfinished headers': 'GET / HTTP/1.1\r\n',
  // Each 403 repeats the host name.
  'pipelined requests': `GET / HTTP/1.1\r\nhost: ${'a'.repeat(15_000)}\r\n\r\n`.repeat(14),
  'unfinished logins': `${head('POST /api/v1/login', 'content-length: 99')}{`,
  'unfinished schemas': `${head(REGISTER, asMallory(), `content-length: ${MIB}`)}{`,
  'unfinished records': `${head(PRODUCE, asMallory(), `content-length: ${16 * MIB}`)}{`,
  'wrong passwords': head('GET /metrics', asMallory('guess')),
};

/** Bodies that the attacker sends several times at once. Each must get a 4xx. */
const LARGE_BODIES: Readonly<Record<string, () => string>> = {
  'millions of objects': () => `{"records":[${'{},'.repeat(5_500_000)}{}]}`,
  'deeply nested arrays': () => '['.repeat(16 * MIB),
  'two-byte strings': () => `{"records":[{"partition":9,"value":"€${'x'.repeat(15 * MIB)}"}]}`,
};
const CONCURRENT_BODIES = 4;

export const http: Attack = {
  name: 'http',
  weight: 2,
  short: 1,
  async run(harness) {
    await harness.attempt(async () => {
      await prepare(harness);
      for (const [name, text] of Object.entries(HELD_CONNECTIONS)) await holdConnections(harness, name, text);
      for (const [name, build] of Object.entries(LARGE_BODIES))
        await sendBodies(harness, name, Buffer.from(build()));
      await harness.checkHealth({ api: 'HTTP', where: 'all attacks' });
    });
    if (!harness.exhausted) await harness.attempt(() => awaitDeadlines(harness));
    return `${Object.keys({ ...HELD_CONNECTIONS, ...LARGE_BODIES }).length} cases`;
  },
};

/** Creates the users, and makes the broker load the apps, which blocks its event loop once. */
async function prepare(harness: AttackHarness): Promise<void> {
  await using kafka = connect({ brokers: [`127.0.0.1:${harness.broker.port}`] });
  const users = ['alice', 'mallory'].map(
    (user) => ({ user, password: PASSWORD, mechanism: 'SCRAM-SHA-256' }) as const,
  );
  (await kafka.admin.users.set(users)).orThrow();
  // A repeated attempt may find the topic. checkUser() fails if it is missing.
  await kafka.admin.topics.create([{ topic: 'http', partitions: 1 }]);
  await checkUser(harness, 'no attack');
  await harness.discardLatencies();
}

async function holdConnections(harness: AttackHarness, name: string, text: string): Promise<void> {
  const sockets: Socket[] = [];
  try {
    while (sockets.length < CONNECTIONS) {
      const socket = createConnection({
        host: '127.0.0.1',
        port: harness.broker.httpPort,
        localAddress: ATTACKER_ADDRESS,
      });
      sockets.push(socket.on('error', () => {}));
      await once(socket, 'connect');
      socket.write(text);
    }
    await checkUser(harness, name);
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

/** Node.js runs these deadlines on the real clock. The longest takes 65 seconds. */
async function awaitDeadlines({ broker }: AttackHarness): Promise<void> {
  const texts = [
    '',
    HELD_CONNECTIONS['unfinished headers']!,
    HELD_CONNECTIONS['unfinished logins']!,
    head('GET /healthz'),
  ];
  const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
  const closing = texts.map((text) => {
    const socket = createConnection({ host: '127.0.0.1', port: broker.httpPort, signal });
    socket
      .on('error', () => {})
      .resume()
      .write(text);
    return new Promise((resolve) => socket.once('close', resolve));
  });
  await Promise.all(closing);
  if (signal.aborted) throw new Error('an idle or unfinished HTTP connection stayed open');
}

async function sendBodies(harness: AttackHarness, name: string, body: Buffer): Promise<void> {
  const attack = { auth: `mallory:${PASSWORD}`, localAddress: ATTACKER_ADDRESS };
  const sending = Array.from({ length: CONCURRENT_BODIES }, () => send(harness, PRODUCE, body, attack));
  await checkUser(harness, name);
  // The server may close the connection while a rejected body is still being sent.
  const detail = (await Promise.all(sending)).find((result) => !/^(?:4\d\d|EPIPE|ECONNRESET)$/.test(result));
  if (harness.broker.log.includes('console.exited'))
    harness.findings.add({
      kind: 'the console died',
      api: 'HTTP',
      where: name,
      detail: 'console.exited was logged',
    });
  if (detail !== undefined)
    harness.findings.add({ kind: 'invalid response', api: 'HTTP', where: name, detail });
}

async function checkUser(harness: AttackHarness, where: string): Promise<void> {
  const padding = 'x'.repeat(100_000);
  const requests: readonly (readonly [string, object?])[] = [
    ['GET /healthz'],
    ['GET /readyz'],
    ['GET /metrics'],
    [REGISTER, { schema: JSON.stringify({ type: 'fixed', name: 'Id', size: 1, doc: padding }) }],
    ['POST /api/v1/login', { user: 'alice', password: PASSWORD }],
    [PRODUCE, { records: [{ value: padding }] }],
  ];
  for (const [line, body] of requests) {
    const attempt = () => send(harness, line, body && JSON.stringify(body), { auth: `alice:${PASSWORD}` });
    let result = await attempt();
    // On a busy machine, the console's calls to the broker can time out. A crash is found in the log.
    for (let i = 0; i < MAX_RETRIES && result === '503' && line.includes('/api/'); i++)
      result = await attempt();
    if (result !== '200')
      harness.findings.add({
        kind: 'a normal client failed',
        api: 'HTTP',
        where,
        detail: `${line}: ${result}`,
      });
  }
}

/** Sends a request on a new connection. Resolves to the status, or to the code of the error. */
async function send(
  { broker }: AttackHarness,
  line: string,
  body: string | Buffer | undefined,
  options: { readonly auth: string; readonly localAddress?: string },
): Promise<string> {
  const [method, path] = line.split(' ');
  const [headers, signal] = [
    { 'content-type': 'application/json' },
    AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
  ];
  const sent = request({
    host: '127.0.0.1',
    port: broker.httpPort,
    method,
    path,
    headers,
    signal,
    agent: false,
    ...options,
  });
  try {
    const [response] = (await once(sent.on('error', () => {}).end(body), 'response')) as [IncomingMessage];
    return String(response.statusCode);
  } catch (error) {
    return String((error as NodeJS.ErrnoException).code);
  } finally {
    sent.destroy();
  }
}
