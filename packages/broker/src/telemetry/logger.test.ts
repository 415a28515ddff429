import assert from 'node:assert/strict';
import { it } from 'node:test';
import { withoutRepeatedCauses } from './logger.ts';

it('does not repeat a cause that the error message already contains', () => {
  const cause = new Error('read-only');
  const messageOf = (error: Error): string => withoutRepeatedCauses(error).message;
  assert.equal(messageOf(new Error('a commit failed: read-only', { cause })), 'a commit failed: read-only');
  assert.equal(messageOf(new Error('a commit failed', { cause })), 'a commit failed: read-only');
});
