import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AclOperation } from '@moldau/protocol/acls';
import { MOVE_USER_PREFIX } from '@moldau/protocol/mirror';
import { testAcl } from '@moldau/protocol/test-support';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { planJoin, planRevocation } from './move-users.ts';

const [USED, UNUSED, TARGET] = [`${MOVE_USER_PREFIX}1`, `${MOVE_USER_PREFIX}2`, `${MOVE_USER_PREFIX}3`];
const CREDENTIAL = { mechanism: 1, iterations: 4096, salt: '', storedKey: '', serverKey: '' };
const TOKEN = { requester: 'alice', renewers: [], issuedMs: 0, expiresMs: 1, maxMs: 1 };
const BEFORE = applyChanges(emptyImage(), [
  { kind: 'acls-changed', added: [testAcl()], removed: [] },
  { kind: 'scram-credentials-changed', added: [{ ...CREDENTIAL, user: 'alice' }], removed: [] },
  {
    kind: 'delegation-tokens-changed',
    added: ['alice', USED, UNUSED].map((owner) => ({ ...TOKEN, id: owner, owner })),
    removed: [],
  },
]);
const JOINED = applyChanges(BEFORE, planJoin(BEFORE, USED, { ...CREDENTIAL, user: TARGET }));

const listAccess = ({ scramCredentials, acls, delegationTokens }: MetadataImage) => ({
  users: Array.from(scramCredentials.values(), ({ user }) => user),
  principals: [...new Set(acls.values().map(({ principal }) => principal))],
  tokens: [...delegationTokens.keys()],
});

test('a join exchanges its token for a user that cannot write, alter or delete', () => {
  assert.deepEqual(listAccess(JOINED), {
    users: ['alice', TARGET],
    principals: ['User:alice', `User:${TARGET}`],
    tokens: ['alice', UNUSED],
  });
  const { READ, DESCRIBE, DESCRIBE_CONFIGS, CLUSTER_ACTION } = AclOperation;
  assert.deepEqual(
    new Set(JOINED.acls.values().map(({ operation }) => operation)),
    new Set([READ, DESCRIBE, DESCRIBE_CONFIGS, CLUSTER_ACTION]),
  );
});

test('a revocation removes the users, ACLs and unused tokens of moves, and no others', () => {
  assert.deepEqual(listAccess(applyChanges(JOINED, planRevocation(JOINED))), {
    users: ['alice'],
    principals: ['User:alice'],
    tokens: ['alice'],
  });
});
