import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, SimulatedDisk } from '@moldau/runtime/simulated';
import { readCheckpoint, writeCheckpoint } from './checkpoint-file.ts';

test('a checkpoint that survives a power failure has the directories that were created before it', async () => {
  let survivors = 0;
  for (let seed = 0; seed < 40; seed++) {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    await disk.makeDirectory('/logs');
    await disk.syncDirectory('/');
    await disk.makeDirectory('/logs/orders-0');
    const cut = Promise.withResolvers<void>();
    const rename = disk.rename.bind(disk);
    disk.rename = async (from, to) => {
      await rename(from, to);
      disk.powerCut();
      cut.resolve();
    };
    void writeCheckpoint(disk, '/logs', { walSequence: 1, walEpoch: 1, partitions: [], removed: [] });
    await cut.promise;

    const restarted = disk.restart();
    if ((await readCheckpoint(restarted, '/logs')) === undefined) continue;
    survivors++;
    assert.ok(await restarted.exists('/logs/orders-0'), `seed ${seed}`);
  }
  assert.ok(survivors > 5, `only ${survivors} checkpoints have survived`);
});
