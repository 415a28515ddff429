import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeOperations } from './operations.ts';

test('decodes a bit set of authorized operations', () => {
  // The value that Kafka 4.3 returns to a user with full access to a topic.
  assert.deepEqual(decodeOperations(3_576), [
    'read',
    'write',
    'create',
    'delete',
    'alter',
    'describe',
    'describe-configs',
    'alter-configs',
  ]);
  assert.deepEqual(decodeOperations(0), []);
  assert.equal(decodeOperations(-2_147_483_648), undefined, 'the broker omitted the operations');
  assert.deepEqual(decodeOperations((1 << 20) | (1 << 3)), ['read'], 'unknown operations are ignored');
});
