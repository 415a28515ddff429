import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  isObsolete,
  isRevoked,
  MAX_LISTED_REVOCATIONS,
  type RevocationList,
  revoke,
} from './revocation-list.ts';

test('forgets no revocation when it is full, and spares other credentials until then', () => {
  const all = Array.from({ length: 50 }, (_, i) => ({ id: String(i), expiresMs: 100 + ((i * 7) % 50) }));
  let list: RevocationList | undefined;
  for (const [index, credential] of all.entries()) {
    list = revoke(list, credential);
    assert.ok(all.slice(0, index + 1).every((each) => isRevoked(list, each)));
    assert.ok(list.revoked.length <= MAX_LISTED_REVOCATIONS);
    assert.equal(isRevoked(list, { id: 'older', expiresMs: 1 }), index >= MAX_LISTED_REVOCATIONS);
    assert.ok(!isRevoked(list, { id: 'newer', expiresMs: 150 }));
  }
  assert.deepEqual([isObsolete(list!, 149), isObsolete(list!, 150)], [false, true]);
});
