import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type DeferredTest,
  type Expectation,
  type GroupProtocol,
  isMet,
  mustPass,
  parseExpected,
  parseResult,
  shouldRun,
} from './expected.ts';

const EXPECTED_KAFKA = `# a comment with PASS
0001_multiobj          PASS    PASS   0/0
0045_subscribe_update_topic_remove PASS ? 1/0  # consumer: in two steps
0061_consumer_lag      PASS    PASS   2/2
0092_mixed_msgver      SKIP    SKIP   0/0    # skips itself
0103_transactions      PASS    PASS  13/13
0107_topic_recreate    ?       ?      0/0
0170_share_consumer_subscription PASS - 23/0
`;
const TESTS = `0001_multiobj default \n0045_subscribe_update_topic_remove noautocreate \n0061_consumer_lag default\n0107_topic_recreate noautocreate\n`;
const DEFERRED_TESTS: readonly DeferredTest[] = [
  { test: '0061_consumer_lag', needs: 'something', subtestsBefore: 1 },
  { test: '0103_transactions', needs: 'something', subtestsBefore: 0 },
];

function expectations(protocol: GroupProtocol = 'classic'): Map<string, Expectation> {
  return new Map(
    parseExpected(EXPECTED_KAFKA, TESTS, protocol, DEFERRED_TESTS).map((expectation) => [
      expectation.test.slice(0, 4),
      expectation,
    ]),
  );
}

test('only tests that pass on Kafka must pass, and deferred tests run in part or not at all', () => {
  const expected = expectations();
  const names = (predicate: (expectation: Expectation) => boolean): string[] =>
    [...expected].filter(([, expectation]) => predicate(expectation)).map(([name]) => name);
  assert.deepEqual(names(mustPass), ['0001', '0045', '0061', '0170']);
  assert.deepEqual(names(shouldRun), ['0001', '0045', '0061', '0092', '0107', '0170']);
  assert.deepEqual(
    names(({ scenario }) => scenario === 'noautocreate'),
    ['0045', '0107'],
  );
});

test('the consumer protocol uses its own result column and excludes share group tests', () => {
  const expected = [...expectations('consumer')];
  assert.deepEqual(
    expected.flatMap(([name, expectation]) => (mustPass(expectation) ? [name] : [])),
    ['0001', '0061'],
  );
  assert.ok(!expected.some(([name]) => name === '0170'));
});

test('a partly deferred test is met once its required subtests pass', () => {
  const lag = expectations().get('0061')!;
  assert.equal(isMet(lag, parseResult('FAIL 0061_consumer_lag 30.2 1')!), true);
  assert.equal(isMet(lag, parseResult('FAIL 0061_consumer_lag 30.2 0')!), false);
  assert.equal(isMet(lag, parseResult('PASS 0061_consumer_lag 30.2 2')!), true);
});

test('any other test is met only by PASS, regardless of its subtests', () => {
  const complete = expectations().get('0001')!;
  assert.equal(isMet(complete, parseResult('PASS 0001_multiobj 1.0 0')!), true);
  for (const state of ['FAIL', 'TIMEOUT', 'SKIP'])
    assert.equal(isMet(complete, parseResult(`${state} 0001_multiobj 1.0 9`)!), false);
});

test('ignores lines that are not results', () => {
  assert.equal(parseResult('3 passed, 0 failed, 0 skipped'), undefined);
  assert.equal(parseResult('logs: out'), undefined);
});
