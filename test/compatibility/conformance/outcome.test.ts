import assert from 'node:assert/strict';
import test from 'node:test';
import { DIFFERENCES, MAX_DIFFERENCES } from './differences.ts';
import { classify, shortName } from './outcome.ts';
import { readTests, SUITES } from './suites.ts';

test('a difference excuses only the failure that it describes', () => {
  const differences = [{ test: 'A#listed(1)', failure: /order/, reason: '' }];
  const outcome = (name: string, failure: string, crashed = false) =>
    classify({ test: `kafka.${name}`, failure, crashed }, differences);
  assert.equal(outcome('A#other(1)', ''), 'passed');
  assert.equal(outcome('A#listed(1)', 'wrong order'), 'different');
  assert.equal(outcome('A#listed(1)', 'timeout'), 'failed');
  assert.equal(outcome('A#listed(2)', 'wrong order'), 'failed');
  assert.equal(outcome('A#listed(1)', ''), 'stale');
  assert.equal(outcome('A#other(1)', '', true), 'crashed');
});

test('the differences and the short subset name existing tests', () => {
  const all = SUITES.flatMap(readTests);
  const names = new Set(all.map(shortName));
  assert.equal(names.size, all.length, 'names are unique without their package');
  assert.deepEqual(
    DIFFERENCES.filter((difference) => !names.has(difference.test)),
    [],
  );
  assert.deepEqual(
    readTests('short').filter((name) => !all.includes(name)),
    [],
  );
  assert.ok(DIFFERENCES.length <= MAX_DIFFERENCES);
});
