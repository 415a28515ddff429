import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { chooseGrowth } from './garbage-collection.ts';

const MB = 2 ** 20;

test('a large heap grows little, unless it produces much garbage', () => {
  const choose = (oldMb: number, garbageMb: number) =>
    Object.values(
      chooseGrowth({ oldBytes: oldMb * MB, youngBytes: 4 * MB, garbagePerSecond: garbageMb * MB }),
    );
  assert.deepEqual(choose(20, 0), [200, false]);
  assert.deepEqual(choose(800, 1), [15, false]);
  assert.deepEqual(choose(100, 15), [100, true]);
});

test('loads a module with the flags of the compile cache, and then resumes the tuning', () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau-flags-'));
  writeFileSync(join(scratch.path, 'lazy.mjs'), 'report();');
  const program = `
    import { cachedDataVersionTag } from 'node:v8';
    import { tuneGarbageCollection } from ${JSON.stringify(import.meta.resolve('./garbage-collection.ts'))};
    const initial = cachedDataVersionTag();
    globalThis.report = () => console.log(cachedDataVersionTag() === initial ? 'default' : 'tuned');
    tuneGarbageCollection('local');
    report();
    await import('./lazy.mjs');
    setImmediate(report);`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: scratch.path,
  });
  assert.equal(String(output), 'tuned\ndefault\ntuned\n');
});
