// Tests request routing while brokers start, stop, move or advertise wrong addresses. Network timing varies
// with the seed.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode, ZERO_UUID } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newCoordinator,
  newFindCoordinatorResponse,
} from '@moldau/protocol/generated/find-coordinator.ts';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
  newHeartbeatResponse,
} from '@moldau/protocol/generated/heartbeat.ts';
import {
  metadataRequest,
  metadataResponse,
  newMetadataResponse,
  newMetadataResponseBroker,
  newMetadataResponsePartition,
  newMetadataResponseTopic,
  type MetadataRequest,
  type MetadataResponse,
} from '@moldau/protocol/generated/metadata.ts';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsResponse,
} from '@moldau/protocol/generated/api-versions.ts';

import { KafkaError } from '../errors/kafka-error.ts';
import { inEachWorld, ScriptedBroker, type World } from '../testing/scripted-broker.ts';
import type { ClusterOptions } from './cluster-options.ts';
import type { Target } from './cluster.ts';
import { openCluster, type OpenCluster } from './open-cluster.ts';

const METADATA = { request: metadataRequest, response: metadataResponse };
const HEARTBEAT = { request: heartbeatRequest, response: heartbeatResponse };
const FIND = { request: findCoordinatorRequest, response: findCoordinatorResponse };
const VERSIONS = { request: apiVersionsRequest, response: apiVersionsResponse };

/** Brokers 1, 2 and 3 on hosts `b1`, `b2` and `b3`. Each returns its id as the Heartbeat error code. */
class Story {
  readonly world: World;
  readonly brokers: ScriptedBroker[];
  /** The broker list in Metadata responses. */
  advertised = [1, 2, 3].map((nodeId) =>
    newMetadataResponseBroker({ nodeId, host: `b${nodeId}`, port: 9092 }),
  );
  topics: MetadataResponse['topics'] = [];
  controller = 1;
  coordinator = 2;
  errorCode = 0;

  constructor(world: World) {
    this.world = world;
    this.brokers = [1, 2, 3].map((id) => {
      const broker = new ScriptedBroker(world, { host: `b${id}`, port: 9092 });
      return broker
        .on(METADATA, (request, version) => this.#metadata(request, version))
        .on(HEARTBEAT, () => newHeartbeatResponse({ errorCode: id }))
        .on(FIND, ({ key, coordinatorKeys }, version) => {
          const { host, port } = this.advertised.find(({ nodeId }) => nodeId === this.coordinator)!;
          const found = { nodeId: this.coordinator, host, port };
          return version < 4
            ? newFindCoordinatorResponse(key === '' ? { errorCode: 1 } : found)
            : newFindCoordinatorResponse({
                coordinators: coordinatorKeys.map((each) => newCoordinator({ key: each, ...found })),
              });
        });
    });
  }

  broker(id: number): ScriptedBroker {
    return this.brokers[id - 1]!;
  }

  open(options: Partial<ClusterOptions> = {}): OpenCluster {
    const { scheduler, network } = this.world;
    const runtime = {
      clock: scheduler.clock,
      random: scheduler.random.fork(),
      network: network.host('client'),
    };
    return openCluster({
      brokers: ['b1:9092'],
      requestTimeout: 5_000,
      connectTimeout: 1_000,
      ...options,
      runtime,
    });
  }

  topic(name: string, leaders: readonly [leader: number, epoch: number][], id = 1): void {
    this.topics = this.topics.filter((each) => each.name !== name);
    this.topics.push(
      newMetadataResponseTopic({
        name,
        topicId: new Uint8Array(16).fill(id),
        partitions: leaders.map(([leaderId, leaderEpoch], partitionIndex) =>
          newMetadataResponsePartition({ partitionIndex, leaderId, leaderEpoch }),
        ),
      }),
    );
  }

  asked(api: string): number {
    return this.brokers.reduce((sum, { asked }) => sum + asked.filter((each) => each === api).length, 0);
  }

  #metadata({ topics }: MetadataRequest, version: number): MetadataResponse {
    const names = topics?.map(({ name }) => name ?? '');
    return newMetadataResponse({
      ...(version >= 13 ? { errorCode: this.errorCode } : {}),
      brokers: this.advertised,
      clusterId: 'c',
      controllerId: this.controller,
      topics:
        names === undefined
          ? this.topics
          : names.map(
              (name) =>
                this.topics.find((each) => each.name === name) ??
                newMetadataResponseTopic({
                  name,
                  topicId: ZERO_UUID,
                  errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                }),
            ),
    });
  }
}

