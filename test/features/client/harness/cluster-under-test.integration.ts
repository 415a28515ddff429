// Tests the cluster fixture that the rest of the suite depends on.
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { clusterUnderTest } from '../cluster-under-test.ts';

test('every broker of the test cluster accepts connections', async () => {
  await using cluster = await clusterUnderTest();
  assert.ok(cluster.brokers.length > 0);
  for (const broker of cluster.brokers) {
    const [host = '', port = ''] = broker.split(':');
    await new Promise<void>((resolve, reject) => {
      const socket = connect(Number(port), host, () => {
        socket.destroy();
        resolve();
      });
      socket.once('error', reject);
    });
  }
});

test('uniqueName never returns the same name twice', async () => {
  await using cluster = await clusterUnderTest();
  const names = [cluster.uniqueName('orders'), cluster.uniqueName('orders')];
  assert.notEqual(names[0], names[1]);
  for (const name of names) assert.match(name, /^orders-[a-z0-9-]+$/);
});
