import assert from 'node:assert/strict';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { findListenerPid, parseStat } from './process-tree.ts';

test(
  'finds the process that listens on a port, over IPv4 and IPv6',
  { skip: process.platform !== 'linux' },
  async () => {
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
  },
);

test('a process name may contain spaces and parentheses', () => {
  const stat = '42 (odd (name) x) S 7 42 42 0 -1 4194304 1 2 3 4 150 50 200 100 20 0 1 0 100 1 1';
  assert.deepEqual(parseStat(stat), {
    pid: 42,
    name: 'odd (name) x',
    parent: 7,
    cpuSeconds: 2,
    reapedSeconds: 3,
  });
});
