// Tier: ci, because it starts many processes.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test, type TestContext } from 'node:test';
import type { Logger } from '@moldau/broker/logger';
import { HttpListener } from '@moldau/http';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { waitUntil, POSIX_ONLY } from '@moldau/runtime/test-support';
import { ConsoleRelay, HANG_TIMEOUT_MS, IDLE_TIMEOUT_MS, RESTART_DELAY_MS } from './console-relay.ts';

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

async function startRelay(t: TestContext) {
  const clock = new SimulatedClock();
  const pids: number[] = [];
  const errors: string[] = [];
  const logger = {
    info: ({ consolePid }: { consolePid: number }) => pids.push(consolePid),
    error: ({ event }: { event: string }) => errors.push(event),
  } as unknown as Logger;
  const address = { host: '127.0.0.1', port: 0 };
  const localBrokers = [{ bound: { ...address, port: 1 }, advertised: address }];
  const access = { localBrokers, tls: undefined, login: undefined, superUsers: [] };
  const relay = new ConsoleRelay({
    setup: () => Promise.resolve({ access, options: {} }),
    hostRestrictedUsers: () => [],
    sessions: { describe: () => assert.fail('no login'), logOut: () => assert.fail('no login') },
    tls: false,
    memoryBytes: 1024 * 2 ** 20,
    niceness: 0,
    clock,
    logger,
  });
  const listener = await HttpListener.listen({
    address,
    allowedHosts: [],
    allowHostFlag: '',
    notReadyReason: () => undefined,
    clock,
    onError: assert.ifError,
  });
  listener.mount('/', () => Promise.resolve(relay.forward.bind(relay)), { maxBodyBytes: Infinity });
  t.after(() => Promise.all([relay.close(), listener.close()]));
  const status = async (): Promise<number> => {
    const response = await fetch(`${listener.url}/api/v1/session`);
    await response.text();
    return response.status;
  };
  return { clock, pids, errors, listener, status };
}

test('stops an idle child, and replaces one that hangs', POSIX_ONLY, async (t) => {
  const { clock, pids, errors, status } = await startRelay(t);
  assert.equal(await status(), 200);
  process.kill(pids[0]!, 'SIGSTOP');
  const pending = status();
  clock.advance(2 * HANG_TIMEOUT_MS);
  assert.equal(await pending, 503);
  await waitUntil(() => errors.length > 0);
  assert.equal(await status(), 503);
  clock.advance(RESTART_DELAY_MS);
  assert.equal(await status(), 200);

  clock.advance(IDLE_TIMEOUT_MS);
  await waitUntil(() => !isRunning(pids[1]!));
  assert.deepEqual(errors, ['console.exited']);
});

test('limits what an anonymous client can make the broker hold', async (t) => {
  const { listener, status } = await startRelay(t);
  const send = (text: string) => {
    const socket = connect(listener.address).on('error', () => {});
    const client = { socket, received: '' };
    socket.on('data', (chunk: Buffer) => (client.received += chunk.toString())).write(text);
    t.after(() => socket.destroy());
    return client;
  };
  const head = (line: string, headers = '') => `${line} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n`;
  const chunked = 'content-type: application/json\r\ntransfer-encoding: chunked\r\n';
  assert.equal(await status(), 200);

  const endless = send(`${head('POST /api/v1/login', chunked)}100000\r\n${' '.repeat(9000)}`);
  await waitUntil(() => endless.received.includes('REQUEST_TOO_LARGE'));
  endless.socket.destroy();

  const smuggler = send(`${head('GET /api/v1/session', chunked)}5\r\nHELLO\r\n0\r\n\r\n`);
  await once(smuggler.socket, 'data');
  assert.match(smuggler.received, /^HTTP\/1.1 200/);

  const pipeliner = send(head('GET /api/v1/session').repeat(2));
  await waitUntil(() => /200 OK.*200 OK/s.test(pipeliner.received));

  const slow = Array.from({ length: 200 }, () => send(head('POST /api/v1/login', chunked)));
  await waitUntil(() => slow.filter(({ socket }) => socket.destroyed).length >= 8);
  assert.equal(await status(), 200);
});
