// Checks the clock that the runner gives to the quick tier, so this file passes only under `npm test`.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { test } from 'node:test';

const TIMEOUT_MS = 100;

/** Blocks the process for longer than the timeout, and then lets overdue timers run. */
async function stall(): Promise<void> {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.5 * TIMEOUT_MS);
  await new Promise((resolve) => setTimeout(resolve));
}

test('a timeout expires while the process waits, but not while it is stalled', async (t) => {
  const start = { wall: Date.now(), monotonic: performance.now() };
  const onTimeout = t.mock.fn();
  const onCleared = t.mock.fn();
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const cleared = setTimeout(onCleared, TIMEOUT_MS);
  setTimeout(onTimeout, TIMEOUT_MS);
  await stall();
  assert.ok(Date.now() - start.wall < TIMEOUT_MS);
  assert.ok(performance.now() - start.monotonic < TIMEOUT_MS);
  assert.equal(onTimeout.mock.callCount(), 0);
  assert.equal(signal.aborted, false);

  clearTimeout(cleared);
  await new Promise((resolve) => setTimeout(resolve, 1.5 * TIMEOUT_MS));
  assert.equal(onTimeout.mock.callCount(), 1);
  assert.equal(onCleared.mock.callCount(), 0);
  assert.equal((signal.reason as Error).name, 'TimeoutError');
});

test('an HTTP server waits for the request of a stalled process', async () => {
  const options = { headersTimeout: TIMEOUT_MS, connectionsCheckingInterval: 1 };
  await using server = createServer(options, (_, response) => response.end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const response = socket.toArray();
  await once(server, 'connection');
  await stall();
  socket.write('GET / HTTP/1.0\r\n\r\n');
  assert.match(String(await response), /200 OK/);
});

test('a program that a test starts gets the same kind of clock', () => {
  const name = execFileSync(process.execPath, ['--print', 'setTimeout.name'], { encoding: 'utf8' });
  assert.equal(name.trim(), 'setTestTimeout');
});
