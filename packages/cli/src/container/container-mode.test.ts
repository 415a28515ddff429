// Tier: ci, because it is slow.
// Runs `moldau serve` as a process that is configured by its environment.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import test from 'node:test';
import { fileURLToPath } from 'node:url';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { serveFromEnvironment as serve } from '../../test-support/container-environment.ts';
import { createTempDirectory } from '../../test-support/serve-process.ts';
import { EXIT } from '../command/exit-code.ts';

const MAIN = fileURLToPath(new URL('../main.ts', import.meta.url));

test("applies the cluster id and Bitnami's users, and rejects another id after a restart", async (t) => {
  const port = await freePort();
  const environment = {
    KAFKA_CFG_LISTENERS: `SASL_PLAINTEXT://127.0.0.1:${port},CONTROLLER://:9093`,
    KAFKA_CFG_LOG_DIRS: createTempDirectory(t),
    KAFKA_CLIENT_USERS: 'alice',
    KAFKA_CLIENT_PASSWORDS: 'secret',
  };
  const first = serve(t, { ...environment, CLUSTER_ID: 'first' });
  const kafka = connect({
    brokers: [await first.ready()],
    sasl: { mechanism: 'PLAIN', username: 'alice', password: 'secret' },
  });
  try {
    assert.equal((await kafka.admin.cluster.describe()).clusterId, 'first');
  } finally {
    await kafka.close();
  }
  await first.terminate();

  const second = serve(t, { ...environment, CLUSTER_ID: 'second' });
  await assert.rejects(second.ready());
  assert.match(second.log, /stored cluster id is first, but .* is second/);
});

test('exits with status 2 as one node of a KRaft quorum', async (t) => {
  const broker = serve(t, {
    KAFKA_LOG_DIRS: createTempDirectory(t),
    KAFKA_CONTROLLER_QUORUM_VOTERS: '1@a:9093,2@b:9093,3@c:9093',
  });
  await assert.rejects(broker.ready());
  assert.equal(await broker.exited, 'ended with status 2');
  assert.match(broker.log, /lists 3 controllers/);
});

test('reports that a listed user keeps its PLAIN password, and does not store a removed user again', async (t) => {
  const data = createTempDirectory(t);
  const environment = {
    KAFKA_CFG_LISTENERS: `SASL_PLAINTEXT://127.0.0.1:${await freePort()}`,
    KAFKA_CFG_LOG_DIRS: data,
    KAFKA_CLIENT_USERS: 'alice,bob,eve',
    KAFKA_CLIENT_PASSWORDS: 'secret,secret,secret',
  };
  const first = serve(t, environment);
  const address = await first.ready();
  const login = ['--sasl', 'PLAIN', '--sasl-user', 'alice', '--sasl-password-env', 'PASSWORD'];
  const users = (...args: string[]) =>
    spawnSync(process.execPath, [MAIN, 'users', ...args, '-b', address, ...login], {
      encoding: 'utf8',
      env: { ...process.env, PASSWORD: 'secret' },
    });
  for (const { status, stderr } of [users('set', 'bob', '--generate'), users('remove', 'eve', '--yes')]) {
    assert.equal(status, EXIT.partial, stderr);
    assert.match(stderr, /still works.*KAFKA_CLIENT_USERS/s);
  }
  await first.terminate();

  const second = serve(t, environment);
  await using kafka = connect({
    brokers: [await second.ready()],
    sasl: { mechanism: 'PLAIN', username: 'alice', password: 'secret' },
  });
  assert.deepEqual((await kafka.admin.users.list()).map(({ user }) => user).sort(), ['alice', 'bob']);
  assert.match(second.log, /auth\.removed_user_skipped.*eve/);
  assert.equal(await kafka.admin.users.set({ user: 'bob', password: 'secret' }), undefined);
});
