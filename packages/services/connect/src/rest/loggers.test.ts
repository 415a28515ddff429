import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Loggers, MAX_LOGGERS } from './loggers.ts';

void test('evicts the least recently set logger at the limit, but never the root logger', () => {
  const loggers = new Loggers();
  for (let index = 0; index < MAX_LOGGERS; index++) {
    loggers.set(`connector-${index}`, 'WARN', index);
    if (index === 1) loggers.set('connector-0', 'ERROR', index);
  }
  const names = Object.keys(loggers.all);
  assert.equal(names.length, MAX_LOGGERS);
  assert.deepEqual(
    ['root', 'connector-0', 'connector-1', 'connector-2'].map((name) => names.includes(name)),
    [true, true, false, true],
  );
});
