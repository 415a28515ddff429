// Tests a worker with and without the permissions that docs/operations/security.md lists.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from './start-broker.ts';

type Operation = 'read' | 'write' | 'create' | 'describe-configs' | 'alter-configs';

test("a worker sets up the broker's dead letters if it may, and warns only while they are missing", async (t) => {
  const emitWarning = t.mock.method(process, 'emitWarning', () => {});
  await using broker = await startBroker({ secure: true, topics: { mails: 1 } });
  await using root = connect(broker.connection);
  const group = { type: 'group', name: 'mailers' } as const;
  await root.admin.configs.alter({ ...group, set: { 'share.auto.offset.reset': 'earliest' } });

  /** Runs one job as a new user. */
  async function runAs(username: string, onGroup: Operation[], onDeadLetters: Operation[]) {
    const sasl = { mechanism: 'SCRAM-SHA-256', username, password: 'a long password' } as const;
    await root.admin.users.set({ user: username, password: sasl.password, mechanism: sasl.mechanism });
    const allow = (resourceType: 'topic' | 'group', resourceName: string, operations: Operation[]) =>
      operations.map(
        (operation) =>
          ({
            principal: `User:${username}`,
            permission: 'allow',
            resourceType,
            resourceName,
            operation,
          }) as const,
      );
    await root.admin.acls.create([
      ...allow('topic', 'mails', ['read']),
      ...allow('group', 'mailers', ['read', 'describe-configs', ...onGroup]),
      ...allow('topic', 'dlq.mailers', onDeadLetters),
    ]);
    await root.producer().send('mails', { value: username });
    emitWarning.mock.resetCalls();
    await using kafka = connect({ ...broker.connection, sasl });
    const stop = new AbortController();
    await kafka
      .shareConsumer({ group: 'mailers', topics: ['mails'] })
      .run({ signal: stop.signal, handler: () => stop.abort() });
    const configs = await root.admin.configs.describe(group);
    return {
      topic: configs.get('errors.deadletterqueue.topic.name')?.value,
      warnings: emitWarning.mock.calls.filter(({ arguments: [text] }) =>
        String(text).includes('dead letters'),
      ).length,
    };
  }

  assert.deepEqual(await runAs('early', [], ['write', 'create']), { topic: '', warnings: 1 });
  const configured = { topic: 'dlq.mailers', warnings: 0 };
  assert.deepEqual(await runAs('first', ['alter-configs'], ['write', 'create', 'alter-configs']), configured);
  assert.deepEqual(await runAs('later', [], ['write', 'create']), configured);
  // A worker with its own dead-letter topic needs no access to the group's.
  assert.deepEqual(await runAs('custom', [], []), configured);
});
