import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SuiteCoverage } from '../../tools/coverage/suite-coverage.ts';
import { selectAffectedSteps, selectShard, selectSteps, type SuiteEntry, type Tier } from './tiers.ts';

const suite = (runs: SuiteEntry['runs']): SuiteEntry => ({ program: '', description: '', runs });
const SUITES = {
  unit: { ...suite([['quick', 30, '']]), script: 'test' },
  crash: suite([
    ['ci', 20, '--kills 2'],
    ['nightly', 50, ''],
  ]),
};

test('a tier includes the tiers below it, and starts with its longest step', () => {
  const commands = (tier: Tier): string[] => selectSteps(SUITES, tier).map(({ args }) => args.join(' '));
  assert.deepEqual(commands('quick'), ['test']);
  assert.deepEqual(commands('ci'), ['test', 'run suite -- crash --kills 2']);
  assert.deepEqual(commands('nightly'), ['run suite -- crash', 'test', 'run suite -- crash --kills 2']);
});

test('the shards contain each step once, and have about the same duration', () => {
  const steps = selectSteps(SUITES, 'nightly');
  const seconds = [1, 2].map((shard) => selectShard(steps, shard, 2).map((step) => step.seconds));
  assert.deepEqual(seconds, [[50], [30, 20]]);
});

test('a change selects the checks, its test files, and the suites that cover it or import it', () => {
  const suites = {
    unit: SUITES.unit,
    check: suite([['ci', 10, '']]),
    crash: { ...SUITES.crash, program: 'crash/main.ts' },
    image: { ...suite([['ci', 5, '']]), isolatesProduct: true as const },
  };
  const coverage = new SuiteCoverage('[crash]\npackages/core/log ./\n[image]\npackages/core/logger ./\n');
  const select = (changed: string[], ...importers: string[]): string[] =>
    selectAffectedSteps(suites, changed, new Set(importers), coverage).map(({ args }) => args.join(' '));
  assert.deepEqual(select(['packages/core/log/a.ts']), [
    'run suite -- check',
    'test -- --affected-by packages/core/log/a.ts',
    'run suite -- crash --kills 2',
    'run suite -- image',
  ]);
  assert.equal(select(['test/harness/a.ts'], 'test/crash/main.ts').length, 3);
  assert.equal(select(['packages/core/log/a.test.ts', 'packages/core/log/README.md']).length, 2);
  assert.deepEqual(select(['packages/core/logger/a.ts']).slice(2), ['run suite -- image']);
  assert.deepEqual(select([]), []);
});
