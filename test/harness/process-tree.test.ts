import assert from 'node:assert/strict';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { findListenerPid } from './process-tree.ts';

test('finds the process that listens on a port, over IPv4 and IPv6', async () => {
  for (const host of ['127.0.0.1', '::']) {
    const server = createServer();
    await new Promise<void>((resolve) => {
      server.listen(0, host, resolve);
    });
    const { port } = server.address() as AddressInfo;
    assert.equal(findListenerPid(port, [process.ppid, process.pid]), process.pid);
    await new Promise((resolve) => {
      server.close(resolve);
    });
    assert.throws(() => findListenerPid(port, [process.pid]), /listens on port/);
  }
});
