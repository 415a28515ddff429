// Tests that cached metadata is refreshed and evicted on time, regardless of other requests.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import type { MetadataRequest } from '@moldau/protocol/generated/metadata.ts';

import type { ClusterImage } from './cluster.ts';
import { inEachWorld } from '../testing/scripted-broker.ts';
import { METADATA, ScriptedCluster } from '../testing/scripted-cluster.ts';

/** Counts the Metadata requests that included `topic`. */
const askedFor = (cluster: ScriptedCluster, topic: string): number =>
  cluster
    .asked('Metadata')
    .filter(({ message }) => (message as MetadataRequest).topics?.some(({ name }) => name === topic) === true)
    .length;

void describe('metadata', () => {
  void it('is refreshed at metadataMaxAge even while other topics are requested more often', () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      for (let turn = 0; turn < 40; turn++) cluster.topic(`of turn ${turn}`, [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client({ metadataMaxAge: 10_000, metadataIdle: 1_000_000 });
      await client.topics(['a']);
      for (let turn = 0; turn < 40; turn++) {
        await world.sleep(3_000);
        await client.topics([`of turn ${turn}`]);
      }
      const asked = askedFor(cluster, 'a');
      assert.ok(asked >= 11 && asked <= 13, `${asked} times in 120 s`);
      await client.close();
    }));

  void it('of unused topics is evicted even while other topics are refreshed more often', () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      cluster.topic('b', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client({ metadataMaxAge: 10_000, metadataIdle: 10_000 });
      await client.topics(['a', 'b']);
      for (let turn = 0; turn < 10; turn++) {
        await world.sleep(3_000);
        await client.topics(['a']);
        await client.refreshMetadata('a leader moved');
      }
      assert.deepEqual([...client.image.topics.keys()], ['a']);
      await client.close();
    }));

  void it('is still refreshed after an authorization error', () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client({ metadataMaxAge: 10_000 });
      await client.topics(['a']);
      cluster.broker(1).on(METADATA, ({ topics }) => {
        const answer = cluster.metadata(topics?.map(({ name }) => name ?? ''));
        if (askedFor(cluster, 'a') === 2) answer.errorCode = ErrorCode.CLUSTER_AUTHORIZATION_FAILED;
        return answer;
      });
      await world.sleep(55_000);
      assert.equal(askedFor(cluster, 'a'), 6);
      await client.close();
    }));
});

void describe('topics with auto-creation', () => {
  void it('are not starved by repeated requests for missing topics', () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world);
      cluster.topic('made', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      const over = new AbortController();
      const asksOnAndOn = async (): Promise<void> => {
        while (!over.signal.aborted) await client.topics(['missing'], { allowMissing: true });
      };
      const asking = [asksOnAndOn(), asksOnAndOn()];
      const found = await client.topics(['made'], { autoCreate: true, timeout: 5_000 });
      over.abort();
      await Promise.all(asking);
      assert.deepEqual([...found.keys()], ['made']);
      await client.close();
    }));
});

void describe('leaders', () => {
  void it('from hundreds of hints apply immediately and notify listeners once', () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world);
      const count = 300;
      cluster.topic(
        't',
        Array.from({ length: count }, () => ({ leader: 1, epoch: 3 })),
      );
      await cluster.listen();
      const client = cluster.client();
      await client.topics(['t']);
      const before = client.image;
      const leaders = (image: ClusterImage): Set<number> =>
        new Set(image.topics.get('t')!.partitions.map(({ leader }) => leader));
      const told: Set<number>[] = [];
      client.onImage((image) => told.push(leaders(image)));
      const endpoint = { id: 2, host: 'b2', port: 9092, rack: null };
      for (let partition = 0; partition < count; partition++) {
        client.leaderMoved('t', partition, 2, 4, endpoint);
        assert.equal(client.image.topics.get('t')!.partitions[partition]!.leader, 2);
      }
      assert.deepEqual(leaders(before), new Set([1]), 'a published image is immutable');
      await world.sleep(1);
      assert.deepEqual(told, [new Set([2])]);
      client.leaderMoved('t', 0, 1, 5);
      client.leaderMoved('t', 0, 1, 5);
      await world.sleep(1);
      assert.deepEqual(told, [new Set([2]), new Set([1, 2])]);
      await client.close();
    }));
});

void describe('topics', () => {
  void it('requested with an aborted signal cause no unhandled rejection', () =>
    inEachWorld(async (world) => {
      const client = new ScriptedCluster(world).client();
      const asked = client.topics(['t'], { signal: AbortSignal.abort() });
      await assert.rejects(asked, { code: 'ABORTED' });
      await client.close();
      // The test runner fails the test on an unhandled rejection.
      await world.sleep(1);
    }));
});
