import assert from 'node:assert/strict';
import test from 'node:test';
import { DIFFERENCES, MAX_DIFFERENCES } from './differences.ts';
import { classify, isRepeatable, shortName } from './outcome.ts';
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

test('only a timeout or a listed race is repeated', () => {
  const request = 'org.apache.kafka.common.errors.TimeoutException: Timed out waiting for a node assignment.';
  const assertion = 'org.opentest4j.AssertionFailedError';
  const racy = 'ShareConsumerTest#testLeaderRestartWithoutLeadershipChangeImplicitAcknowledgement(1)';
  const repeats = (failure: string, name = 'A#a(1)') => isRepeatable({ test: `kafka.${name}`, failure });
  assert.ok(repeats(request));
  assert.ok(repeats(`java.util.concurrent.ExecutionException: ${request}`));
  assert.ok(repeats('java.lang.IllegalStateException: create failed: TimeoutError: the broker did not'));
  assert.ok(repeats(`${assertion}: but was: <UnknownServerException>`, racy));
  assert.ok(!repeats(`${assertion}: but was: <UnknownServerException>`));
  assert.ok(!repeats(`${assertion}: expected: <2> but was: <1>`, racy));
  assert.ok(!repeats(`${assertion}: Condition not met within timeout 15000.\nCaused by: ${request}`));
  assert.ok(!repeats('java.util.concurrent.TimeoutException: a() timed out after 60 seconds'));
  assert.ok(!repeats('java.lang.IllegalStateException: start failed: Error: the broker did not'));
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
