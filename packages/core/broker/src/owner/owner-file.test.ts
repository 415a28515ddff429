import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { OwnerFile } from './owner-file.ts';

async function load(disk: SimulatedDisk): Promise<OwnerFile> {
  await disk.makeDirectory('/data');
  await disk.syncDirectory('/');
  const file = new OwnerFile(disk, '/data');
  await file.load();
  return file;
}

test('an update survives a power failure, also if it is shorter than the one before', async () => {
  const disk = new SimulatedDisk();
  const file = await load(disk);
  await file.update({ tokens: ['earlier', 'own'], sequence: 5 });
  await file.update({ tokens: ['own'] });
  disk.powerCut();
  assert.deepEqual((await load(disk.restart())).content, { tokens: ['own'], sequence: 5 });
});

test('an update that has failed is written when it is repeated', async () => {
  const disk = new SimulatedDisk();
  const file = await load(disk);
  disk.faults.fail({ operation: 'open', code: 'NO_SPACE' });
  await assert.rejects(file.update({ tokens: ['own'] }));
  await file.update({ tokens: ['own'] });
  assert.deepEqual((await load(disk)).content.tokens, ['own']);
});
