// Tests which files WalFiles reuses and deletes, without a store around it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { DEFAULT_LOCAL_LOG_CONFIG } from '../config.ts';
import { WalFiles, walFileNameOf } from './wal-files.ts';

const FILE_BYTES = 16 * 1024;
const [FIRST, SECOND, THIRD, FOURTH] = [1, 2, 3, 4].map((number) => `0000000${number}.wal`);

/** Returns a WAL whose first file is sealed and whose second file is current. Each has one frame. */
async function setUp(maxFiles = 10) {
  const disk = new SimulatedDisk();
  const config = {
    ...DEFAULT_LOCAL_LOG_CONFIG,
    walFileBytes: FILE_BYTES,
    walMaxBytes: maxFiles * FILE_BYTES,
  };
  const state = { nextEpoch: 1, nextFileNumber: 1, free: [], sealed: [], retained: [] };
  const wal = new WalFiles(disk, '/data', config, state);
  let sequence = 0;
  /** Writes the next frame to another file, and returns that file's name. */
  const advance = async (): Promise<string> => {
    const file = await wal.advance(1);
    wal.recordWrite(file, 1, ++sequence);
    return walFileNameOf(file);
  };
  await advance();
  await advance();
  return { disk, wal, advance };
}

test('reuses a retained file only after the checkpoint has stopped listing it', async () => {
  const { wal, advance } = await setUp();
  const { files } = wal.retain(1, 2);
  wal.release(2);
  wal.retainOnly(new Set(files));
  assert.equal(await advance(), THIRD);
  wal.retainOnly(new Set());
  assert.equal(await advance(), FIRST);
  assert.equal(await advance(), FOURTH, 'the second file is still sealed');
});

test('never reuses a retired file, and deletes it only after its release', async () => {
  const { disk, wal, advance } = await setUp();
  await wal.retireFiles();
  wal.release(2);
  assert.deepEqual([await advance(), await advance()], [THIRD, FOURTH]);
  await wal.deleteRetiredFiles();
  assert.deepEqual((await disk.list('/data/wal')).map(({ name }) => name).sort(), [SECOND, THIRD, FOURTH]);
  assert.equal(wal.hasRetiredFiles, true);
});

test('waits for a checkpoint instead of growing beyond walMaxBytes', async () => {
  const { wal, advance } = await setUp(2);
  const next = advance();
  await setImmediate();
  assert.equal(wal.full, true);
  wal.release(2);
  assert.equal(await next, FIRST);
});
