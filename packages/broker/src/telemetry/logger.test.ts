import assert from 'node:assert/strict';
import { it } from 'node:test';
import { serializeError } from './logger.ts';

it('does not repeat a cause that the error message already contains', () => {
  const cause = new Error('read-only');
  const serializedMessage = (error: Error): string => serializeError(error).message;
  assert.equal(serializedMessage(new Error('a commit failed: read-only', { cause })), 'a commit failed: read-only');
  assert.equal(serializedMessage(new Error('a commit failed', { cause })), 'a commit failed: read-only');
});
