import assert from 'node:assert/strict';
import { test } from 'node:test';
import { randomBelow } from '@moldau/protocol/test-support';
import { mutateFrame } from './mutate-frame.ts';
import { framed } from '../../harness/raw-connection.ts';

const frame = framed(Buffer.from(Array.from({ length: 40 }, (_, index) => index)));

test('does not modify the input frame', () => {
  const before = Buffer.from(frame);
  for (let seed = 0; seed < 2000; seed++) mutateFrame(frame, randomBelow(seed));
  assert.deepEqual(frame, before);
});

test('is deterministic for one seed and varies between seeds', () => {
  const mutated = Array.from({ length: 300 }, (_, seed) =>
    mutateFrame(frame, randomBelow(seed)).toString('hex'),
  );
  assert.deepEqual(
    Array.from({ length: 300 }, (_, seed) => mutateFrame(frame, randomBelow(seed)).toString('hex')),
    mutated,
  );
  assert.ok(new Set(mutated).size > 250, `${new Set(mutated).size} different frames of 300`);
});

test('accepts frames of any size', () => {
  for (let size = 0; size < 30; size++) {
    for (let seed = 0; seed < 200; seed++) mutateFrame(framed(Buffer.alloc(size)), randomBelow(seed));
  }
});
