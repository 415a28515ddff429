import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explainRules, type Policy } from './explain.ts';
import { rulesFrom } from './phrase.ts';

const POLICY: Policy = { superUsers: new Set(['User:admin']), allowEveryoneIfNoAclFound: false };
const ORDERS = { resourceType: 'topic', resourceName: 'orders' } as const;

function explained(sentences: readonly string[], user: string, policy = POLICY): Record<string, string> {
  const rules = sentences.flatMap((sentence) => rulesFrom([sentence]));
  return Object.fromEntries(
    explainRules(rules, policy, ORDERS, { user }).map(({ operation, allowed, because }) => [
      operation,
      `${allowed ? 'yes' : 'no'}: ${because}`,
    ]),
  );
}

test('explains each operation on a topic with the deciding ACL', () => {
  const alice = explained(
    ['alice may read topic ord*', 'everyone may not write topic *', 'alice may delete group orders'],
    'alice',
  );
  assert.equal(alice['read'], 'yes: alice may read topic ord*');
  assert.equal(alice['describe'], 'yes: alice may read topic ord*', 'READ implies DESCRIBE');
  assert.equal(alice['write'], 'no: everyone may not write topic *', 'DENY takes precedence');
  assert.equal(alice['delete'], 'no: no ACL allows it');
});

test('applies host-specific ACLs with --from, and hints at them without it', () => {
  const rules = rulesFrom(['alice may read topic orders from 10.0.0.7']);
  const read = (from: object) => explainRules(rules, POLICY, ORDERS, { user: 'alice', ...from })[0]?.because;
  assert.equal(read({ from: '10.0.0.7' }), 'alice may read topic orders from 10.0.0.7');
  assert.equal(read({ from: '10.0.0.8' }), 'no ACL allows it');
  assert.match(read({}) ?? '', /see --from/);
});

test('explains super users and topics without ACLs', () => {
  assert.equal(explained([], 'admin')['delete'], 'yes: a super user (super.users)');
  assert.match(explained([], 'alice')['read'] ?? '', /^no: no ACL matches the topic/);
  const open = { ...POLICY, allowEveryoneIfNoAclFound: true };
  assert.match(explained([], 'alice', open)['read'] ?? '', /^yes: no ACL matches the topic/);
});

test('without a user, covers super users and principals with an ACL on the resource type', () => {
  const rules = [...rulesFrom(['bob may read topic x']), ...rulesFrom(['carol may read group g'])];
  const users = new Set(explainRules(rules, POLICY, ORDERS, {}).map(({ user }) => user));
  assert.deepEqual([...users], ['admin', 'bob']);
});
