import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { ArchiveDirectory, MAX_READ_BYTES } from './archive-directory.ts';

const OWN = 'a/day=1/a+0+0+9+1+2.jsonl';
const FOREIGN = [
  'a/notes.txt',
  'a/ab+0+0+9.jsonl',
  'a-1/a-1-0-5.json',
  '_moldau/ab/0/x',
  '../../a+0+0+9.jsonl',
];

const parent = mkdtempDisposableSync(join(tmpdir(), 'moldau-directory-'));
after(() => parent.remove());
const root = join(parent.path, 'connect');
for (const path of [OWN, ...FOREIGN].map((each) => join(root, 'archive', each))) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, Buffer.alloc(MAX_READ_BYTES + 1));
}

void test("lists and reads only the topic's files", async () => {
  const archive = await ArchiveDirectory.open('archive', 'a', root);
  assert.equal(Buffer.from(await archive.listFiles('all')).toString(), `${OWN}\0`);
  assert.equal((await archive.read(OWN, 0, Infinity))?.bytes.length, MAX_READ_BYTES);
  for (const path of [...FOREIGN, '_moldau/a/../ab/0/x'])
    await assert.rejects(archive.read(path, 0, 1), /is not a file of the topic/, path);
  assert.equal(await archive.read(join(parent.path, 'a+0+0+9.jsonl'), 0, 1), undefined);
});

void test('rejects a directory outside the root, and a topic that is a path', async () => {
  for (const directory of ['..', 'archive/../..', parent.path, `${root}-2`])
    await assert.rejects(ArchiveDirectory.open(directory, 'a', root), /is outside/);
  for (const topic of ['..', '.', 'a/..', ''])
    await assert.rejects(ArchiveDirectory.open('archive', topic, root), /not the name of a topic/);
});

void test('follows no symbolic link below the archive, also without a root', async () => {
  mkdirSync(join(root, 'linked'));
  symlinkSync(join(root, 'archive/a'), join(root, 'linked/a'));
  symlinkSync(join(root, 'archive/a/notes.txt'), join(root, 'linked/a+0+0+1.jsonl'));
  const confined = await ArchiveDirectory.open('linked', 'a', root);
  const unconfined = await ArchiveDirectory.open(join(root, 'linked'), 'a');
  await assert.rejects(confined.listFiles('topic'), /symbolic link/);
  for (const path of [OWN, 'a+0+0+1.jsonl']) {
    await assert.rejects(confined.read(path, 0, 1), /symbolic link/);
    await assert.rejects(unconfined.read(path, 0, 1), /symbolic link/);
  }
  symlinkSync(join(root, 'archive'), join(root, 'named'));
  const named = await ArchiveDirectory.open(join(root, 'named'), 'a');
  assert.equal((await named.read(OWN, 0, 1))?.bytes.length, 1);
});
