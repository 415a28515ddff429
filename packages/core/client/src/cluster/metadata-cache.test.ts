// Tests that cached metadata is refreshed and evicted on time, regardless of other requests.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import type { MetadataRequest } from '@moldau/protocol/messages/metadata';

import type { ClusterImage } from './cluster.ts';
import { scenario } from '../../test-support/scripted/cluster-fixture.ts';
import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { METADATA, ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';

/** Counts the Metadata requests that included `topic`. */
const countRequests = (cluster: ScriptedCluster, topic: string): number =>
  cluster
    .requests('Metadata')
    .filter(({ message }) => (message as MetadataRequest).topics?.some(({ name }) => name === topic) === true)
    .length;

void describe('metadata', () => {
  void it('is refreshed at metadataMaxAge even while other topics are requested more often', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      for (let round = 0; round < 40; round++) cluster.topic(`of turn ${round}`, [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client({ metadataMaxAge: 10_000, metadataIdle: 1_000_000 });
      await client.topics(['a']);
      for (let round = 0; round < 40; round++) {
        await simulation.sleep(3_000);
        await client.topics([`of turn ${round}`]);
      }
      const requested = countRequests(cluster, 'a');
      assert.ok(requested >= 11 && requested <= 13, `${requested} times in 120 s`);
      await client.close();
    }));

  void it('is refreshed without a backoff after many lookups of topics', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      await client.topics(['a']);
      for (let round = 0; round < 10; round++) await client.topics(['missing'], { allowMissing: true });
      const refreshed = client.refreshMetadata();
      await simulation.sleep(200);
      assert.equal(countRequests(cluster, 'a'), 2);
      await refreshed;
      await client.close();
    }));

  void it('of unused topics is evicted even while other topics are refreshed more often', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      cluster.topic('b', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client({ metadataMaxAge: 10_000, metadataIdle: 10_000 });
      await client.topics(['a', 'b']);
      for (let round = 0; round < 10; round++) {
        await simulation.sleep(3_000);
        await client.topics(['a']);
        await client.refreshMetadata();
      }
      assert.deepEqual([...client.image.topics.keys()], ['a']);
      await client.close();
    }));

  void it('is still refreshed after an authorization error', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('a', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client({ metadataMaxAge: 10_000 });
      await client.topics(['a']);
      cluster.broker(1).on(METADATA, ({ topics }) => {
        const response = cluster.metadata(topics?.map(({ name }) => name ?? ''));
        if (countRequests(cluster, 'a') === 2) response.errorCode = ErrorCode.CLUSTER_AUTHORIZATION_FAILED;
        return response;
      });
      await simulation.sleep(55_000);
      assert.equal(countRequests(cluster, 'a'), 6);
      await client.close();
    }));
});

void describe('topics with auto-creation', () => {
  void it('are not starved by repeated requests for missing topics', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('made', [{ leader: 1, epoch: 3 }]);
      await cluster.listen();
      const client = cluster.client();
      const stop = new AbortController();
      const requestForever = async (): Promise<void> => {
        while (!stop.signal.aborted) await client.topics(['missing'], { allowMissing: true });
      };
      const loops = [requestForever(), requestForever()];
      const found = await client.topics(['made'], { autoCreate: true, timeout: 5_000 });
      stop.abort();
      await Promise.all(loops);
      assert.deepEqual([...found.keys()], ['made']);
      await client.close();
    }));
});

void describe('leaders', () => {
  void it('from hundreds of hints apply immediately and notify listeners once', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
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
      const reported: Set<number>[] = [];
      client.onImage((image) => reported.push(leaders(image)));
      const endpoint = { id: 2, host: 'b2', port: 9092, rack: null };
      for (let partition = 0; partition < count; partition++) {
        client.updateLeader('t', partition, 2, 4, endpoint);
        assert.equal(client.image.topics.get('t')!.partitions[partition]!.leader, 2);
      }
      assert.deepEqual(leaders(before), new Set([1]), 'a published image is immutable');
      await simulation.sleep(1);
      assert.deepEqual(reported, [new Set([2])]);
      client.updateLeader('t', 0, 1, 5);
      client.updateLeader('t', 0, 1, 5);
      await simulation.sleep(1);
      assert.deepEqual(reported, [new Set([2]), new Set([1, 2])]);
      await client.close();
    }));
});

void describe('topics', () => {
  void it('requested with an aborted signal cause no unhandled rejection', () =>
    forEachSeed(async (simulation) => {
      const client = new ScriptedCluster(simulation).client();
      const requested = client.topics(['t'], { signal: AbortSignal.abort() });
      await assert.rejects(requested, { code: 'ABORTED' });
      await client.close();
      // The test runner fails the test on an unhandled rejection.
      await simulation.sleep(1);
    }));
});

void describe('a refresh', () => {
  scenario('does not use a request that was already in flight', async (fixture) => {
    const cluster = fixture.open();
    fixture.topic('t', [[1, 1]]);
    await cluster.topics(['t']);
    const before = fixture.requestCount('Metadata');
    const first = cluster.refreshMetadata();
    // Yield until the first request has been written.
    for (let turn = 0; turn < 10; turn++) await Promise.resolve();
    await Promise.all([first, cluster.refreshMetadata()]);
    assert.equal(fixture.requestCount('Metadata') - before, 2);
    await cluster.close();
  });

  scenario('is retried while the response lists no brokers', async (fixture) => {
    const { advertised } = fixture;
    fixture.advertised = [];
    const cluster = fixture.open();
    const refreshed = cluster.refreshMetadata();
    await fixture.simulation.sleep(500);
    fixture.advertised = advertised;
    assert.equal((await refreshed).brokers.size, 3);
    await cluster.close();
  });

  scenario('allows auto-creation only for the topics that were requested with it', async (fixture) => {
    const cluster = fixture.open();
    await Promise.all([
      cluster.topics(['written'], { allowMissing: true, autoCreate: true }),
      cluster.topics(['read'], { allowMissing: true }),
    ]);
    const created = fixture.brokers
      .flatMap(({ received }) => received.filter(({ api }) => api === 'Metadata'))
      .map(({ message }) => message as MetadataRequest)
      .flatMap(({ topics, allowAutoTopicCreation }) => (allowAutoTopicCreation ? topics! : []));
    assert.deepEqual(
      created.map(({ name }) => name),
      ['written'],
    );
    await cluster.close();
  });

  scenario('backs off while a caller repeats it', async (fixture) => {
    const cluster = fixture.open();
    const { clock } = fixture.simulation.scheduler;
    const startedAt = clock.monotonic();
    for (let round = 0; round < 8; round++) await cluster.refreshMetadata();
    assert.ok(clock.monotonic() - startedAt > 2_000);
    await cluster.close();
  });
});
