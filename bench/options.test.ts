import assert from 'node:assert/strict';
import { test } from 'node:test';
import { applyDefaults, comparisonFlags, readOptions } from './options.ts';

const DEFAULTS = { rounds: 3, systems: ['moldau'] } as const;

function read(...args: string[]): unknown[] {
  const { rounds, scale } = applyDefaults(readOptions('', comparisonFlags(DEFAULTS), args), DEFAULTS);
  return [rounds, scale];
}

test('--quick changes the defaults, but not the flags that are given', () => {
  assert.deepEqual(read(), [3, 1]);
  assert.deepEqual(read('--quick'), [1, 0.25]);
  assert.deepEqual(read('--quick', '--rounds', '2', '--scale', '0.5'), [2, 0.5]);
});

test('exits with status 2 for an invalid command line', (t) => {
  t.mock.method(process.stderr, 'write', () => true);
  t.mock.method(process, 'exit', (status: number) => assert.fail(`status ${status}`));
  for (const args of [['--systems', 'x'], ['--rounds', '0'], ['--scale', 'x'], ['--fast']])
    assert.throws(() => read(...args), /status 2/);
});
