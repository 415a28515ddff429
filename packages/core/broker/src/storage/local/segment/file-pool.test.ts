import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Disk, DiskFile } from '@moldau/runtime';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { FilePool, PooledFile } from './file-pool.ts';

const MAX = 5;

/** Creates `count` files in a pool of size `max`, on a disk that counts opens and syncs. */
async function setUp(count: number, max = MAX) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const disk = new SimulatedDisk({ scheduler });
  const seen = { open: 0, peakOpen: 0, syncs: 0 };
  const pool = new FilePool(countingDisk(disk, seen), max);
  const files = Array.from({ length: count }, (_, i) => new PooledFile(pool, `/f${i}`));
  const run = <T>(work: Promise<T>): Promise<T> => scheduler.run(work);
  await run(Promise.all(files.map((file) => file.create())));
  return { disk, seen, pool, files, run };
}

function countingDisk(disk: Disk, seen: { open: number; peakOpen: number; syncs: number }): Disk {
  const open: Disk['open'] = async (path, options) => {
    seen.open += 1;
    seen.peakOpen = Math.max(seen.peakOpen, seen.open);
    const file = await disk.open(path, options);
    const count = (property: string | symbol): void => {
      if (property === 'close') seen.open -= 1;
      if (property === 'sync') seen.syncs += 1;
    };
    return new Proxy(file, {
      get(target, property) {
        const value = Reflect.get(target, property) as unknown;
        if (typeof value !== 'function') return value;
        return (...args: unknown[]) => {
          count(property);
          return (value as (...args: unknown[]) => unknown).apply(target, args);
        };
      },
    }) satisfies DiskFile;
  };
  return new Proxy(disk, {
    get(target, property) {
      if (property === 'open') return open;
      const value = Reflect.get(target, property) as unknown;
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

const bytes = (value: number): Uint8Array => Buffer.from([value]);

describe('FilePool', () => {
  it('never exceeds the limit, even if all files are dirty', async () => {
    const { seen, files, run } = await setUp(100);
    await run(Promise.all(files.map((file, i) => file.write([bytes(i)], 0))));
    const target = new Uint8Array(1);
    for (const [i, file] of files.entries()) {
      assert.equal(await run(file.read(target, 0)), 1);
      assert.equal(target[0], i);
    }
    assert.equal(seen.peakOpen, MAX);
  });

  it('syncs evicted files', async () => {
    const { disk, files, pool, run } = await setUp(20);
    await run(disk.syncDirectory('/'));
    await run(Promise.all(files.map((file, i) => file.write([bytes(i + 1)], 0))));
    for (const file of files) if (file.dirty) await run(file.sync());
    await run(pool.close());
    disk.powerCut();
    const after = disk.restart();
    for (const file of files) assert.equal(await run(after.fileSize(file.path)), 1);
  });

  it('keeps a file dirty if it is written during eviction', async () => {
    const { files, run } = await setUp(2, 1);
    await run(files[0]!.write([bytes(1)], 0));
    await run(Promise.all([files[1]!.write([bytes(1)], 0), files[0]!.write([bytes(2)], 1)]));
    assert.equal(files[0]!.dirty, true);
  });

  it('reports a sync error from eviction at the next sync', async () => {
    const { disk, files, run } = await setUp(20);
    await run(files[0]!.write([bytes(1)], 0));
    disk.faults.fail({ operation: 'sync', path: '/f0', code: 'IO' });
    await run(Promise.all(files.slice(1).map((file) => file.write([bytes(1)], 0))));
    await assert.rejects(run(files[0]!.sync()), { code: 'IO' });
  });

  it('stays dirty after a failed sync, even if a later eviction syncs it', async () => {
    const { disk, files, run } = await setUp(20);
    disk.faults.fail({ operation: 'sync', path: '/f0', code: 'IO' });
    for (let round = 0; round < 2; round++) {
      await run(files[0]!.write([bytes(1)], round));
      await run(Promise.all(files.slice(1).map((file) => file.write([bytes(1)], 0))));
    }
    assert.equal(files[0]!.dirty, true);
    await assert.rejects(run(files[0]!.sync()), { code: 'IO' });
  });

  it('releases the slot if a file cannot be opened', async () => {
    const { files, pool, run } = await setUp(1);
    const missing = Array.from({ length: 3 * MAX }, (_, i) => new PooledFile(pool, `/missing${i}`));
    const outcomes = await run(Promise.allSettled(missing.map((file) => file.read(new Uint8Array(1), 0))));
    assert(outcomes.every((outcome) => outcome.status === 'rejected'));
    await run(files[0]!.write([bytes(1)], 0));
  });

  it('evicts without scanning all open files', async () => {
    const { files, run } = await setUp(400, 200);
    let checks = 0;
    for (const file of files) {
      let { dirty } = file;
      Object.defineProperty(file, 'dirty', {
        get: () => {
          checks += 1;
          return dirty;
        },
        set: (value: boolean) => {
          dirty = value;
        },
      });
    }
    for (const file of files) await run(file.write([bytes(1)], 0));
    assert(checks <= 5 * files.length, `${checks} checks for ${files.length} files`);
  });
});

it('closing a file whose opening fails frees its slot once', async () => {
  const { disk, seen, files, run } = await setUp(3, 1);
  disk.faults.fail({ operation: 'open', path: '/f0' });
  const failed = assert.rejects(files[0]!.size(), { code: 'IO' });
  await run(Promise.all([failed, files[0]!.close()]));
  // The failed open is counted, but never closed.
  seen.open -= 1;
  seen.peakOpen = 0;
  await run(Promise.all(files.map((file) => file.size())));
  assert.equal(seen.peakOpen, 1);
});

it('serves a waiter if a file was reopened while its close was waiting for an eviction', async () => {
  const { files, run } = await setUp(2, 1);
  const [closed, other] = files as [PooledFile, PooledFile];
  await run(closed.write([bytes(1)], 0));
  await run(Promise.allSettled([other.size(), closed.close(), closed.size()]));
  await run(other.write([bytes(1)], 0));
  await run(closed.size());
});

it('evicts a file that was reopened while an earlier open was failing', async () => {
  const { disk, files, run } = await setUp(2, 1);
  const [reopened, other] = files as [PooledFile, PooledFile];
  disk.faults.fail({ operation: 'open', path: '/f0' });
  const failed = assert.rejects(reopened.size(), { code: 'IO' });
  const closing = reopened.close();
  // The close takes the descriptor that is being opened.
  await Promise.resolve();
  await run(Promise.all([failed, closing, reopened.size()]));
  await run(other.size());
});

it('does not open a file twice if it is used while its close waits for an eviction', async () => {
  const { files, run } = await setUp(2, 1);
  const [closed, other] = files as [PooledFile, PooledFile];
  await run(closed.write([bytes(1)], 0));
  // The close takes the descriptor that the write waits for, and the sync then needs another.
  await run(Promise.allSettled([other.size(), closed.close(), closed.sync(), closed.write([bytes(1)], 1)]));
  await run(other.size());
});
