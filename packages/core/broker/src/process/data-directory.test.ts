import assert from 'node:assert/strict';
import test from 'node:test';
import { readFileIfExists } from '@moldau/runtime';
import { SeededRandom, SimulatedDisk } from '@moldau/runtime/simulated';
import { openDataDirectory, type DataDirectoryError } from './data-directory.ts';

test('a newly created data directory and its parents survive a power failure', async () => {
  for (let seed = 0; seed < 50; seed++) {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    await openDataDirectory(disk, '/srv/moldau/data');
    disk.powerCut();
    assert.equal(await disk.restart().exists('/srv/moldau/data/moldau.json'), true, `seed ${seed}`);
  }
});

test('only one process can open the directory at a time', async () => {
  const disk = new SimulatedDisk();
  const directory = await openDataDirectory(disk, '/data');
  await assert.rejects(
    openDataDirectory(disk, '/data'),
    (error: DataDirectoryError) => error.code === 'LOCKED' && /--data/.test(error.message),
  );
  await directory.release();
  await (await openDataDirectory(disk, '/data')).release();
});

test('rejects an unsupported or unreadable format version without changing anything', async () => {
  for (const content of [
    '{ "format": -1 }',
    '{ "format": 1.5 }',
    '{ "format": 4 }',
    '{ "format": "3" }',
    'no json',
    '',
    'null',
  ]) {
    const disk = new SimulatedDisk();
    await disk.makeDirectory('/data');
    const file = await disk.open('/data/moldau.json', { mode: 'create' });
    await file.writeDurably([Buffer.from(content)], 0);
    await assert.rejects(
      openDataDirectory(disk, '/data'),
      (error: DataDirectoryError) =>
        error.code === 'UNSUPPORTED_FORMAT' && /Nothing was changed/.test(error.message),
    );
    assert.deepEqual(await disk.list('/data'), [{ name: 'moldau.json', kind: 'file' }]);
    assert.equal(Buffer.from((await readFileIfExists(disk, '/data/moldau.json'))!).toString(), content);
    // No lock is held.
    await (await disk.lock('/data/.lock')).release();
  }
});

test('rejects a Kafka log directory without changing it', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/data');
  await (await disk.open('/data/meta.properties', { mode: 'create' })).close();
  await assert.rejects(
    openDataDirectory(disk, '/data'),
    (error: DataDirectoryError) =>
      error.code === 'UNSUPPORTED_FORMAT' && /moldau adopt --from \/data --data/.test(error.message),
  );
  assert.equal(await disk.exists('/data/moldau.json'), false);
});

test('rejects a directory that belongs to the other storage engine', async () => {
  for (const [markerPath, isCluster, message] of [
    ['metadata/cluster.json', false, /--cluster or MOLDAU_CLUSTER/],
    ['logs/checkpoint', true, /--move-from/],
  ] as const) {
    const disk = new SimulatedDisk();
    await (await openDataDirectory(disk, '/data', !isCluster)).release();
    await disk.makeDirectory(`/data/${markerPath.split('/')[0]}`);
    await (await disk.open(`/data/${markerPath}`, { mode: 'create' })).close();
    await assert.rejects(openDataDirectory(disk, '/data', isCluster), { code: 'ENGINE_MISMATCH', message });
    await (await openDataDirectory(disk, '/data', !isCluster)).release();
  }
});

test('removes the leftovers of an interrupted adoption', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/data/adopting/orders-0');
  await (await openDataDirectory(disk, '/data')).release();
  assert.equal(await disk.exists('/data/adopting'), false);
});
