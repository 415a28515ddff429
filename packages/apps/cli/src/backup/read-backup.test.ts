// Tier: ci, because it starts a process.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { EXIT } from '../command/exit-code.ts';
import { MAIN_PROGRAM } from '../main-program.ts';

test('stops at Ctrl-C while the store does not respond', POSIX_ONLY, async () => {
  await using store = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  await once(store, 'listening');
  const endpoint = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  const env = { ...process.env, AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b', AWS_REGION: 'us-east-1' };
  const args = [MAIN_PROGRAM, 'backup', 'verify', 's3://shop', '--s3-endpoint', endpoint];
  const child = spawn(process.execPath, args, { env });
  store.once('connection', () => child.kill('SIGINT'));
  // A notice of a retry means that the command has ignored the signal.
  child.stderr.once('data', () => child.kill('SIGKILL'));
  assert.deepEqual(await once(child, 'exit'), [EXIT.interrupted, null]);
});
