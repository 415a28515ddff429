import assert from 'node:assert/strict';
import { test } from 'node:test';
import { digestKey, ErasedKeys } from './erased-keys.ts';

const ADA = Buffer.from('ada');
const BOB = Buffer.from('bob');

function erased(adaUntilMs: number): ErasedKeys {
  const untilMs = new Map([[digestKey('clicks', ADA), adaUntilMs]]).set(digestKey('clicks', BOB), 20);
  return new ErasedKeys('clicks', untilMs);
}

test('the digest of a key never changes, and is the same in the restored topic', () => {
  for (const topic of ['clicks', 'restored.clicks'])
    assert.equal(digestKey(topic, ADA), '5fefdac61b01ace67b66224f20631663');
});

test('covers the records of each key up to and including its own time', () => {
  const keys = erased(10);
  const findCovered = (key: Buffer | null) => [-1, 10, 11, 20, 21].filter((ms) => keys.covers(key, ms));
  assert.deepEqual([ADA, BOB, Buffer.from('eve'), null].map(findCovered), [
    [-1, 10],
    [-1, 10, 11, 20],
    [],
    [],
  ]);
});

test('a later request for the same key changes the fingerprint', () => {
  assert.notEqual(erased(11).fingerprint, erased(10).fingerprint);
});
