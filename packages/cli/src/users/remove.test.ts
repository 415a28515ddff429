import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { connect } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { EXIT } from '../command/exit-code.ts';

const MAIN = fileURLToPath(new URL('../main.ts', import.meta.url));

test(
  'deletes both mechanisms, and lists only the users that it removed',
  { skip: process.platform === 'win32' },
  async () => {
    await using broker = await startBroker();
    await using kafka = connect(broker.connection);
    const { users } = kafka.admin;
    for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)
      (await users.set(['a', 'b'].map((user) => ({ user, password: 'secret', mechanism })))).orThrow();
    const listing = broker.faults.delay({ api: 'DescribeUserScramCredentials', ms: 300 });
    const args = ['users', 'remove', 'a', 'b', '--yes', '-o', 'json', '-b', broker.connection.brokers.join()];
    const command = spawn(process.execPath, [MAIN, ...args]);
    const ended = Promise.all([once(command, 'close'), text(command.stdout), text(command.stderr)]);
    // The poll and the delay share an event loop, so the command is stopped before it gets the list.
    await waitUntil(() => listing.hits > 0, { intervalMs: 5, timeoutMs: 60_000 });
    command.kill('SIGSTOP');
    await users.delete({ user: 'b' }).finally(() => command.kill('SIGCONT'));
    const [[status], stdout, stderr] = await ended;
    assert.equal(status, EXIT.partial, stderr);
    assert.deepEqual(JSON.parse(stdout), { removed: ['a'] });
    assert.match(stderr, /user b/);
    assert.deepEqual(await users.list(), []);
  },
);
