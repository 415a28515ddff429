// Runs `moldau serve` as a process.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';

const MAIN = new URL('main.ts', import.meta.url).pathname;

test('keeps retrying at startup while PostgreSQL is unavailable', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `postgres://me@127.0.0.1:${(server.address() as AddressInfo).port}/data`;
  const data = mkdtempSync(join(tmpdir(), 'moldau-serve-'));
  const flags = ['--cluster', url, '--bucket', 's3://records', '--data', data];
  const child = spawn(process.execPath, [MAIN, 'serve', ...flags], { stdio: 'ignore' });
  const exited = once(child, 'exit').then(([code]) => `exited with ${String(code)}`);
  const retried = new Promise<string>((resolve) => {
    server.once('connection', () => server.once('connection', () => resolve('retried')));
  });
  const outcome = await Promise.race([exited, retried]);
  child.kill('SIGKILL');
  await exited;
  server.close();
  rmSync(data, { recursive: true, force: true });
  assert.equal(outcome, 'retried');
});
