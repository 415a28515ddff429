import assert from 'node:assert/strict';
import { test } from 'node:test';
import { authenticateToResponder as authenticate } from '../../test-support/peer-responder.ts';

const MEMBER = { id: 'a', secret: 'derived' };

test('a member authenticates with its derived secret', async () => {
  assert.equal(await authenticate(MEMBER, 'derived'), 'accepted');
});

test('authentication fails if either side has another secret', async () => {
  for (const found of ['guess', 'stored', ''])
    await assert.rejects(authenticate(MEMBER, found), /did not prove/);
  await assert.rejects(authenticate({ ...MEMBER, secret: 'stored' }, 'derived'), /did not prove/);
});
