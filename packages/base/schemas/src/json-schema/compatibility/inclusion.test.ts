import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSoundness } from '../../../test-support/json-schema-soundness.ts';

// The `json-soundness` part of the registry suite checks many more schemas.
void test('a reader accepts the generated data of every writer that LOSSLESS calls compatible', () => {
  const report = checkSoundness({ seed: 1, schemas: 200, policy: 'LOSSLESS' });
  assert.deepEqual(report.counterexamples, []);
  assert.deepEqual(report.disagreements, []);
  assert.ok(report.compatible > report.pairs / 3, 'few pairs are compatible');
  assert.ok(report.confirmedIncompatible > report.incompatible / 2, 'the data misses most incompatibilities');
});

void test('the same check finds counterexamples for LENIENT, which is not sound', () => {
  assert.notEqual(checkSoundness({ seed: 1, schemas: 150, policy: 'LENIENT' }).counterexamples.length, 0);
});