function story(
  name: string,
  body: (story: Story) => Promise<void>,
  listening: readonly number[] = [1, 2, 3],
): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const told = new Story(world);
      for (const id of listening) await told.broker(id).listen();
      await body(told);
    }),
  );
}

/** Sends a heartbeat. Returns the id of the broker that responded, or the error code. */
async function ask(cluster: OpenCluster, target: Target, timeout = 5_000): Promise<number | string> {
  try {
    const { message, broker } = await cluster.request(target, HEARTBEAT, newHeartbeatRequest(), { timeout });
    if (typeof target === 'number') assert.equal(broker, target);
    return message.errorCode;
  } catch (error) {
    assert.ok(error instanceof KafkaError, String(error));
    return error.code;
  }
}

const group = (key: string): Target => ({ coordinator: 'group', key });

describe('a cluster', () => {
  story('routes each request to its target', async (told) => {
    const cluster = told.open();
    assert.deepEqual(await Promise.all([2, 3, 1].map((id) => ask(cluster, id))), [2, 3, 1]);
    assert.equal(await ask(cluster, 'controller'), 1);
    assert.equal(await ask(cluster, group('g')), 2);
    assert.equal(told.broker(1).accepted, 1, 'the bootstrap connection is reused for broker 1');
    await cluster.close();
  });

  story('uses whichever bootstrap address responds', async (told) => {
    const cluster = told.open({ brokers: ['nowhere:1', 'b3:9092', 'b2:9092'] });
    assert.equal(await ask(cluster, 1, 2_000), 1);
    await cluster.close();
  });

  story(
    'retries with backoff until the brokers start',
    async (told) => {
      const cluster = told.open();
      const answer = ask(cluster, 2, 60_000);
      await told.world.sleep(30_000);
      assert.equal(cluster.status().state, 'unreachable');
      for (const broker of told.brokers) await broker.listen();
      assert.equal(await answer, 2);
      assert.equal(cluster.status().state, 'connected');
      await cluster.close();
    },
    [],
  );

  story('keeps retrying while a load balancer responds in place of a broker', async (told) => {
    const cluster = told.open();
    assert.equal(await ask(cluster, group('g')), 2);
    await told.broker(2).stop();
    const balancer = await told.world.network.host('b2').listen({ host: 'b2', port: 9092 }, (connection) => ({
      data: () => void connection.write([Buffer.from('HTTP/1.1 503 Service Unavailable')]),
      drain: () => {},
      closed: () => {},
    }));
    await told.world.sleep(50);
    const answer = ask(cluster, group('g'), 60_000);
    await told.world.sleep(10_000);
    await balancer.close();
    await told.broker(2).listen();
    assert.equal(await answer, 2);
    await cluster.close();
  });

  story('fails a request for a stopped broker after refreshing metadata', async (told) => {
    told.topic('t', [[2, 5]]);
    const cluster = told.open();
    await cluster.topics(['t']);
    assert.equal(await ask(cluster, 2), 2);
    await told.broker(2).stop();
    await told.world.sleep(50);
    told.topic('t', [[3, 6]]);
    assert.equal(await ask(cluster, 2), 'CONNECTION_FAILED');
    assert.equal(cluster.image.topics.get('t')?.partitions[0]?.leader, 3);
    await told.broker(2).listen();
    await told.world.sleep(2_000);
    assert.equal(await ask(cluster, 2), 2);
    await cluster.close();
  });

  story('reports an unreachable advertised address', async (told) => {
    told.advertised[1] = newMetadataResponseBroker({ nodeId: 2, host: 'internal', port: 9 });
    const cluster = told.open();
    await assert.rejects(cluster.request(2, HEARTBEAT, newHeartbeatRequest()), {
      code: 'CONNECTION_FAILED',
      retriable: true,
      message: /advertised\.listeners/,
    });
    assert.equal(await ask(cluster, 9), 'CONNECTION_FAILED');
    assert.match(String(cluster.status().brokers.find(({ id }) => id === 2)?.lastError), /internal:9/);
    await cluster.close();
  });

  story('fails permanently after advertisedTimeout if the address has never worked', async (told) => {
    told.advertised = [newMetadataResponseBroker({ nodeId: 2, host: 'internal', port: 9 })];
    const cluster = told.open({ advertisedTimeout: 3_000 });
    const begun = cluster.clock.monotonic();
    const joining = cluster.request(group('g'), HEARTBEAT, newHeartbeatRequest(), { timeout: 60_000 });
    const failed = assert.rejects(joining, {
      code: 'CONNECTION_FAILED',
      retriable: false,
      message: /cannot connect to internal:9: .*advertised\.listeners/,
    });
    await told.world.sleep(1_000);
    assert.match(String(cluster.unreachable), /internal:9/, 'even though the bootstrap address works');
    await failed;
    const took = cluster.clock.monotonic() - begun;
    assert.ok(took >= 3_000 && took < 6_000, `${took} ms`);
    assert.equal((await cluster.health()).healthy, true);
    // The address becomes reachable.
    const late = new ScriptedBroker(told.world, { host: 'internal', port: 9 });
    await late.on(HEARTBEAT, () => newHeartbeatResponse({ errorCode: 2 })).listen();
    await told.world.sleep(1_500);
    assert.equal(await ask(cluster, group('g')), 2);
    assert.equal(cluster.unreachable, undefined);
    await cluster.close();
  });

  story('does not apply advertisedTimeout to a broker that was reachable before', async (told) => {
    const cluster = told.open({ advertisedTimeout: 3_000 });
    assert.equal(await ask(cluster, group('g')), 2);
    await told.broker(2).stop();
    await told.world.sleep(50);
    const answer = ask(cluster, group('g'), 60_000);
    await told.world.sleep(10_000);
    await told.broker(2).listen();
    assert.equal(await answer, 2);
    await cluster.close();
  });

  story('reports the connection error when a request times out during reconnect backoff', async (told) => {
    const cluster = told.open();
    assert.equal(await ask(cluster, 2), 2);
    await told.broker(2).stop();
    await told.world.sleep(50);
    assert.equal(await ask(cluster, 2), 'CONNECTION_FAILED');
    await assert.rejects(cluster.request(2, HEARTBEAT, newHeartbeatRequest(), { timeout: 1 }), {
      message: /TIMED_OUT.*connection refused/,
    });
    await cluster.close();
  });

  story('follows a broker to its new address', async (told) => {
    const cluster = told.open();
    assert.equal(await ask(cluster, 2), 2);
    told.advertised[1] = newMetadataResponseBroker({ nodeId: 2, host: 'b3', port: 9092 });
    await cluster.refreshMetadata('moved');
    assert.equal(await ask(cluster, 2), 3);
    await cluster.close();
  });

  story('rebootstraps on REBOOTSTRAP_REQUIRED (KIP-1102)', async (told) => {
    const cluster = told.open();
    await ask(cluster, 3);
    told.errorCode = ErrorCode.REBOOTSTRAP_REQUIRED;
    const refreshed = cluster.refreshMetadata('x');
    await told.world.sleep(300);
    assert.equal(told.broker(3).connections.size, 0);
    told.errorCode = 0;
    await refreshed;
    assert.equal(await ask(cluster, 3), 3);
    await cluster.close();
  });

  story('rebootstraps after rebootstrapAfter without a Metadata response', async (told) => {
    const cluster = told.open({ rebootstrapAfter: 3_000, brokers: ['b1:9092'] });
    await cluster.refreshMetadata('start');
    told.advertised = [newMetadataResponseBroker({ nodeId: 7, host: 'gone', port: 1 })];
    await cluster.refreshMetadata('x');
    await told.broker(1).stop();
    await told.world.sleep(10_000);
    told.advertised = [newMetadataResponseBroker({ nodeId: 1, host: 'b1', port: 9092 })];
    await told.broker(1).listen();
    assert.equal(await ask(cluster, 'any'), 1);
    await cluster.close();
  });

  for (const clusterCheck of [true, false])
    story(
      `with clusterCheck=${clusterCheck}, ${clusterCheck ? 'avoids' : 'uses'} an address that now ` + 'belongs to another broker',
      async (told) => {
        for (const id of [1, 2, 3])
          told
            .broker(id)
            .on(VERSIONS, ({ clusterId, nodeId }) =>
              clusterId === null || (clusterId === 'c' && nodeId === id)
                ? told.broker(id).apiVersions()
                : newApiVersionsResponse({ errorCode: ErrorCode.REBOOTSTRAP_REQUIRED }),
            );
        const correct = told.advertised;
        told.advertised = correct.map((each) => (each.nodeId === 2 ? { ...each, host: 'b3' } : each));
        const cluster = told.open({ clusterCheck });
        await cluster.refreshMetadata('start');
        told.advertised = correct;
        assert.equal(await ask(cluster, 2), clusterCheck ? 'REBOOTSTRAP_REQUIRED' : 3);
        if (clusterCheck) assert.equal(await ask(cluster, 2), 2);
        await cluster.close();
      },
    );

  story('rejects all pending requests on close', async (told) => {
    told.broker(2).on(HEARTBEAT, () => undefined);
    const cluster = told.open();
    const answers = [
      ask(cluster, 2),
      ask(cluster, group('g')),
      cluster.topics(['missing']).catch((error: KafkaError) => error.code),
    ];
    await told.world.sleep(100);
    await cluster.close();
    assert.deepEqual(await Promise.all([...answers, ask(cluster, 1)]), [
      'CLOSED',
      'CLOSED',
      'CLOSED',
      'CLOSED',
    ]);
    assert.equal(cluster.closed.aborted, true);
    await told.world.sleep(100);
    assert.equal(told.broker(1).connections.size, 0);
  });

  story('reports its health', async (told) => {
    const cluster = told.open();
    const { healthy, latency, brokers } = await cluster.health();
    assert.deepEqual([healthy, brokers], [true, 3]);
    assert.ok(latency! > 0);
    for (const broker of told.brokers) await broker.stop();
    await told.world.sleep(50);
    const ill = await cluster.health({ timeout: 1_000 });
    assert.equal(ill.healthy, false);
    assert.match(String(ill.error), /TIMED_OUT.*connection refused/);
    // The second request times out before the next connection attempt. It still reports the last connection
    // error.
    for (const to of ['any', 2] as const) {
      await ask(cluster, to, 100);
      await assert.rejects(cluster.request(to, HEARTBEAT, newHeartbeatRequest(), { timeout: 1 }), {
        message: /TIMED_OUT.*connection refused/,
      });
    }
    await assert.rejects(cluster.health({ signal: AbortSignal.abort() }), { code: 'ABORTED' });
    await cluster.close();
    assert.equal((await cluster.health()).error?.code, 'CLOSED');
  });

  story('leaks no timer or connection when closed while connecting', async (told) => {
    told.world.network.partition('client', 'b1');
    const cluster = told.open({ connectTimeout: 60_000 });
    const answer = ask(cluster, 'any', 60_000);
    await told.world.sleep(100);
    await cluster.close();
    assert.equal(await answer, 'CLOSED');
    await told.world.sleep(20_000);
    assert.equal(told.world.scheduler.clock.pending, 0);
  });

  story('closes when its signal is aborted', async (told) => {
    const signal = new AbortController();
    const cluster = told.open({ signal: signal.signal });
    assert.equal(await ask(cluster, 1), 1);
    signal.abort();
    assert.equal(await ask(cluster, 1), 'CLOSED');
  });
});

