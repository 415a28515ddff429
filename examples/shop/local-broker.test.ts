import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

void test('the broker exits when its parent process is killed', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-own-broker-'));
  const program = `
    import { startBroker } from ${JSON.stringify(import.meta.resolve('./local-broker.ts'))};
    process.stdout.write((await startBroker(${JSON.stringify(directory)})).address);`;
  const owner = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const [address] = (await once(owner.stdout, 'data')) as [Buffer];
  const [host, port] = address.toString().split(':');
  const socket: Socket = connect(Number(port), host);
  await once(socket, 'connect');
  const closed = once(socket.resume(), 'close');
  owner.kill('SIGKILL');
  await closed;
  assert.equal(socket.bytesRead, 0);
  // The broker may still be writing while it shuts down.
  rmSync(directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 200 });
});
