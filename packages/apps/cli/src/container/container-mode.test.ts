// Tier: ci, because it is slow.
// Runs `moldau serve` as a process that is configured by its environment.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import test from 'node:test';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { serveFromEnvironment as serve } from '../../test-support/container-environment.ts';
import { createTempDirectory } from '../../test-support/serve-process.ts';
import { EXIT } from '../command/exit-code.ts';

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

test("a restart undoes neither a listed user's removal nor its password change", async (t) => {
  const data = createTempDirectory(t);
  const environment = {
    KAFKA_CFG_LISTENERS: `SASL_PLAINTEXT://127.0.0.1:${await freePort()}`,
    KAFKA_CFG_LOG_DIRS: data,
    KAFKA_CLIENT_USERS: 'alice,bob,eve,kim',
    KAFKA_CLIENT_PASSWORDS: 'secret,secret,secret,secret',
  };
  const first = serve(t, environment);
  const address = await first.ready();
  const login = ['--sasl', 'PLAIN', '--sasl-user', 'alice', '--sasl-password-env', 'PASSWORD'];
  const users = (...args: string[]) =>
    spawnSync(process.execPath, [CLI, 'users', ...args, '-b', address, ...login], {
      encoding: 'utf8',
      env: { ...process.env, PASSWORD: 'secret', NEW: 'new' },
    });
  for (const { status, stderr } of [
    users('set', 'bob', '--password-env', 'NEW'),
    users('set', 'kim', '--password-env', 'NEW', '--keep-static-password'),
    users('remove', 'eve', '--yes'),
  ])
    assert.equal(status, EXIT.ok, stderr);
  await first.terminate();

  // With ZooKeeper, the image also sets the SCRAM passwords at each start.
  const second = serve(t, { ...environment, KAFKA_CFG_ZOOKEEPER_CONNECT: 'zookeeper:2181' });
  const brokers = [await second.ready()];
  const accepts = async (username: string, password: string): Promise<boolean> => {
    await using kafka = connect({ brokers, sasl: { mechanism: 'PLAIN', username, password } });
    return (await kafka.health()).error === undefined;
  };
  assert.deepEqual(await Promise.all(['alice', 'bob', 'eve', 'kim'].map((user) => accepts(user, 'secret'))), [
    true,
    false,
    false,
    true,
  ]);
  assert.ok(await accepts('bob', 'new'));
  await using kafka = connect({
    brokers,
    sasl: { mechanism: 'PLAIN', username: 'alice', password: 'secret' },
  });
  assert.deepEqual((await kafka.admin.users.list()).map(({ user }) => user).sort(), ['alice', 'bob', 'kim']);
  assert.match(second.log, /auth\.removed_user_skipped.*eve/);
});