describe('coordinators', () => {
  story('are looked up in one batch per tick, and again after invalidation', async (told) => {
    const cluster = told.open();
    await cluster.refreshMetadata('start');
    assert.deepEqual(await Promise.all(['a', 'b', 'a'].map((key) => ask(cluster, group(key)))), [2, 2, 2]);
    assert.equal(told.asked('FindCoordinator'), 1);
    told.coordinator = 3;
    assert.equal(await ask(cluster, group('a')), 2);
    cluster.coordinatorMoved('group', 'a');
    assert.equal(await ask(cluster, group('a')), 3);
    assert.equal(await ask(cluster, group('b')), 2);
    await cluster.close();
  });

  story('are looked up again for the same request when their broker stops', async (told) => {
    const cluster = told.open();
    assert.equal(await ask(cluster, group('a')), 2);
    await told.broker(2).stop();
    await told.world.sleep(50);
    told.coordinator = 3;
    assert.equal(await ask(cluster, group('a')), 3);
    await cluster.close();
  });

  story('are looked up one request per key on an old broker', async (told) => {
    for (const broker of told.brokers) broker.on(VERSIONS, () => broker.apiVersions({ 10: 2 }));
    const cluster = told.open();
    assert.deepEqual(await Promise.all(['a', 'b'].map((key) => ask(cluster, group(key)))), [2, 2]);
    assert.equal(told.asked('FindCoordinator'), 2);
    await cluster.close();
  });

  story('are retried while unavailable, but not after an authorization error', async (told) => {
    const answers = [
      ErrorCode.COORDINATOR_NOT_AVAILABLE,
      ErrorCode.COORDINATOR_NOT_AVAILABLE,
      ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ];
    for (const broker of told.brokers) {
      broker.on(FIND, ({ coordinatorKeys }) =>
        newFindCoordinatorResponse({
          coordinators: coordinatorKeys.map((key) =>
            newCoordinator({ key, errorCode: answers.shift() ?? 0 }),
          ),
        }),
      );
    }
    const cluster = told.open();
    assert.equal(await ask(cluster, group('a')), 'GROUP_AUTHORIZATION_FAILED');
    assert.equal(told.asked('FindCoordinator'), 3);
    await cluster.close();
  });
});

