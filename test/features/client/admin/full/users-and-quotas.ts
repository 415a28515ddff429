// Tests SCRAM users and quotas for every entity type.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import type { AdminSuite } from './admin-suite.ts';

export function userTests(suite: AdminSuite): void {
  void describe('users', () => {
    const password = 'Pässwört, = 1';
    suite.test('can be created, authenticate, change their password and be deleted', async ({ admin }) => {
      const authenticate = (mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512', secret = password) =>
        suite.as({ mechanism, username: 'dave', password: secret }, (dave) => dave.topics.list());
      await admin.users.set({ user: 'dave', password, mechanism: 'SCRAM-SHA-256', iterations: 8_192 });
      await admin.users.set([
        { user: 'dave', password },
        { user: 'erin', password: 'x' },
      ]);
      const credentials = [
        { mechanism: 'SCRAM-SHA-256', iterations: 8_192 },
        { mechanism: 'SCRAM-SHA-512', iterations: 4_096 },
      ] as const;
      await eventually(async () => {
        assert.deepEqual(await admin.users.describe('dave'), { user: 'dave', credentials });
        assert.deepEqual((await admin.users.list()).map(({ user }) => user).sort(), ['dave', 'erin']);
        assert.deepEqual(await authenticate('SCRAM-SHA-256'), []);
        assert.deepEqual(await authenticate('SCRAM-SHA-512'), []);
      });
      await admin.users.set({ user: 'dave', password: 'another' });
      await eventually(() =>
        assert.rejects(authenticate('SCRAM-SHA-512'), {
          code: 'SASL_AUTHENTICATION_FAILED',
          message: /user dave \(SCRAM-SHA-512\)/,
        }),
      );
      await eventually(async () => {
        await assert.rejects(authenticate('SCRAM-SHA-256'), { code: 'SASL_AUTHENTICATION_FAILED' });
        assert.deepEqual(await authenticate('SCRAM-SHA-256', 'another'), []);
        assert.deepEqual(await authenticate('SCRAM-SHA-512', 'another'), []);
      });
      const removed = await admin.users.delete([
        { user: 'dave', mechanism: 'SCRAM-SHA-256' },
        { user: 'nobody', mechanism: 'SCRAM-SHA-256' },
      ]);
      assert.deepEqual(
        [...removed].map(({ error }) => error?.code),
        [undefined, 'RESOURCE_NOT_FOUND'],
      );
      await eventually(async () => {
        await assert.rejects(authenticate('SCRAM-SHA-256', 'another'), {
          code: 'SASL_AUTHENTICATION_FAILED',
        });
        assert.deepEqual((await admin.users.describe('dave')).credentials, [credentials[1]]);
      });
    });

    suite.test('quotas can be filtered by every entity type', async ({ admin }) => {
      const all = [
        { entity: { user: 'u' }, values: { producer_byte_rate: 1_000 } },
        { entity: { user: null }, values: { producer_byte_rate: 2_000 } },
        { entity: { user: 'u', 'client-id': 'c' }, values: { consumer_byte_rate: 3 } },
        { entity: { user: null, 'client-id': null }, values: { request_percentage: 4.5 } },
        { entity: { 'client-id': 'c' }, values: { controller_mutation_rate: 5 } },
        { entity: { 'client-id': null }, values: { controller_mutation_rate: 6 } },
        { entity: { ip: '10.0.0.1' }, values: { connection_creation_rate: 7 } },
        { entity: { ip: null }, values: { connection_creation_rate: 8 } },
      ] as const;
      (await admin.quotas.alter(all.map(({ entity, values }) => ({ entity, set: values })))).orThrow();
      const sorted = (quotas: readonly object[]): string[] =>
        quotas
          .map((quota) => {
            const { entity, values } = quota as { entity: object; values: object };
            const parts = Object.entries(entity).map(([kind, name]) => `${kind} ${name}`);
            return `${parts.sort().join()}: ${JSON.stringify(values)}`;
          })
          .sort();
      const assertDescribed = async (
        filter: Parameters<typeof admin.quotas.describe>[0],
        expected: readonly number[],
      ): Promise<void> =>
        assert.deepEqual(
          sorted(await admin.quotas.describe(filter)),
          sorted(expected.map((index) => all[index]!)),
          JSON.stringify(filter),
        );
      await eventually(async () => {
        await assertDescribed({}, [0, 1, 2, 3, 4, 5, 6, 7]);
        await assertDescribed({ user: 'u' }, [0, 2]);
        await assertDescribed({ user: 'u', strict: true }, [0]);
        await assertDescribed({ user: null }, [1, 3]);
        await assertDescribed({ user: { any: true }, 'client-id': { any: true } }, [2, 3]);
        await assertDescribed({ 'client-id': { any: true }, strict: true }, [4, 5]);
        await assertDescribed({ ip: { any: true } }, [6, 7]);
        await assertDescribed({ ip: null }, [7]);
      });
      const rejected = await admin.quotas.alter([
        { entity: { ip: '10.0.0.2' }, set: { producer_byte_rate: 1 } },
        { entity: { user: 'v' }, set: { producer_byte_rate: -1 } },
        { entity: { user: 'u', ip: '10.0.0.1' }, set: { producer_byte_rate: 1 } },
      ]);
      assert.deepEqual(
        rejected.errors.map(({ code }) => code),
        ['INVALID_REQUEST', 'INVALID_REQUEST', 'INVALID_REQUEST'],
      );
      assert.match(
        rejected.errors[0]!.message,
        /producer_byte_rate\. The only quota for an IP address is connection_creation_rate/,
      );
      await admin.quotas.alter(
        { entity: { user: 'v' }, set: { producer_byte_rate: 1 } },
        { validateOnly: true },
      );
      const removals = all.map(({ entity, values }) => ({ entity, remove: Object.keys(values) }));
      (await admin.quotas.alter(removals)).orThrow();
      await eventually(() => assertDescribed({}, []));
    });
  });
}
