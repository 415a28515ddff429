import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';
import { NodeDisk } from '@moldau/runtime/node/files';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { openLocalMetadataStore } from './local-metadata-store.ts';

test('metadata files are mode 0600', POSIX_ONLY, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-modes-'));
  t.after(() => rmSync(directory, { recursive: true }));
  chmodSync(directory, 0o755);
  const files = (): string[] => readdirSync(directory).map((name) => join(directory, name));
  const modesAfterStart = async (): Promise<number[]> => {
    await (await openLocalMetadataStore({ disk: new NodeDisk(), directory })).close();
    return files().map((file) => statSync(file).mode & 0o777);
  };
  assert.deepEqual(await modesAfterStart(), [0o600]);
  const store = await openLocalMetadataStore({
    disk: new NodeDisk(),
    directory,
    snapshotAfterBytes: 1,
  });
  const changes = [{ kind: 'cluster-created', clusterId: 'x'.repeat(5000) }] as const;
  await store.propose(() => ({ changes, response: 0 }));
  await store.close();
  assert.deepEqual(await modesAfterStart(), [0o600, 0o600], 'the current file and the previous one');
});
