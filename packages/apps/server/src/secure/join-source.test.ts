import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { startServer } from '../start-server.ts';

const OPTIONS = { listen: { host: '127.0.0.1', port: 0 }, http: 'off' } as const;

test('a node without an authorizer does not join a source that has one', async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'moldau-join-'));
  const config = {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  };
  await using source = await startServer({ ...OPTIONS, data: join(root.path, 'source'), config });
  const moveFrom = { host: '127.0.0.1', port: Number(source.brokers[0]!.split(':')[1]) };
  await assert.rejects(
    startServer({ ...OPTIONS, data: join(root.path, 'target'), moveFrom }),
    /source enforces ACLs/,
  );
  assert.deepEqual(readdirSync(root.path), ['source']);
});

test('an interrupted join of a secured source does not continue without --secure', async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'moldau-join-'));
  const data = join(root.path, 'target');
  mkdirSync(data);
  const state = { clusterId: 'id', login: { user: 'move', password: 'secret' } };
  writeFileSync(join(data, 'joining.json'), JSON.stringify(state));
  await assert.rejects(startServer({ ...OPTIONS, data, moveFrom: OPTIONS.listen }), /start it with --secure/);
});
