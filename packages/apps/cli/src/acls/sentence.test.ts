import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type Acl, ACL_OPERATIONS } from '@moldau/client/admin';
import { formatAclSentence, parseAclSentence } from './sentence.ts';

const ACL: Required<Acl> = {
  resourceType: 'topic',
  resourceName: 'orders',
  pattern: 'literal',
  principal: 'User:alice',
  host: '*',
  operation: 'read',
  permission: 'allow',
};

test('parses a sentence given as one argument or several', () => {
  assert.deepEqual(parseAclSentence(['alice may read topic orders']), [ACL]);
  assert.deepEqual(parseAclSentence('alice may read from the topic orders'.replace('from ', '').split(' ')), [
    ACL,
  ]);
  assert.deepEqual(parseAclSentence(['alice', 'may', 'read,write', 'topics', 'orders-*']), [
    { ...ACL, resourceName: 'orders-', pattern: 'prefixed' },
    { ...ACL, resourceName: 'orders-', pattern: 'prefixed', operation: 'write' },
  ]);
  assert.deepEqual(parseAclSentence(['everyone may not do anything with group g from 10.0.0.7']), [
    {
      ...ACL,
      principal: 'User:*',
      resourceType: 'group',
      resourceName: 'g',
      operation: 'all',
      permission: 'deny',
      host: '10.0.0.7',
    },
  ]);
  assert.deepEqual(parseAclSentence(['carol may alter cluster']), [
    {
      ...ACL,
      principal: 'User:carol',
      resourceType: 'cluster',
      resourceName: 'kafka-cluster',
      operation: 'alter',
    },
  ]);
});

test('rejects an invalid sentence and names the missing part', () => {
  for (const [sentence, expected] of [
    ['alice reads topic orders', /is not a valid ACL/],
    ['alice may read orders', /no resource type/],
    ['alice may topic orders', /has no operation/],
    ['alice may fly topic orders', /no operation fly/],
    ['alice may read topic', /Expected one topic name/],
    ['alice may read topic a b', /Expected one topic name/],
    ['alice may read topic a from', /one address/],
    ['alice may alter cluster x', /takes no name/],
  ] as const)
    assert.throws(() => parseAclSentence([sentence]), expected, sentence);
});

test('a formatted ACL parses back to the same ACL', () => {
  const name = fc.stringMatching(/^[a-z0-9._-]{1,8}$/).filter((text) => text !== 'everyone');
  const anyAcl = fc.record<Required<Acl>>(
    {
      resourceType: fc.constantFrom('topic', 'group', 'transactional-id', 'user', 'delegation-token'),
      resourceName: name,
      pattern: fc.constantFrom('literal', 'prefixed'),
      principal: fc.oneof(
        fc.constant('User:*'),
        name.map((user) => `User:${user}`),
      ),
      host: fc.constantFrom('*', '10.0.0.7'),
      operation: fc.constantFrom(...ACL_OPERATIONS),
      permission: fc.constantFrom('allow', 'deny'),
    },
    { noNullPrototype: true },
  );
  fc.assert(
    fc.property(anyAcl, (acl) => assert.deepEqual(parseAclSentence([formatAclSentence(acl)]), [acl])),
  );
});
