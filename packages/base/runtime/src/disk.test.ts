// Conformance tests for Disk. They run against both implementations, so that results on the simulated disk
// also hold for the real one.

import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import fc from 'fast-check';

import { type Disk, DiskError, type DiskErrorCode, type DiskFile } from './disk.ts';
import { NodeDisk } from './node/node-disk.ts';
import { SimulatedDisk } from './simulated/simulated-disk.ts';

describe('NodeDisk', () => {
  let directory = '';
  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'moldau-disk-'));
  });
  after(() => rm(directory, { recursive: true, force: true }));
  conformance(new NodeDisk(), () => directory);
});

describe('SimulatedDisk', () => {
  const disk = new SimulatedDisk();
  before(() => disk.makeDirectory('/data/disk'));
  conformance(disk, () => '/data/disk');
});

function conformance(disk: Disk, directory: () => string): void {
  let counter = 0;
  const uniquePath = (): string => `${directory()}/case-${counter++}`;

  const withFile = async (work: (file: DiskFile, path: string) => Promise<void>): Promise<void> => {
    const path = uniquePath();
    const file = await disk.open(path, { mode: 'create' });
    try {
      await work(file, path);
    } finally {
      await file.close();
    }
  };

  describe('a file', () => {
    it('is empty when created and returns the written bytes', () =>
      withFile(async (file) => {
        assert.equal(await file.size(), 0);
        assert.equal(await file.read(new Uint8Array(4), 0), 0);
        await file.write([bytes(1, 2), bytes(), bytes(3)], 0);
        await file.writeDurably([bytes(4), bytes(5, 6)], 3);
        assert.deepEqual(await readAll(file), [1, 2, 3, 4, 5, 6]);
      }));

    it('reads holes as zeros and returns a short read at the end of the file', () =>
      withFile(async (file) => {
        await file.write([bytes(7)], 3);
        const target = new Uint8Array(8).fill(9);
        assert.equal(await file.read(target, 1), 3);
        assert.deepEqual([...target], [0, 0, 7, 9, 9, 9, 9, 9]);
        assert.equal(await file.read(target, 100), 0);
      }));

    it('writes more buffers than one writev call accepts', () =>
      withFile(async (file) => {
        const buffers = Array.from({ length: 2500 }, (_, at) => bytes(at & 255, at >> 8));
        await file.writeDurably(buffers, 0);
        assert.deepEqual(
          await readAll(file),
          buffers.flatMap((buffer) => [...buffer]),
        );
      }));

    it('does not grow on an empty write', () =>
      withFile(async (file) => {
        await file.write([], 10);
        await file.writeDurably([bytes()], 10);
        assert.equal(await file.size(), 0);
      }));

    it('shrinks on truncate, and fills with zeros when truncate extends it', () =>
      withFile(async (file) => {
        await file.write([bytes(1, 2, 3, 4)], 0);
        await file.truncate(2);
        await file.truncate(4);
        assert.deepEqual(await readAll(file), [1, 2, 0, 0]);
      }));

    it('grows on allocate without changing existing bytes', () =>
      withFile(async (file) => {
        await file.write([bytes(1, 2, 3)], 0);
        await file.allocate(2);
        assert.equal(await file.size(), 3);
        await file.allocate(3_000_000);
        assert.equal(await file.size(), 3_000_000);
        assert.deepEqual((await readAll(file)).slice(0, 5), [1, 2, 3, 0, 0]);
        await file.sync();
      }));

    it('completes pending writes on close and rejects later calls', () =>
      withFile(async (file, path) => {
        const writes = [0, 1, 2, 3].map((at) => file.write([bytes(at + 1)], at));
        await file.close();
        await Promise.all(writes);
        await file.close();
        await assertDiskError(file.read(new Uint8Array(1), 0), 'OTHER', /closed/);
        const reopened = await disk.open(path, { mode: 'read' });
        assert.deepEqual(await readAll(reopened), [1, 2, 3, 4]);
        await reopened.close();
      }));

    it('rejects writes when opened read-only', () =>
      withFile(async (_, path) => {
        const file = await disk.open(path, { mode: 'read' });
        await assertDiskError(file.write([bytes(1)], 0), 'OTHER', /Cannot write/);
        await assertDiskError(file.writeDurably([bytes(1)], 0), 'OTHER', /Cannot write/);
        await file.close();
      }));

    it('must exist unless opened in create mode', async () => {
      const path = uniquePath();
      await assertDiskError(disk.open(path, { mode: 'read' }), 'NOT_FOUND', /Cannot open/);
      await assertDiskError(disk.open(path, { mode: 'write' }), 'NOT_FOUND', /Cannot open/);
      await assertDiskError(disk.open(`${path}/within`, { mode: 'create' }), 'NOT_FOUND', /Cannot open/);
    });

    it('stays usable through an open handle after it is renamed or removed', () =>
      withFile(async (file, path) => {
        await disk.rename(path, `${path}-moved`);
        await file.writeDurably([bytes(1)], 0);
        const moved = await disk.open(`${path}-moved`, { mode: 'write' });
        assert.deepEqual(await readAll(moved), [1]);
        await moved.close();
        await disk.remove(`${path}-moved`);
        assert.deepEqual(await readAll(file), [1]);
      }));

    it('behaves like an array of bytes', () =>
      fc.assert(
        fc.asyncProperty(fc.array(arbitraryChange(), { maxLength: 12 }), (changes) =>
          withFile(async (file) => {
            let model: number[] = [];
            for (const { kind, at, data } of changes) {
              const target = Uint8Array.from(data);
              if (kind === 'truncate') {
                await file.truncate(at);
                model = Array.from({ length: at }, (_, index) => model[index] ?? 0);
              } else {
                await file[kind]([target.subarray(0, 3), target.subarray(3)], at);
                for (let index = model.length; data.length > 0 && index < at; index++) {
                  model[index] = 0;
                }
                data.forEach((value, index) => (model[at + index] = value));
              }
            }
            assert.deepEqual(await readAll(file), model);
          }),
        ),
        { numRuns: 30 },
      ));
  });

  describe('directories', () => {
    it('are created with their parents and can be listed', async () => {
      const path = uniquePath();
      await disk.makeDirectory(`${path}/a/b`);
      await disk.makeDirectory(`${path}/a/b`);
      await (await disk.open(`${path}/file`, { mode: 'create' })).close();
      const entries = await disk.list(path);
      assert.deepEqual(
        entries.sort((a, b) => (a.name < b.name ? -1 : 1)),
        [
          { name: 'a', kind: 'directory' },
          { name: 'file', kind: 'file' },
        ],
      );
      await assertDiskError(disk.list(`${path}/none`), 'NOT_FOUND', /Cannot list/);
    });

    it('report whether a path exists', async () => {
      const path = uniquePath();
      assert.equal(await disk.exists(path), false);
      await disk.makeDirectory(path);
      assert.equal(await disk.exists(path), true);
      assert.equal(await disk.exists(`${path}/none/at/all`), false);
    });

    it('can be synced only if they exist', async () => {
      const path = uniquePath();
      await disk.makeDirectory(path);
      await disk.syncDirectory(path);
      await assertDiskError(disk.syncDirectory(`${path}/none`), 'NOT_FOUND', /Cannot/);
    });

    it('support renaming over a file and renaming a directory with its contents', async () => {
      const path = uniquePath();
      await disk.makeDirectory(`${path}/from/deep`);
      await write(`${path}/from/deep/old`, 1);
      await write(`${path}/from/deep/new`, 2);
      await disk.rename(`${path}/from/deep/new`, `${path}/from/deep/old`);
      await disk.rename(`${path}/from`, `${path}/to`);
      assert.equal(await disk.exists(`${path}/from`), false);
      assert.deepEqual(await disk.list(`${path}/to/deep`), [{ name: 'old', kind: 'file' }]);
      const file = await disk.open(`${path}/to/deep/old`, { mode: 'read' });
      assert.deepEqual(await readAll(file), [2]);
      await file.close();
      await assertDiskError(disk.rename(`${path}/none`, `${path}/other`), 'NOT_FOUND', /Cannot rename/);
      await assertDiskError(disk.rename(`${path}/to`, `${path}/to/deep/inside`), 'OTHER', /Cannot rename/);
    });

    it('support removing a file, a tree and a missing path', async () => {
      const path = uniquePath();
      await disk.makeDirectory(`${path}/a/b`);
      await write(`${path}/a/b/file`, 1);
      await assertDiskError(disk.remove(`${path}/a`), 'OTHER', /Cannot remove/);
      await disk.remove(`${path}/a/b/none`);
      await disk.remove(`${path}/a/b/file`);
      assert.deepEqual(await disk.list(`${path}/a/b`), []);
      await write(`${path}/a/b/file`, 1);
      await disk.removeTree(path);
      await disk.removeTree(path);
      assert.equal(await disk.exists(path), false);
    });
  });

  it('creates a hard link that shares the bytes and outlives the original name', async () => {
    const path = uniquePath();
    await write(`${path}-one`, 1);
    await disk.link(`${path}-one`, `${path}-two`);
    await assertDiskError(disk.link(`${path}-one`, `${path}-two`), 'OTHER', /Cannot link/);
    await assertDiskError(disk.link(`${path}-none`, `${path}-three`), 'NOT_FOUND', /Cannot link/);
    await write(`${path}-two`, 2);
    const file = await disk.open(`${path}-one`, { mode: 'read' });
    assert.deepEqual(await readAll(file), [2]);
    await file.close();
    await disk.remove(`${path}-one`);
    const b = await disk.open(`${path}-two`, { mode: 'read' });
    assert.deepEqual(await readAll(b), [2]);
    await b.close();
  });

  it('makes shared and exclusive locks exclude each other', async () => {
    const path = uniquePath();
    await assertDiskError(disk.lockShared(path), 'NOT_FOUND', /Cannot/);
    await (await disk.lock(path)).release();
    const reader = await disk.lockShared(path);
    assert.equal(await disk.exists(`${path}.owner`), false, 'a shared lock must not write an owner file');
    await assertDiskError(disk.lock(path), 'LOCKED', /holds it/);
    await reader.release();
    const owner = await disk.lock(path);
    await assertDiskError(disk.lockShared(path), 'LOCKED', /holds it/);
    await owner.release();
  });

  it('reports free and total space', async () => {
    const { free, total } = await disk.space(directory());
    assert.ok(free > 0 && free <= total, `${free} of ${total}`);
  });

  it('grants an exclusive lock to one holder at a time', async () => {
    const path = uniquePath();
    const lock = await disk.lock(path);
    await assertDiskError(
      disk.lock(path),
      'LOCKED',
      /(this process .*|another process \(simulated\)) holds it/,
    );
    await assertDiskError(
      disk.lock(path),
      'LOCKED',
      /(this process .*|another process \(simulated\)) holds it/,
    );
    await lock.release();
    await lock.release();
    const reopened = await disk.lock(path);
    await reopened.release();
    await assertDiskError(disk.lock(`${path}-none/lock`), 'NOT_FOUND', /none/);
  });

  const write = async (path: string, value: number): Promise<void> => {
    const file = await disk.open(path, { mode: 'create' });
    await file.write([bytes(value)], 0);
    await file.close();
  };
}

interface FileChange {
  readonly kind: 'write' | 'writeDurably' | 'truncate';
  readonly at: number;
  readonly data: number[];
}

function arbitraryChange(): fc.Arbitrary<FileChange> {
  return fc.record({
    kind: fc.constantFrom('write', 'writeDurably', 'truncate'),
    at: fc.nat(40),
    data: fc.array(fc.integer({ min: 1, max: 255 }), { maxLength: 20 }),
  });
}

function bytes(...values: number[]): Uint8Array {
  return Uint8Array.from(values);
}

async function readAll(file: DiskFile): Promise<number[]> {
  const target = new Uint8Array(await file.size());
  assert.equal(await file.read(target, 0), target.length);
  return [...target];
}

async function assertDiskError(
  promise: Promise<unknown>,
  code: DiskErrorCode,
  message: RegExp,
): Promise<void> {
  await assert.rejects(promise, (error) => {
    assert.ok(error instanceof DiskError, `not a DiskError: ${String(error)}`);
    assert.equal(error.code, code, error.message);
    assert.match(error.message, message);
    return true;
  });
}
