// Compares Moldau with the results that record.ts recorded from Kafka 4.3.1 on Java 17.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'node:test';
import { CASES, evaluate } from './cases.ts';

test('JAAS configs, principal mapping rules and certificate subjects are interpreted as in Kafka', () => {
  const recorded = readFileSync(new URL('kafka-results.txt', import.meta.url), 'utf8')
    .trimEnd()
    .split('\n');
  assert.deepEqual(
    CASES.map((each) => JSON.stringify([each, evaluate(each)])),
    recorded,
  );
});
