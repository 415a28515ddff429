// Tests the CLI commands for users, quotas and ACLs, on a cluster with or without an authorizer.

import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);

describe('moldau security commands', () => {
  it('users are set with a password from a file, listed and removed', async (t) => {
    if (await skipUnlessSupported(t, cluster.brokers, { AlterUserScramCredentials: 0 })) return;
    const user = cluster.uniqueName('cli-user');
    using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-password-'));
    const file = join(directory.path, 'password');
    writeFileSync(file, 'secret\n');
    assert.equal(
      (await moldau(['users', 'set', user])).status,
      2,
      'there is no terminal to prompt for the password',
    );
    const set = await moldau(['users', 'set', user, '--password-file', file]);
    assert.equal(set.status, 0, set.err);
    await eventually(async () => {
      const listed = JSON.parse((await moldau(['users', 'list', '-o', 'json'])).out) as {
        user: string;
        credentials: { mechanism: string }[];
      }[];
      assert.deepEqual(
        listed.find((each) => each.user === user)?.credentials.map(({ mechanism }) => mechanism),
        ['SCRAM-SHA-512'],
      );
    });
    assert.equal((await moldau(['users', 'remove', user])).status, 2, 'it needs --yes');
    assert.equal((await moldau(['users', 'remove', user, '-y'])).status, 0);
    await eventually(async () => {
      const listed = JSON.parse((await moldau(['users', 'list', '-o', 'json'])).out) as { user: string }[];
      assert.ok(listed.every((each) => each.user !== user));
    });
    const missing = await moldau(['users', 'remove', user, '-y']);
    assert.equal(missing.status, 3);
    assert.match(missing.err, /There is no user .*\n +"moldau users list"/);
  });

  it('quotas are set, listed and removed', async (t) => {
    if (await skipUnlessSupported(t, cluster.brokers, { AlterClientQuotas: 0 })) return;
    const user = cluster.uniqueName('cli-quota');
    const rejected = await moldau(['quotas', 'set', '--user', user, '-q', 'producer_byte_rate=fast']);
    assert.equal(rejected.status, 2);
    assert.match(rejected.err, /producer_byte_rate must be a number, but is "fast"/);
    const set = await moldau(['quotas', 'set', '--user', user, '-q', 'producer_byte_rate=1e6']);
    assert.equal(set.status, 0, set.err);
    const quotas = async (): Promise<unknown> =>
      JSON.parse((await moldau(['quotas', 'list', '--user', user, '-o', 'json'])).out);
    await eventually(async () =>
      assert.deepEqual(await quotas(), [{ entity: { user }, values: { producer_byte_rate: 1_000_000 } }]),
    );
    await moldau(['quotas', 'set', '--user', user, '--remove', 'producer_byte_rate']);
    await eventually(async () => assert.deepEqual(await quotas(), []));
  });

  it('ACLs are added, listed and removed, or a missing authorizer is reported', async (t: TestContext) => {
    const topic = cluster.uniqueName('cli-acl');
    const acl = ['--principal', 'User:alice', '--operation', 'read'];
    const pattern = await moldau(['acls', 'add', '--topic', `${topic}*`, ...acl]);
    assert.equal(pattern.status, 2, 'a literal name that ends in * would match no topic');
    assert.match(pattern.err, /--prefixed/);
    const added = await moldau([
      'acls',
      'add',
      '--topic',
      topic,
      '--principal',
      'alice',
      '--operation',
      'read,write',
    ]);
    if (/SECURITY_DISABLED/.test(added.err)) {
      assert.match(added.err, /operation read: SECURITY_DISABLED[^\n]*\n +ACLs are disabled on the brokers/);
      assert.equal(added.status, 1);
      t.diagnostic('this cluster has no authorizer');
      return;
    }
    assert.equal(added.status, 0, added.err);
    const listed = JSON.parse(
      (await moldau(['acls', 'list', '--topic', topic, '-o', 'json'])).out,
    ) as unknown[];
    assert.equal(listed.length, 2);
    const removed = await moldau(['acls', 'remove', '--topic', topic, '-y']);
    assert.match(removed.out, /2 removed/);
  });

  it('reports an unknown transactional ID', async (t) => {
    if (await skipUnlessSupported(t, cluster.brokers, { DescribeTransactions: 0 })) return;
    const unknown = await moldau(['transactions', 'describe', 'nobodys']);
    assert.equal(unknown.status, 3);
    assert.match(unknown.err, /moldau transactions list/);
  });

  it('reports an unknown group and an unknown broker', async () => {
    const group = await moldau(['groups', 'lag', cluster.uniqueName('no-group')]);
    assert.equal(group.status, 3);
    assert.match(group.err, /moldau groups list/);
    assert.equal((await moldau(['brokers', 'describe', '987'])).status, 3);
  });
});
