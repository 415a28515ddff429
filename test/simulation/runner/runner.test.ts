import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { describe, it } from 'node:test';
import { countBranches, coverageEnv } from './branches.ts';
import { type Outcome, SeedProcess, type SeedRun } from './seed-process.ts';
import { shrink } from './shrink.ts';

const runOf = (seed: number): SeedRun => ({ kind: 'disk', seed, without: [] });

/** Seed 1 crashes, seed 2 never ends, and seed 3 throws an error that the worker catches. */
const WORKER = `process.on('message', ({ seed }: { seed: number }) => {
  if (seed === 1) process.exit(7);
  while (seed === 2);
  try {
    if (seed === 3) throw new Error('é');
  } catch {
    seed++;
  }
  Promise.resolve().catch(() => seed++);
  process.send({ violations: [] });
});`;

function writeWorker(directory: string): string {
  mkdirSync(`${directory}/storage`);
  writeFileSync(`${directory}/storage/worker.ts`, WORKER);
  return `${directory}/storage/worker.ts`;
}

describe('the runner of simulations', () => {
  it('reports a crash as a failure, and runs the next seed in a new process', async () => {
    using directory = mkdtempDisposableSync(`${tmpdir()}/moldau-runner-`);
    const worker = new SeedProcess({ program: writeWorker(directory.path) });
    assert.deepEqual((await worker.run(runOf(1))).violations, ['the seed crashed its process (status 7)']);
    assert.deepEqual((await worker.run(runOf(0))).violations, []);
    await worker.close();
  });

  it('reports a seed that never ends as a failure', async () => {
    using directory = mkdtempDisposableSync(`${tmpdir()}/moldau-runner-`);
    const worker = new SeedProcess({ program: writeWorker(directory.path), timeoutMs: 100 });
    assert.deepEqual((await worker.run(runOf(2))).violations, ['the seed did not end within 0.1 s']);
  });

  it('counts how often the workers reach each catch', async () => {
    using directory = mkdtempDisposableSync(`${tmpdir()}/moldau-runner-`);
    const worker = new SeedProcess({
      program: writeWorker(directory.path),
      env: coverageEnv(directory.path),
    });
    for (const seed of [3, 0, 3]) await worker.run(runOf(seed));
    await worker.close();
    const counts = countBranches(directory.path, directory.path).map(({ line, count }) => [line, count]);
    assert.deepEqual(counts, [
      [7, 2],
      [9, 0],
    ]);
  });

  it('shrinks a failure to the steps that cause it, and ignores other failures', async () => {
    const attempt = async ({ without }: SeedRun): Promise<Outcome> => {
      const removable = 'a b c d e f g h i'.split(' ').filter((name) => !without.includes(name));
      const isLost = removable.includes('c') && removable.includes('h');
      const violations = isLost ? [`lost ${removable.length} records`] : ['another failure'];
      return { violations, removable, choices: [], history: [] };
    };
    const { outcome } = await shrink({ run: runOf(0), outcome: await attempt(runOf(0)) }, attempt);
    assert.deepEqual(outcome.removable, ['c', 'h']);
  });
});
