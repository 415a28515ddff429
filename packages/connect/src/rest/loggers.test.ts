import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Loggers, MOST_LOGGERS } from './loggers.ts';

void test('evicts the least recently set logger at the limit, but never the root logger', () => {
  const loggers = new Loggers();
  for (let at = 0; at < MOST_LOGGERS; at++) {
    loggers.set(`connector-${at}`, 'WARN', at);
    if (at === 1) loggers.set('connector-0', 'ERROR', at);
  }
  const names = Object.keys(loggers.all);
  assert.equal(names.length, MOST_LOGGERS);
  assert.deepEqual(
    ['root', 'connector-0', 'connector-1', 'connector-2'].map((name) => names.includes(name)),
    [true, true, false, true],
  );
});
