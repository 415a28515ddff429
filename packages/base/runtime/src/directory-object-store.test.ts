import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DirectoryObjectStore } from './directory-object-store.ts';
import { SeededRandom, SimulatedClock, SimulatedDisk } from './simulated/index.ts';

const open = (disk: SimulatedDisk): DirectoryObjectStore =>
  new DirectoryObjectStore('/backup', { disk, clock: new SimulatedClock(), random: new SeededRandom(1) });

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

test('a stored object survives a power failure, and a conditional write does not replace it', async () => {
  const disk = new SimulatedDisk();
  await open(disk).put('a/b/c', [Buffer.from('one '), Buffer.from('two')], { ifAbsent: true });
  disk.powerCut();
  const store = open(disk.restart());
  await assert.rejects(store.put('a/b/c', [Buffer.from('other')], { ifAbsent: true }), { code: 'EXISTS' });
  assert.equal(text(await store.get('a/b/c')), 'one two');
  assert.equal(text(await store.get('a/b/c', { start: 4, length: 100 })), 'two');
  await assert.rejects(store.get('a/b/d'), { code: 'NOT_FOUND' });
});

test('lists in the order of the keys, in pages, and removes empty directories', async () => {
  const disk = new SimulatedDisk();
  const store = open(disk);
  const list = async (prefix: string, after?: string) =>
    (await store.list(prefix, after)).map(({ key }) => key);
  assert.deepEqual(await list(''), []);
  const many = Array.from({ length: 1001 }, (_, i) => `b/${String(i).padStart(4, '0')}`);
  for (const key of ['a-1', 'a/1', 'a/2/3', 'a0', ...many]) await store.put(key, [Buffer.from('x')]);
  assert.deepEqual(await list('a'), ['a-1', 'a/1', 'a/2/3', 'a0']);
  assert.deepEqual(await list('a/', 'a/1'), ['a/2/3']);
  assert.deepEqual(await list('b/'), many.slice(0, 1000));
  assert.deepEqual(await list('', many[999]), many.slice(1000));
  await store.remove(['a/1', 'a/2/3', 'missing/key']);
  assert.equal(await disk.exists('/backup/a'), false);
  await store.put('a/2/3', [Buffer.from('x')]);
});

test('does not fill its file system', async () => {
  const store = open(new SimulatedDisk({ capacity: 1_000_000 }));
  await store.put('first', [new Uint8Array(800_000)]);
  await assert.rejects(store.put('second', [new Uint8Array(150_000)]), /100000 must stay free/);
});

test('deletes its own stale temporary files, and no other name', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/backup/.tmp');
  for (const name of ['0-0123456789abcdef', '00000.log'])
    await (await disk.open(`/backup/.tmp/${name}`, { mode: 'create' })).close();
  await open(disk).put('key', [Buffer.from('x')]);
  assert.deepEqual(await disk.list('/backup/.tmp'), [{ name: '00000.log', kind: 'file' }]);
});
