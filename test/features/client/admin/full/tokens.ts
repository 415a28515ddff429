// Tests creating, renewing, using and expiring delegation tokens. It depends on the ACL tests, which allow
// alice to create tokens for bob.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import type { DelegationToken } from '@moldau/client/admin';
import { eventually } from '@moldau/runtime/test-support';
import type { ClusterEndpoints, AdminSuite } from './admin-suite.ts';

export function tokenTests(suite: AdminSuite<ClusterEndpoints>): void {
  void describe('delegation tokens', () => {
    let token: DelegationToken;
    const password = (): string => Buffer.from(token.hmac).toString('base64');

    suite.test('can be created only by an authenticated user', async ({ admin }) => {
      await assert.rejects(admin.tokens.create(), { code: 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED' });
      await suite.asUser('alice', async (alice) => {
        token = await alice.tokens.create({ renewers: ['User:bob'], maxLifetime: 3_600_000 });
        const { owner, requester, renewers, issuedAt, expiresAt, maxAt } = token;
        assert.deepEqual([owner, requester, renewers], ['User:alice', 'User:alice', ['User:bob']]);
        assert.equal(maxAt, issuedAt + 3_600_000);
        assert.ok(expiresAt > issuedAt && expiresAt <= maxAt);
        await assert.rejects(alice.tokens.create({ owner: 'User:carol' }), {
          code: 'DELEGATION_TOKEN_AUTHORIZATION_FAILED',
        });
        const forBob = await alice.tokens.create({ owner: 'User:bob' });
        assert.deepEqual([forBob.owner, forBob.requester], ['User:bob', 'User:alice']);
        const plain = (entry: DelegationToken) => ({ ...entry, hmac: [...entry.hmac] });
        await eventually(async () => {
          const seen = await alice.tokens.list();
          assert.deepEqual(seen.map(({ tokenId }) => tokenId).sort(), [token.tokenId, forBob.tokenId].sort());
          assert.deepEqual(plain(seen.find(({ tokenId }) => tokenId === token.tokenId)!), plain(token));
          const bobTokens = await alice.tokens.list({ owners: ['User:bob'] });
          assert.equal(bobTokens.length, 2, 'bob owns one token and may renew the other');
          assert.deepEqual(await alice.tokens.list({ owners: ['User:carol'] }), []);
        });
      });
    });

    suite.test('authenticate as their owner but cannot create further tokens', async () => {
      for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
        await eventually(() =>
          suite.as(
            { mechanism, username: token.tokenId, password: password(), delegationToken: true },
            async (bearer) => {
              assert.deepEqual((await bearer.cluster.describe()).brokers.length, 3);
              await assert.rejects(bearer.tokens.create(), {
                code: 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED',
              });
            },
          ),
        );
      }
    });

    suite.test('can be renewed only by their renewers', async () => {
      await suite.asUser('bob', async (bob) => {
        const until = await bob.tokens.renew(token.hmac, { for: 600_000 });
        assert.ok(until > Date.now() && until < token.maxAt);
        assert.equal(
          await bob.tokens.renew(token.hmac),
          token.maxAt,
          'renewal is capped at the maximum lifetime',
        );
        await assert.rejects(bob.tokens.renew(token.hmac, { for: -1 }), { code: 'INVALID_ARGUMENT' });
        await assert.rejects(bob.tokens.renew(Buffer.from('nothing')), {
          code: 'DELEGATION_TOKEN_NOT_FOUND',
        });
      });
      await suite.asUser('carol', (carol) =>
        assert.rejects(carol.tokens.renew(token.hmac), { code: 'DELEGATION_TOKEN_OWNER_MISMATCH' }),
      );
    });

    suite.test('can be expired', async () => {
      await suite.asUser('alice', async (alice) => {
        const soon = await alice.tokens.expire(token.hmac, { in: 300_000 });
        assert.ok(soon > Date.now() && soon < token.maxAt);
        const now = await alice.tokens.expire(token.hmac);
        assert.ok(now < soon);
        await eventually(async () =>
          assert.ok((await alice.tokens.list()).every(({ tokenId }) => tokenId !== token.tokenId)),
        );
      });
      const sasl = {
        mechanism: 'SCRAM-SHA-256',
        username: token.tokenId,
        password: password(),
        delegationToken: true,
      } as const;
      await eventually(() =>
        assert.rejects(
          suite.as(sasl, (bearer) => bearer.topics.list()),
          { code: 'SASL_AUTHENTICATION_FAILED' },
        ),
      );
    });
  });
}
