// Runs `moldau serve` as a process.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import test from 'node:test';
import { ServeProcess, createTempDirectory } from '../test-support/serve-process.ts';

test('keeps retrying at startup while PostgreSQL is unavailable', async (t) => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `postgres://me@127.0.0.1:${(server.address() as AddressInfo).port}/data`;
  const flags = ['--cluster', url, '--bucket', 's3://records'];
  const broker = new ServeProcess(t, createTempDirectory(t), ...flags);
  const retried = new Promise<string>((resolve) => {
    server.once('connection', () => server.once('connection', () => resolve('retried')));
  });
  const outcome = await Promise.race([broker.exited, retried]);
  await broker.kill();
  server.close();
  assert.equal(outcome, 'retried');
});
