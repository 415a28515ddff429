import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { sinkRecord } from '../../test-support/open-sink.ts';
import { RewindError } from '../api/connector.ts';
import { textLines } from './line-format.ts';
import { StagedFile } from './staged-file.ts';

test('rewinds if another program has changed a staged file, even without changing its length', async () => {
  const disk = new SimulatedDisk();
  await disk.makeDirectory('/staging');
  const staged = new StagedFile(disk, '/staging/a', 'clicks', textLines({ extension: '' }));
  staged.add(sinkRecord(0, null, 'one'));
  await staged.write('ready');
  const file = await disk.open(staged.path, { mode: 'write' });
  await file.write([Buffer.from('two')], 0);
  await file.close();
  await assert.rejects(staged.end(), RewindError);
});
