import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { CLI } from '../../test-support/cli-file.ts';
import { EXIT } from '../command/exit-code.ts';

test('deletes both mechanisms, and lists only the users that it removed', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  const { users } = kafka.admin;
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
    (await users.set(['a', 'b'].map((user) => ({ user, password: 'secret', mechanism })))).orThrow();
  await users.delete({ user: 'b' });
  const args = ['users', 'remove', 'a', 'b', '--yes', '-o', 'json', '-b', broker.connection.brokers.join()];
  const command = spawn(process.execPath, [CLI, ...args]);
  const [[status], stdout, stderr] = await Promise.all([
    once(command, 'close'),
    text(command.stdout),
    text(command.stderr),
  ]);
  assert.equal(status, EXIT.partial, stderr);
  assert.deepEqual(JSON.parse(stdout), { removed: ['a'] });
  assert.match(stderr, /user b/);
  assert.doesNotMatch(stderr, /stays valid/);
  assert.deepEqual(await users.list(), []);
});

test('leaves the password in sasl.jaas.config valid with --keep-static-password', async () => {
  await using broker = await startBroker({
    config: {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'sasl.enabled.mechanisms': 'PLAIN',
      'sasl.jaas.config': 'org.apache.kafka.common.security.plain.PlainLoginModule required user_a="static";',
    },
  });
  const sasl = { mechanism: 'PLAIN', username: 'a', password: 'static' } as const;
  await using kafka = connect({ ...broker.connection, sasl });
  await kafka.admin.users.set({ user: 'a', password: 'secret', keepStaticPassword: true });
  const args = [
    'users',
    'remove',
    'a',
    '--yes',
    '--keep-static-password',
    '-b',
    broker.connection.brokers.join(),
  ];
  const login = ['--sasl', 'PLAIN', '--sasl-user', 'a'];
  const env = { ...process.env, MOLDAU_SASL_PASSWORD: 'static' };
  assert.deepEqual(await once(spawn(process.execPath, [CLI, ...args, ...login], { env }), 'close'), [
    0,
    null,
  ]);
  await using later = connect({ ...broker.connection, sasl });
  assert.deepEqual(await later.admin.users.list(), []);
});
