import assert from 'node:assert/strict';
import { test } from 'node:test';
import { selectShard, selectSteps, selectWithin, type Suites, type Tier } from './tiers.ts';

const SUITES: Suites = {
  unit: { program: '', script: 'test', description: '', runs: [['quick', 30, '']] },
  crash: {
    program: '',
    description: '',
    installs: ['release', 'kafka'],
    runs: [
      ['ci', 20, '--kills 2', ['release']],
      ['wide', 50, ''],
    ],
  },
};

test('a tier includes the tiers below it, and starts with its longest step', () => {
  const commands = (tier: Tier): string[] => selectSteps(SUITES, tier).map(({ command }) => command);
  assert.deepEqual(commands('slow'), ['npm test']);
  assert.deepEqual(commands('ci'), ['npm test', 'npm run suite -- crash --kills 2']);
  assert.deepEqual(commands('wide'), [
    'npm run suite -- crash',
    'npm test',
    'npm run suite -- crash --kills 2',
  ]);
});

test("a run's own installations replace those of its suite", () => {
  const installs = selectSteps(SUITES, 'wide').map((step) => step.installs);
  assert.deepEqual(installs, [['release', 'kafka'], [], ['release']]);
});

test('the shards contain each step once, and have about the same duration', () => {
  const steps = selectSteps(SUITES, 'wide');
  const seconds = [1, 2].map((shard) => selectShard(steps, shard, 2).map((step) => step.seconds));
  assert.deepEqual(seconds, [[50], [30, 20]]);
});

test('a budget gets as many steps as fit', () => {
  const within = (budget: number): number[] =>
    selectWithin(selectSteps(SUITES, 'wide'), budget).map(({ seconds }) => seconds);
  assert.deepEqual([19, 49, 50, 100].map(within), [[], [20], [30, 20], [50, 30, 20]]);
});
