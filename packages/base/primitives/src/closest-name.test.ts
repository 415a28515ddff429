import assert from 'node:assert/strict';
import { test } from 'node:test';
import { closestName } from './closest-name.ts';

void test('makes no suggestion for a name longer than 200 characters', () => {
  const name = 'x'.repeat(200);
  assert.equal(closestName(name, [`${name}y`]), `${name}y`);
  assert.equal(closestName(`${name}x`, [`${name}y`]), undefined);
});
