// Tests how a cluster looks up and caches coordinators and topics.

import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { newCoordinator, newFindCoordinatorResponse } from '@moldau/protocol/messages/find-coordinator';
import { newMetadataResponseTopic } from '@moldau/protocol/messages/metadata';
import {
  FIND,
  VERSIONS,
  scenario,
  sendHeartbeat,
  group,
} from '../../test-support/scripted/cluster-fixture.ts';

describe('coordinators', () => {
  scenario('are looked up in one batch per tick, and again after invalidation', async (context) => {
    const cluster = context.open();
    await cluster.refreshMetadata();
    assert.deepEqual(
      await Promise.all(['a', 'b', 'a'].map((key) => sendHeartbeat(cluster, group(key)))),
      [2, 2, 2],
    );
    assert.equal(context.requestCount('FindCoordinator'), 1);
    context.coordinator = 3;
    assert.equal(await sendHeartbeat(cluster, group('a')), 2);
    cluster.invalidateCoordinator('group', 'a');
    assert.equal(await sendHeartbeat(cluster, group('a')), 3);
    assert.equal(await sendHeartbeat(cluster, group('b')), 2);
    await cluster.close();
  });

  scenario('are looked up again for the same request when their broker stops', async (context) => {
    const cluster = context.open();
    assert.equal(await sendHeartbeat(cluster, group('a')), 2);
    await context.broker(2).stop();
    await context.simulation.sleep(50);
    context.coordinator = 3;
    assert.equal(await sendHeartbeat(cluster, group('a')), 3);
    await cluster.close();
  });

  scenario('are looked up once if the metadata lists none of their brokers yet', async (context) => {
    context.broker(1).on(FIND, ({ coordinatorKeys }) =>
      newFindCoordinatorResponse({
        coordinators: coordinatorKeys.map((key) =>
          newCoordinator({ key, nodeId: Number(key), host: `b${key}`, port: 9092 }),
        ),
      }),
    );
    const cluster = context.open();
    assert.deepEqual(await Promise.all(['2', '3'].map((key) => sendHeartbeat(cluster, group(key)))), [2, 3]);
    assert.equal(context.requestCount('FindCoordinator'), 1);
    await cluster.close();
  });

  scenario('are looked up one request per key on an old broker', async (context) => {
    for (const broker of context.brokers) broker.on(VERSIONS, () => broker.apiVersions({ 10: 2 }));
    const cluster = context.open();
    assert.deepEqual(await Promise.all(['a', 'b'].map((key) => sendHeartbeat(cluster, group(key)))), [2, 2]);
    assert.equal(context.requestCount('FindCoordinator'), 2);
    await cluster.close();
  });

  scenario('are retried while unavailable, but not after an authorization error', async (context) => {
    const responses = [
      ErrorCode.COORDINATOR_NOT_AVAILABLE,
      ErrorCode.COORDINATOR_NOT_AVAILABLE,
      ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ];
    for (const broker of context.brokers) {
      broker.on(FIND, ({ coordinatorKeys }) =>
        newFindCoordinatorResponse({
          coordinators: coordinatorKeys.map((key) =>
            newCoordinator({ key, errorCode: responses.shift() ?? 0 }),
          ),
        }),
      );
    }
    const cluster = context.open();
    assert.equal(await sendHeartbeat(cluster, group('a')), 'GROUP_AUTHORIZATION_FAILED');
    assert.equal(context.requestCount('FindCoordinator'), 3);
    await cluster.close();
  });

  for (const target of [group('a'), 'controller'] as const) {
    scenario(
      `leave no timer if the client closes before it retries for ${JSON.stringify(target)}`,
      async (context) => {
        context.controller = -1;
        const coordinators = [newCoordinator({ key: 'a', errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE })];
        for (const broker of context.brokers)
          broker.on(FIND, () => newFindCoordinatorResponse({ coordinators }));
        const cluster = context.open({ retryBackoff: { initial: 5000, max: 5000 } });
        const response = sendHeartbeat(cluster, target, 60_000);
        await context.simulation.sleep(target === 'controller' ? 8000 : 1000);
        await cluster.close();
        assert.equal(await response, 'CLOSED');
        await context.simulation.sleep(100);
        assert.equal(context.simulation.scheduler.clock.pending, 0);
      },
    );
  }
});

