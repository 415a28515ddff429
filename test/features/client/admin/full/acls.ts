// Tests ACLs for every resource type, and that the broker enforces them.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import type { Acl } from '@moldau/client/admin';
import { eventually } from '@moldau/runtime/test-support';
import type { ClusterEndpoints, AdminSuite } from './admin-suite.ts';

const ALICE = { principal: 'User:alice', permission: 'allow', host: '*', pattern: 'literal' } as const;
const ACLS: readonly Required<Acl>[] = [
  { ...ALICE, resourceType: 'topic', resourceName: 'a-', pattern: 'prefixed', operation: 'all' },
  {
    ...ALICE,
    resourceType: 'topic',
    resourceName: 'a-no',
    operation: 'read',
    permission: 'deny',
    host: '127.0.0.1',
  },
  { ...ALICE, resourceType: 'topic', resourceName: '*', operation: 'describe-configs' },
  { ...ALICE, resourceType: 'group', resourceName: '*', operation: 'read' },
  { ...ALICE, resourceType: 'cluster', resourceName: 'kafka-cluster', operation: 'describe' },
  { ...ALICE, resourceType: 'transactional-id', resourceName: 'tx', operation: 'write' },
  { ...ALICE, resourceType: 'transactional-id', resourceName: 'tx', operation: 'two-phase-commit' },
  { ...ALICE, resourceType: 'delegation-token', resourceName: 'x', operation: 'describe' },
  { ...ALICE, resourceType: 'user', resourceName: 'User:bob', operation: 'create-tokens' },
  { ...ALICE, resourceType: 'user', resourceName: 'User:bob', operation: 'describe-tokens' },
];

const normalize = (acls: readonly Acl[]): string[] =>
  acls
    .map((acl) =>
      Object.entries(acl)
        .map(([name, value]) => `${name} ${value}`)
        .sort()
        .join(),
    )
    .sort();

export function aclTests(suite: AdminSuite<ClusterEndpoints>): void {
  void describe('ACLs', () => {
    suite.test('deny everything by default', async () => {
      await suite.asUser('alice', async (alice) => {
        await assert.rejects(alice.topics.create('a-1'), {
          code: 'TOPIC_AUTHORIZATION_FAILED',
          topic: 'a-1',
        });
        await assert.rejects(alice.acls.list(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
        await assert.rejects(alice.users.list(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
      });
    });

    suite.test('can be created and listed for every resource type', async ({ admin }) => {
      const invalid: readonly Acl[] = [
        { ...ALICE, resourceType: 'cluster', resourceName: 'another', operation: 'describe' },
        { ...ALICE, resourceType: 'topic', resourceName: 'a', principal: 'alice', operation: 'read' },
      ];
      const created = await admin.acls.create([...ACLS, ...invalid]);
      assert.deepEqual(
        created.errors.map(({ code }) => code),
        ['INVALID_REQUEST', 'INVALID_REQUEST'],
      );
      assert.equal(created.values.length, ACLS.length);
      const assertListed = async (
        filter: Parameters<typeof admin.acls.list>[0],
        expected: readonly number[],
      ) =>
        assert.deepEqual(
          normalize(await admin.acls.list(filter)),
          normalize(expected.map((index) => ACLS[index]!)),
          JSON.stringify(filter),
        );
      await eventually(async () => {
        await assertListed({}, [...ACLS.keys()]);
        await assertListed({ resourceType: 'topic', resourceName: 'a-no' }, [1]);
        await assertListed({ resourceType: 'topic', resourceName: 'a-no', pattern: 'match' }, [0, 1, 2]);
        await assertListed({ pattern: 'prefixed' }, [0]);
        await assertListed({ operation: 'create-tokens' }, [8]);
        await assertListed({ permission: 'deny', host: '127.0.0.1' }, [1]);
        await assertListed({ principal: 'User:nobody' }, []);
      });
    });

    suite.test('are enforced', async () => {
      await suite.asUser('alice', async (alice) => {
        await eventually(async () => {
          const created = await alice.topics.create(['a-1', 'a-no', 'b-1']);
          const codes = [...created].map(({ error }) => error?.code);
          assert.deepEqual(
            codes.map((code) => code === undefined || code === 'TOPIC_ALREADY_EXISTS'),
            [true, true, false],
          );
          assert.equal(codes[2], 'TOPIC_AUTHORIZATION_FAILED');
        });
        await eventually(async () => {
          const described = await alice.topics.describe(['a-1', 'a-no', 'moved'], {
            authorizedOperations: true,
          });
          const [readable, writeOnly, denied] = [...described];
          assert.ok(readable?.value?.authorizedOperations?.includes('read'));
          assert.ok(!writeOnly?.value?.authorizedOperations?.includes('read'));
          assert.ok(writeOnly?.value?.authorizedOperations?.includes('write'));
          assert.equal(denied?.error?.code, 'TOPIC_AUTHORIZATION_FAILED');
          const { authorizedOperations } = await alice.cluster.describe({ authorizedOperations: true });
          assert.deepEqual(authorizedOperations, ['describe']);
        });
        const fenced = await alice.transactions.fence(['tx', 'not-hers']);
        assert.deepEqual(
          [...fenced].map(({ error }) => error?.code),
          [undefined, 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'],
        );
      });
    });

    suite.test('are deleted by filter, and the deleted ACLs are returned', async ({ admin }) => {
      const removed = await admin.acls.delete([
        { resourceType: 'transactional-id' },
        { principal: 'User:alice', resourceType: 'topic' },
        { principal: 'User:nobody' },
      ]);
      assert.deepEqual(
        removed.orThrow().map((acls) => normalize(acls)),
        [normalize([ACLS[5]!, ACLS[6]!]), normalize(ACLS.slice(0, 3)), []],
      );
      await suite.asUser('alice', (alice) =>
        eventually(() =>
          assert.rejects(alice.topics.describe('a-1'), { code: 'TOPIC_AUTHORIZATION_FAILED' }),
        ),
      );
    });
  });
}
