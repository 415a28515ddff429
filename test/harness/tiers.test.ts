import assert from 'node:assert/strict';
import { test } from 'node:test';
import { selectShard, selectSteps, type SuiteEntry, type Tier } from './tiers.ts';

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
