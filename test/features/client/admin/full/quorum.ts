// Tests the cluster description, quorum membership and feature levels.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import type { AdminSuite } from './admin-suite.ts';

export function quorumTests(suite: AdminSuite): void {
  void describe('the quorum', () => {
    suite.test(
      'promotes an observer controller to a voter and removes it again',
      async ({ kafka, admin }) => {
        let directoryId = '';
        await eventually(async () => {
          const { leader, voters, observers, nodes } = await admin.quorum.describe();
          assert.equal(leader, 0);
          assert.deepEqual(
            voters.map(({ id }) => id),
            [0],
          );
          assert.deepEqual(
            observers.map(({ id }) => id).sort((a, b) => a - b),
            [1, 2],
          );
          const listeners = [{ name: 'CONTROLLER', host: '127.0.0.1', port: kafka.controllerPort(0) }];
          assert.deepEqual(nodes, [{ id: 0, listeners }]);
          directoryId = observers.find(({ id }) => id === 2)!.directoryId!;
        });
        const voter = { id: 2, directoryId };
        const listeners = [{ name: 'CONTROLLER', host: '127.0.0.1', port: kafka.controllerPort(2) }];
        const { clusterId } = await admin.cluster.describe();
        await assert.rejects(admin.quorum.addVoter({ ...voter, listeners }, { clusterId: 'another' }), {
          code: 'INCONSISTENT_CLUSTER_ID',
        });
        await assert.rejects(
          admin.quorum.addVoter({ ...voter, listeners: [{ name: 'NO', host: 'x', port: 1 }] }),
          { code: 'INVALID_REQUEST', message: /default listener/ },
        );
        await admin.quorum.addVoter({ ...voter, listeners }, { clusterId: clusterId! });
        await eventually(async () => {
          const { voters, nodes } = await admin.quorum.describe();
          assert.deepEqual(
            voters.map(({ id }) => id).sort((a, b) => a - b),
            [0, 2],
          );
          assert.deepEqual(nodes.find(({ id }) => id === 2)?.listeners, listeners);
        });
        await assert.rejects(admin.quorum.addVoter({ ...voter, listeners }), { code: 'DUPLICATE_VOTER' });
        await admin.quorum.removeVoter(voter);
        await eventually(async () => {
          const { voters, observers } = await admin.quorum.describe();
          assert.deepEqual(
            voters.map(({ id }) => id),
            [0],
          );
          assert.ok(observers.some(({ id }) => id === 2));
        });
        await assert.rejects(admin.quorum.removeVoter(voter), { code: 'VOTER_NOT_FOUND' });
        await assert.rejects(admin.quorum.removeVoter({ id: 2, directoryId: 'short' }), {
          code: 'INVALID_ARGUMENT',
          message: /`directoryId` must be a UUID of 22 characters/,
        });
      },
    );

    suite.test('describes the brokers and the authorized operations', async ({ admin }) => {
      await eventually(async () => {
        const { brokers, authorizedOperations } = await admin.cluster.describe({
          fenced: true,
          authorizedOperations: true,
        });
        assert.deepEqual(
          brokers.map(({ id, fenced }) => [id, fenced]),
          [
            [0, false],
            [1, false],
            [2, false],
          ],
        );
        assert.deepEqual(authorizedOperations, [
          'create',
          'alter',
          'describe',
          'cluster-action',
          'describe-configs',
          'alter-configs',
          'idempotent-write',
        ]);
      });
      await suite.asUser('carol', async (carol) => {
        const seen = await carol.cluster.describe({ authorizedOperations: true });
        assert.deepEqual(seen.authorizedOperations, []);
        await assert.rejects(carol.quorum.describe(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
      });
    });

    suite.test('disables and enables a feature and rejects invalid updates', async ({ admin }) => {
      const level = async (): Promise<number | undefined> =>
        (await admin.cluster.features({ broker: 1 })).find(({ name }) => name === 'streams.version')?.level;
      assert.equal(await level(), 1);
      const off = [{ name: 'streams.version', level: 0, as: 'unsafe-downgrade' as const }];
      await admin.cluster.updateFeatures(off, { validateOnly: true });
      await assert.rejects(admin.cluster.updateFeatures([{ name: 'streams.version', level: 0 }]), {
        code: 'INVALID_UPDATE_VERSION',
        message: /streams.version/,
      });
      await admin.cluster.updateFeatures(off);
      await eventually(async () => assert.equal(await level(), 0));
      await admin.cluster.updateFeatures([{ name: 'streams.version', level: 1 }]);
      await eventually(async () => assert.equal(await level(), 1));
      const unknown = [
        { name: 'share.version', level: 1 },
        { name: 'no.such', level: 1 },
      ];
      await assert.rejects(admin.cluster.updateFeatures(unknown), { code: 'INVALID_UPDATE_VERSION' });
    });
  });
}
