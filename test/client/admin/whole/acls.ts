// Tests ACLs for every resource type, and that the broker enforces them.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import type { Acl } from '@moldau/client/admin/security/acls.ts';
import { eventually } from '../eventually.ts';
import type { Doors, Scene } from './scene.ts';

const ALICE = { principal: 'User:alice', permission: 'allow', host: '*', pattern: 'literal' } as const;
const RULES: readonly Required<Acl>[] = [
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

const asTexts = (rules: readonly Acl[]): string[] =>
  rules
    .map((rule) =>
      Object.entries(rule)
        .map(([name, value]) => `${name} ${value}`)
        .sort()
        .join(),
    )
    .sort();

export function aclTests(scene: Scene<Doors>): void {
  void describe('ACLs', () => {
    scene.test('deny everything by default', async () => {
      await scene.asUser('alice', async (alice) => {
        await assert.rejects(alice.topics.create('a-1'), {
          code: 'TOPIC_AUTHORIZATION_FAILED',
          topic: 'a-1',
        });
        await assert.rejects(alice.acls.list(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
        await assert.rejects(alice.users.list(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
      });
    });

    scene.test('can be created and listed for every resource type', async ({ admin }) => {
      const wrong: readonly Acl[] = [
        { ...ALICE, resourceType: 'cluster', resourceName: 'another', operation: 'describe' },
        { ...ALICE, resourceType: 'topic', resourceName: 'a', principal: 'alice', operation: 'read' },
      ];
      const made = await admin.acls.create([...RULES, ...wrong]);
      assert.deepEqual(
        made.errors.map(({ code }) => code),
        ['INVALID_REQUEST', 'INVALID_REQUEST'],
      );
      assert.equal(made.values.length, RULES.length);
      const found = async (filter: Parameters<typeof admin.acls.list>[0], expected: readonly number[]) =>
        assert.deepEqual(
          asTexts(await admin.acls.list(filter)),
          asTexts(expected.map((index) => RULES[index]!)),
          JSON.stringify(filter),
        );
      await eventually(async () => {
        await found({}, [...RULES.keys()]);
        await found({ resourceType: 'topic', resourceName: 'a-no' }, [1]);
        await found({ resourceType: 'topic', resourceName: 'a-no', pattern: 'match' }, [0, 1, 2]);
        await found({ pattern: 'prefixed' }, [0]);
        await found({ operation: 'create-tokens' }, [8]);
        await found({ permission: 'deny', host: '127.0.0.1' }, [1]);
        await found({ principal: 'User:nobody' }, []);
      });
    });

    scene.test('are enforced', async () => {
      await scene.asUser('alice', async (alice) => {
        await eventually(async () => {
          const made = await alice.topics.create(['a-1', 'a-no', 'b-1']);
          const codes = [...made].map(({ error }) => error?.code);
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
          const [may, mayNotRead, mayNot] = [...described];
          assert.ok(may?.value?.authorizedOperations?.includes('read'));
          assert.ok(!mayNotRead?.value?.authorizedOperations?.includes('read'));
          assert.ok(mayNotRead?.value?.authorizedOperations?.includes('write'));
          assert.equal(mayNot?.error?.code, 'TOPIC_AUTHORIZATION_FAILED');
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

    scene.test('are deleted by filter, and the deleted ACLs are returned', async ({ admin }) => {
      const removed = await admin.acls.delete([
        { resourceType: 'transactional-id' },
        { principal: 'User:alice', resourceType: 'topic' },
        { principal: 'User:nobody' },
      ]);
      assert.deepEqual(
        removed.orThrow().map((rules) => asTexts(rules)),
        [asTexts([RULES[5]!, RULES[6]!]), asTexts(RULES.slice(0, 3)), []],
      );
      await scene.asUser('alice', (alice) =>
        eventually(() =>
          assert.rejects(alice.topics.describe('a-1'), { code: 'TOPIC_AUTHORIZATION_FAILED' }),
        ),
      );
    });
  });
}
