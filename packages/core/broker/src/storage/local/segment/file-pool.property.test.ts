// Tier: slow, because the rarest known fault needs about 1,400 cases.
// Runs random operations on a few files concurrently, in a pool that is too small for them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sleep } from '@moldau/primitives';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import fc from 'fast-check';
import { FilePool, PooledFile } from './file-pool.ts';

const FILES = 3;
const steps = fc.array(
  fc.record({
    file: fc.nat(FILES - 1),
    operation: fc.constantFrom('write', 'sync', 'size', 'close', 'failed-open'),
    waitMs: fc.constantFrom(0, 0, 0, 0, 0.05, 1),
  }),
  { minLength: 10, maxLength: 30 },
);

test('every operation ends, and a synced write survives a power failure', () =>
  fc.assert(
    fc.asyncProperty(fc.nat(), fc.integer({ min: 1, max: FILES - 1 }), steps, async (seed, max, chosen) => {
      const scheduler = SimulatedScheduler.fromSeed(seed);
      const disk = new SimulatedDisk({ scheduler });
      const pool = new FilePool(disk, max);
      const files = Array.from({ length: FILES }, (_, index) => new PooledFile(pool, `/${index}`));
      const written: { readonly file: PooledFile; readonly position: number; isSynced?: boolean }[] = [];
      const perform = async (file: PooledFile, operation: string, position: number): Promise<void> => {
        if (operation === 'failed-open') disk.faults.fail({ operation: 'open', path: file.path });
        if (operation === 'close') await file.close();
        else if (operation === 'write') {
          await file.write([Buffer.of(1)], position);
          written.push({ file, position });
        } else if (operation === 'sync') {
          const earlier = written.filter((write) => write.file === file);
          await file.sync();
          for (const write of earlier) write.isSynced = true;
        } else await file.size();
      };
      const run = async (): Promise<void> => {
        for (const file of files) await file.create();
        await disk.syncDirectory('/');
        const running = [];
        for (const [position, { file, operation, waitMs }] of chosen.entries()) {
          running.push(perform(files[file % (max + 1)]!, operation, position).catch(() => {}));
          if (waitMs > 0) await sleep(scheduler.clock, waitMs);
        }
        await Promise.all(running);
        disk.faults.clear();
        for (const file of files) await file.size();
        disk.powerCut();
        const restarted = disk.restart();
        for (const { file, position } of written.filter(({ isSynced }) => isSynced)) {
          const byte = Buffer.alloc(1);
          await (await restarted.open(file.path, { mode: 'read' })).read(byte, position);
          assert.equal(byte[0], 1, `the write to ${file.path} at ${position} is lost`);
        }
      };
      await scheduler.run(run());
    }),
    { numRuns: shortOrLong(1500, 5000) },
  ));