describe('topics', () => {
  scenario('are fetched once and cached', async (context) => {
    context.topic('t', [
      [1, 0],
      [2, 0],
    ]);
    context.topic('u', [[3, 0]]);
    const cluster = context.open();
    await Promise.all([cluster.topics(['t']), cluster.topics(['t', 'u'])]);
    assert.equal(context.requestCount('Metadata'), 1);
    assert.deepEqual([...(await cluster.topics(['u', 't'])).keys()], ['u', 't']);
    assert.equal(context.requestCount('Metadata'), 1);
    assert.equal(cluster.topicName(new Uint8Array(16).fill(1)), 'u');
    await cluster.close();
  });

  scenario(
    'that are missing are omitted with allowMissing, and otherwise retried until the timeout',
    async (context) => {
      const cluster = context.open();
      assert.equal((await cluster.topics(['t'], { allowMissing: true })).size, 0);
      const waiting = cluster.topics(['t']);
      await context.simulation.sleep(1_000);
      context.topic('t', [[1, 0]]);
      assert.equal((await waiting).size, 1);
      await assert.rejects(cluster.topics(['v'], { timeout: 700 }), {
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
        topic: 'v',
      });
      context.topics.push(
        newMetadataResponseTopic({ name: 'secret', errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
      );
      await assert.rejects(cluster.topics(['secret']), {
        code: 'TOPIC_AUTHORIZATION_FAILED',
        topic: 'secret',
      });
      await cluster.close();
    },
  );

  scenario('are refreshed after metadataMaxAge and evicted after metadataIdle', async (context) => {
    context.topic('t', [[1, 0]]);
    const cluster = context.open({ metadataMaxAge: 1_000, metadataIdle: 2_500 });
    await cluster.topics(['t']);
    context.topic('t', [[2, 1]]);
    await context.simulation.sleep(1_100);
    assert.equal(cluster.image.topics.get('t')?.partitions[0]?.leader, 2);
    await context.simulation.sleep(3_000);
    assert.equal(cluster.image.topics.size, 0);
    await cluster.close();
  });

  scenario('accept leader hints from Produce and Fetch responses (KIP-951)', async (context) => {
    context.topic('t', [[1, 3]]);
    const cluster = context.open();
    await cluster.topics(['t']);
    const images: number[] = [];
    const stop = cluster.onImage(({ topics }) => images.push(topics.get('t')!.partitions[0]!.leader));
    cluster.updateLeader('t', 0, 2, 3);
    cluster.updateLeader('t', 0, 2, 4);
    await context.simulation.sleep(1);
    cluster.updateLeader('t', 0, 4, 5, { id: 4, host: 'b3', port: 9092, rack: null });
    await context.simulation.sleep(1);
    stop();
    cluster.updateLeader('t', 0, 1, 6);
    await context.simulation.sleep(1);
    assert.deepEqual(images, [2, 4]);
    await cluster.close();
  });

  scenario(
    'time out with the connection error while no broker responds',
    async (context) => {
      const cluster = context.open();
      await assert.rejects(cluster.topics(['t'], { timeout: 3_000 }), {
        code: 'TIMED_OUT',
        retriable: true,
        message: /connection refused \(ECONNREFUSED\)/,
      });
      await cluster.close();
    },
    [],
  );
});

scenario('a request for the controller waits until one is elected', async (fixture) => {
  fixture.controller = -1;
  const cluster = fixture.open();
  const response = sendHeartbeat(cluster, 'controller');
  await fixture.simulation.sleep(1_000);
  fixture.controller = 3;
  assert.equal(await response, 3);
  await cluster.close();
});

scenario('the lookup of a coordinator ends when its request has timed out', async (fixture) => {
  const errorCode = ErrorCode.COORDINATOR_NOT_AVAILABLE;
  const coordinators = [newCoordinator({ key: 'g', errorCode })];
  for (const broker of fixture.brokers) broker.on(FIND, () => newFindCoordinatorResponse({ coordinators }));
  const cluster = fixture.open();
  await sendHeartbeat(cluster, group('g'), 500);
  await fixture.simulation.sleep(3_000);
  const lookups = fixture.requestCount('FindCoordinator');
  await fixture.simulation.sleep(10_000);
  assert.equal(fixture.requestCount('FindCoordinator'), lookups);
  await cluster.close();
});
