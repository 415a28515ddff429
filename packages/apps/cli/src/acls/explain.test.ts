import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AuthorizerPolicy } from '@moldau/client/admin';
import { explainAcls } from './explain.ts';
import { parseAclSentence } from './sentence.ts';

const POLICY: AuthorizerPolicy = { superUsers: new Set(['User:admin']), allowEveryoneIfNoAclFound: false };
const ORDERS = { resourceType: 'topic', resourceName: 'orders' } as const;

function explainSentences(
  sentences: readonly string[],
  user: string,
  policy = POLICY,
): Record<string, string> {
  const acls = sentences.flatMap((sentence) => parseAclSentence([sentence]));
  return Object.fromEntries(
    explainAcls(acls, policy, ORDERS, { user }).map(({ operation, allowed, because }) => [
      operation,
      `${allowed ? 'yes' : 'no'}: ${because}`,
    ]),
  );
}

test('explains each operation on a topic with the deciding ACL', () => {
  const alice = explainSentences(
    ['alice may read topic ord*', 'everyone may not write topic *', 'alice may delete group orders'],
    'alice',
  );
  assert.equal(alice['read'], 'yes: alice may read topic ord*');
  assert.equal(alice['describe'], 'yes: alice may read topic ord*', 'READ implies DESCRIBE');
  assert.equal(alice['write'], 'no: everyone may not write topic *', 'DENY takes precedence');
  assert.equal(alice['delete'], 'no: no ACL allows it');
});

test('applies host-specific ACLs with --from, and hints at them without it', () => {
  const acls = parseAclSentence(['alice may read topic orders from 10.0.0.7']);
  const read = (from: object) => explainAcls(acls, POLICY, ORDERS, { user: 'alice', ...from })[0]?.because;
  assert.equal(read({ from: '10.0.0.7' }), 'alice may read topic orders from 10.0.0.7');
  assert.equal(read({ from: '10.0.0.8' }), 'no ACL allows it');
  assert.match(read({}) ?? '', /see --from/);
});

test('explains super users and topics without ACLs', () => {
  assert.equal(explainSentences([], 'admin')['delete'], 'yes: a super user (super.users)');
  assert.match(explainSentences([], 'alice')['read'] ?? '', /^no: no ACL matches the topic/);
  const open = { ...POLICY, allowEveryoneIfNoAclFound: true };
  assert.match(explainSentences([], 'alice', open)['read'] ?? '', /^yes: no ACL matches the topic/);
});

test('without a user, covers super users and principals with an ACL on the resource type', () => {
  const acls = [
    ...parseAclSentence(['bob may read topic x']),
    ...parseAclSentence(['carol may read group g']),
  ];
  const users = new Set(explainAcls(acls, POLICY, ORDERS, {}).map(({ user }) => user));
  assert.deepEqual([...users], ['admin', 'bob']);
});
