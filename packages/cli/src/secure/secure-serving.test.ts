import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { connect, type ConnectOptions } from '@moldau/client';
import { Serving, temporaryFolder } from './serving-fixture.ts';

const ARGS = ['--secure', '--listen', '127.0.0.1:0'];

test(
  'prints connection instructions on the first startup only, and the generated client config works',
  { timeout: 240_000 },
  async (t) => {
    const data = temporaryFolder(t);
    const first = new Serving(t, data, ...ARGS);
    const address = await first.ready();
    assert.match(first.said, /Client configs for it are in/);
    const password = readFileSync(join(data, 'security/admin.password'), 'utf8').trim();
    assert.ok(!first.said.includes(password));
    const written = pathToFileURL(join(data, 'security/client.mjs')).href;
    const { options } = (await import(written)) as { options: ConnectOptions };
    assert.deepEqual(options.brokers, [address]);
    {
      await using kafka = connect(options);
      await kafka.admin.topics.create({ topic: 'orders' });
      assert.equal((await kafka.admin.tokens.create()).owner, 'User:admin');
    }
    {
      await using open = connect({ brokers: [address], requestTimeout: 2000 });
      await assert.rejects(open.admin.topics.list(), 'plaintext connections are rejected');
    }
    await first.stop();
    const second = new Serving(t, data, ...ARGS);
    await second.ready();
    assert.doesNotMatch(second.said, /Client configs for it are in/);
  },
);

test(
  'fails with advice and removes new files if the admin user exists but its password is unknown',
  { timeout: 240_000 },
  async (t) => {
    const data = temporaryFolder(t);
    const first = new Serving(t, data, ...ARGS);
    await first.ready();
    await first.stop();
    const kept = ['ca.pem', 'ca.key', 'admin.password'].map((name) => {
      const file = join(data, 'security', name);
      return { file, text: readFileSync(file) };
    });
    rmSync(join(data, 'security'), { recursive: true });
    const refused = new Serving(t, data, ...ARGS);
    assert.equal(await refused.ended, 1);
    assert.match(refused.said, /copy ca\.pem, ca\.key and admin\.password there/);
    assert.deepEqual(readdirSync(join(data, 'security')), []);
    for (const { file, text } of kept) writeFileSync(file, text);
    await new Serving(t, data, ...ARGS).ready();
  },
);

test('fails with advice if listeners is also set', { timeout: 120_000 }, async (t) => {
  const refused = new Serving(t, temporaryFolder(t), ...ARGS, '--set', 'listeners=PLAINTEXT://:9092');
  assert.equal(await refused.ended, 2);
  assert.match(refused.said, /Remove the config listeners and use --listen/);
});