describe('topics', () => {
  story('are fetched once and cached', async (told) => {
    told.topic('t', [
      [1, 0],
      [2, 0],
    ]);
    told.topic('u', [[3, 0]]);
    const cluster = told.open();
    await Promise.all([cluster.topics(['t']), cluster.topics(['t', 'u'])]);
    assert.equal(told.asked('Metadata'), 1);
    assert.deepEqual([...(await cluster.topics(['u', 't'])).keys()], ['u', 't']);
    assert.equal(told.asked('Metadata'), 1);
    assert.equal(cluster.topicName(new Uint8Array(16).fill(1)), 'u');
    await cluster.close();
  });

  story('that are missing are omitted with allowMissing, and otherwise retried until the timeout', async (told) => {
    const cluster = told.open();
    assert.equal((await cluster.topics(['t'], { allowMissing: true })).size, 0);
    const waiting = cluster.topics(['t']);
    await told.world.sleep(1_000);
    told.topic('t', [[1, 0]]);
    assert.equal((await waiting).size, 1);
    await assert.rejects(cluster.topics(['v'], { timeout: 700 }), {
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
      topic: 'v',
    });
    told.topics.push(
      newMetadataResponseTopic({ name: 'secret', errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
    );
    await assert.rejects(cluster.topics(['secret']), { code: 'TOPIC_AUTHORIZATION_FAILED', topic: 'secret' });
    await cluster.close();
  });

  story('are refreshed after metadataMaxAge and evicted after metadataIdle', async (told) => {
    told.topic('t', [[1, 0]]);
    const cluster = told.open({ metadataMaxAge: 1_000, metadataIdle: 2_500 });
    await cluster.topics(['t']);
    told.topic('t', [[2, 1]]);
    await told.world.sleep(1_100);
    assert.equal(cluster.image.topics.get('t')?.partitions[0]?.leader, 2);
    await told.world.sleep(3_000);
    assert.equal(cluster.image.topics.size, 0);
    await cluster.close();
  });

  story('accept leader hints from Produce and Fetch responses (KIP-951)', async (told) => {
    told.topic('t', [[1, 3]]);
    const cluster = told.open();
    await cluster.topics(['t']);
    const images: number[] = [];
    const stop = cluster.onImage(({ topics }) => images.push(topics.get('t')!.partitions[0]!.leader));
    cluster.leaderMoved('t', 0, 2, 3);
    cluster.leaderMoved('t', 0, 2, 4);
    await told.world.sleep(1);
    cluster.leaderMoved('t', 0, 4, 5, { id: 4, host: 'b3', port: 9092, rack: null });
    await told.world.sleep(1);
    stop();
    cluster.leaderMoved('t', 0, 1, 6);
    await told.world.sleep(1);
    assert.deepEqual(images, [2, 4]);
    await cluster.close();
  });

  story(
    'time out with the connection error while no broker responds',
    async (told) => {
      const cluster = told.open();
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
