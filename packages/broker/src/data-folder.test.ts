import assert from 'node:assert/strict';
import test from 'node:test';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { openDataFolder, type DataFolderError } from './data-folder.ts';

test('a newly created data directory and its parents survive a power failure', async () => {
  for (let seed = 0; seed < 50; seed++) {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    await openDataFolder(disk, '/srv/moldau/data');
    disk.powerCut();
    assert.equal(await disk.restart().exists('/srv/moldau/data/moldau.json'), true, `seed ${seed}`);
  }
});

test('only one process can open the directory at a time', async () => {
  const disk = new SimulatedDisk();
  const folder = await openDataFolder(disk, '/data');
  await assert.rejects(
    openDataFolder(disk, '/data'),
    (error: DataFolderError) => error.code === 'LOCKED' && /--data/.test(error.message),
  );
  await folder.release();
  await (await openDataFolder(disk, '/data')).release();
});

test('rejects an unsupported or unreadable format version without changing anything', async () => {
  for (const content of ['{ "format": 2 }', '{ "format": "1" }', 'no json', '', 'null']) {
    const disk = new SimulatedDisk();
    await disk.makeDirectory('/data');
    const file = await disk.open('/data/moldau.json', { mode: 'create' });
    await file.writeDurably([Buffer.from(content)], 0);
    await assert.rejects(
      openDataFolder(disk, '/data'),
      (error: DataFolderError) => error.code === 'FORMAT' && /Nothing was changed/.test(error.message),
    );
    assert.equal(await file.size(), content.length);
    // The lock was released.
    await (await disk.lock('/data/.lock')).release();
  }
});

test('rejects a Kafka log directory without changing it', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/data');
  await (await disk.open('/data/meta.properties', { mode: 'create' })).close();
  await assert.rejects(
    openDataFolder(disk, '/data'),
    (error: DataFolderError) =>
      error.code === 'FORMAT' && /moldau adopt --from \/data --data/.test(error.message),
  );
  assert.equal(await disk.exists('/data/moldau.json'), false);
});

test('rejects a directory that belongs to the other storage engine', async () => {
  for (const [trace, ofCluster, message] of [
    ['metadata/cluster.json', false, /--cluster and --bucket/],
    ['logs/checkpoint', true, /moldau migrate --from \/data/],
  ] as const) {
    const disk = new SimulatedDisk();
    await (await openDataFolder(disk, '/data', !ofCluster)).release();
    await disk.makeDirectory(`/data/${trace.split('/')[0]}`);
    await (await disk.open(`/data/${trace}`, { mode: 'create' })).close();
    await assert.rejects(openDataFolder(disk, '/data', ofCluster), { code: 'ENGINE', message });
    await (await openDataFolder(disk, '/data', !ofCluster)).release();
  }
});

test('removes the leftovers of an interrupted adoption', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/data/adopting/orders-0');
  await (await openDataFolder(disk, '/data')).release();
  assert.equal(await disk.exists('/data/adopting'), false);
});
