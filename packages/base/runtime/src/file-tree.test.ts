import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeFiles } from '../test-support/directory-files.ts';
import { FileTree } from './file-tree.ts';
import { SimulatedDisk, SimulatedScheduler } from './simulated/index.ts';

const TABLE = {
  't/metadata/v1.metadata.json': '1',
  't/metadata/version-hint.text': '1',
  't/data/d/1.parquet': '1',
};

async function setUp(files: Record<string, string>) {
  const disk = new SimulatedDisk();
  await writeFiles(disk, '/c', files);
  return { disk, tree: new FileTree(disk, SimulatedScheduler.fromSeed(1).clock, '/c') };
}

/** Runs `write` after the `count`th listing of any directory. */
function afterListing(disk: SimulatedDisk, count: number, write: () => Promise<void>): void {
  const list = disk.list.bind(disk);
  let listings = 0;
  disk.list = async (path) => {
    const entries = await list(path);
    if (++listings === count) await write();
    return entries;
  };
}

const listPaths = ({ files }: FileTree): string[] => [...files.keys()].sort();

test('finds a table before or after a commit, wherever that interrupts the scan', async () => {
  const commit = {
    't/data/d/2.parquet': '2',
    't/metadata/v2.metadata.json': '2',
    't/metadata/version-hint.text': '2',
    't/data/d/1.parquet': null,
  };
  const after = ['t/data/d/2.parquet', 't/metadata/v1.metadata.json', 't/metadata/v2.metadata.json'];
  const seen = new Set<string>();
  for (let count = 1; count <= 10; count++) {
    const { disk, tree } = await setUp(TABLE);
    afterListing(disk, count, () => writeFiles(disk, '/c', commit));
    await tree.scan();
    const hint = atob(tree.files.get('t/metadata/version-hint.text')!.content!);
    const expected = hint === '1' ? Object.keys(TABLE).sort() : [...after, 't/metadata/version-hint.text'];
    assert.deepEqual(listPaths(tree), expected, `after listing ${count}`);
    seen.add(hint);
  }
  assert.equal(seen.size, 2);
});

test('never has a file of an export without its commit file', async () => {
  for (let count = 1; count <= 8; count++) {
    const { disk, tree } = await setUp({ 'e/_moldau/t/0.json': '', 'e/t/0.csv': '' });
    afterListing(disk, count, () => writeFiles(disk, '/c', { 'e/_moldau/t/1.json': '', 'e/t/1.csv': '' }));
    await tree.scan();
    assert.equal(tree.files.has('e/t/1.csv'), tree.files.has('e/_moldau/t/1.json'), `after listing ${count}`);
  }
});

test('fails if a table never stops changing', async () => {
  const { disk, tree } = await setUp(TABLE);
  for (let count = 1; count < 300; count += 3)
    afterListing(disk, count, () => writeFiles(disk, '/c', { [`t/data/d/x${count}.parquet`]: '' }));
  await assert.rejects(tree.scan(), /change faster than they can be listed/);
});

test('lists only the changed directories, and notices a file that grows', async () => {
  const draft = 't/data/d/2.parquet.0b0e6c7e-52f1-4a53-9d55-0c8b0f6f3a11.draft';
  const { disk, tree } = await setUp({ ...TABLE, 't/data/e/1.parquet': '', lines: 'a', [draft]: '' });
  const times = new Map<string, number>();
  const checked: string[] = [];
  Object.assign(disk, { modifiedMs: async (path: string) => (checked.push(path), times.get(path) ?? -1e6) });
  await tree.scan();
  assert.equal(tree.takeChanges().size, 5);
  await writeFiles(disk, '/c', { 't/data/e/2.parquet': '', lines: 'ab' });
  times.set('/c/t/data/e', -1e5);
  const listed: string[] = [];
  const list = disk.list.bind(disk);
  disk.list = (path) => (listed.push(path), list(path));
  checked.length = 0;
  await tree.scan();
  assert.deepEqual([[...tree.takeChanges()], listed], [['lines', 't/data/e/2.parquet'], ['/c/t/data/e']]);
  assert(!checked.includes('/c/t/data/d/1.parquet'));
  await disk.removeTree('/c/t');
  times.set('/c', -1e5);
  await tree.scan();
  assert.deepEqual(listPaths(tree), ['lines']);
});
