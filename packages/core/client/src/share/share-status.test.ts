// Tests that a stalled share consumer reports the reason, backs off, and stops retrying when it closes.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newPartitionData,
  newShareFetchableTopicResponse,
  newShareFetchResponse,
  shareFetchRequest,
  shareFetchResponse,
} from '@moldau/protocol/messages/share-fetch';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  newTopicPartitions,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';

import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { HeldRecords } from './held-records.ts';
import { createShareConsumer, type ShareConsumer } from './share-consumer.ts';
import { ShareFetcher } from './share-fetcher.ts';
import { resolveShareConfig } from './share-options.ts';

interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly client: ReturnType<ScriptedCluster['client']>;
  readonly consumer: ShareConsumer;
  /** The partition error code for the next ShareFetch responses. */
  errorCode: number;
  /** The error code for the next heartbeat responses. */
  heartbeatError: number;
}

/** Runs a test in which the only member is assigned `t-0`, which has no records. */
function scenario(name: string, notify: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      const client = cluster.client();
      const consumer = createShareConsumer(client, { group: 'g', topics: ['t'] });
      let assigned: unknown;
      const context: Scenario = { simulation, cluster, client, consumer, errorCode: 0, heartbeatError: 0 };
      cluster
        .broker(1)
        .on(
          { request: shareGroupHeartbeatRequest, response: shareGroupHeartbeatResponse },
          ({ memberId }) => {
            const topic = cluster.topics.get('t');
            const changed = topic !== assigned;
            assigned = topic;
            const topicPartitions =
              topic === undefined ? [] : [newTopicPartitions({ topicId: topic.id, partitions: [0] })];
            return newShareGroupHeartbeatResponse({
              errorCode: context.heartbeatError,
              memberId,
              memberEpoch: 1,
              heartbeatIntervalMs: 3_000,
              assignment: changed ? newAssignment({ topicPartitions }) : null,
            });
          },
        )
        .on({ request: shareFetchRequest, response: shareFetchResponse }, ({ maxWaitMs }, _, reply) => {
          const { errorCode } = context;
          if (errorCode === 0) {
            void simulation.sleep(maxWaitMs).then(() => reply(newShareFetchResponse()));
            return undefined;
          }
          // Repeat the error in every response, even if the partition is only in the session.
          const partitions = [newPartitionData({ partitionIndex: 0, errorCode })];
          const { id: topicId } = cluster.topics.get('t')!;
          return newShareFetchResponse({
            responses: [newShareFetchableTopicResponse({ topicId, partitions })],
          });
        });
      await cluster.listen();
      void consumer[Symbol.asyncIterator]()
        .next()
        .catch(() => {});
      await notify(context);
      await consumer.close();
      await client.close();
    }),
  );
}

const stallReason = ({ status }: ShareConsumer): string =>
  status.state === 'stalled' ? status.reason : status.state;

void describe('share consumer status', () => {
  scenario('reports a partition with a retriable error and retries with backoff', async (context) => {
    const { simulation, cluster, consumer } = context;
    await simulation.sleep(2_000);
    assert.equal(stallReason(consumer), 'running');
    context.errorCode = ErrorCode.KAFKA_STORAGE_ERROR;
    const before = cluster.requests('ShareFetch').length;
    await simulation.sleep(20_000);
    const fetchCount = cluster.requests('ShareFetch').length - before;
    assert.ok(fetchCount < 100, `${fetchCount} fetches`);
    assert.match(stallReason(consumer), /KAFKA_STORAGE_ERROR.*t-0/);
    context.errorCode = 0;
    await simulation.sleep(5_000);
    assert.equal(stallReason(consumer), 'running');
  });

  scenario('starts no request between a failed fetch and its backoff', async (context) => {
    const { simulation, cluster, client, consumer } = context;
    await simulation.sleep(2_000);
    cluster
      .broker(1)
      .on({ request: shareFetchRequest, response: shareFetchResponse }, () =>
        newShareFetchResponse({ errorCode: ErrorCode.SHARE_SESSION_NOT_FOUND }),
      );
    const request = client.request.bind(client);
    const failed = Promise.withResolvers<unknown>();
    let fetches = 0;
    client.request = (...args) => {
      const response = request(...args);
      if (args[1].request.apiKey === shareFetchRequest.apiKey && ++fetches === 1)
        response.then(failed.resolve, failed.reject);
      return response;
    };
    await failed.promise;
    // The error reaches the fetcher some microtasks later. Each read asks it to send what is due.
    for (let microtask = 0; microtask < 10; microtask++) {
      void consumer.batches().next();
      await Promise.resolve();
    }
    assert.equal(fetches, 1);
  });

  scenario('retries after a backoff whose timer fires early', async (context) => {
    const { simulation, consumer } = context;
    await simulation.sleep(2_000);
    // Node.js truncates both the start time and the delay of a timer to whole milliseconds.
    const { clock } = simulation.scheduler;
    const setTimer = clock.setTimer.bind(clock);
    clock.setTimer = (delayMs, ...rest) => setTimer(delayMs > 10 ? delayMs - 2 : delayMs, ...rest);
    context.errorCode = ErrorCode.KAFKA_STORAGE_ERROR;
    await simulation.sleep(20_000);
    assert.match(stallReason(consumer), /KAFKA_STORAGE_ERROR/);
    context.errorCode = 0;
    await simulation.sleep(5_000);
    assert.equal(stallReason(consumer), 'running');
  });

  scenario('leaves no timer if a fetch fails while the consumer closes', async (context) => {
    const { simulation, cluster, consumer, client } = context;
    await simulation.sleep(2_000);
    const failure = Promise.withResolvers<void>();
    const partitions = [newPartitionData({ partitionIndex: 0, errorCode: ErrorCode.KAFKA_STORAGE_ERROR })];
    const responses = [newShareFetchableTopicResponse({ topicId: cluster.topics.get('t')!.id, partitions })];
    cluster.broker(1).on({ request: shareFetchRequest, response: shareFetchResponse }, (_, __, reply) => {
      void failure.promise.then(() => reply(newShareFetchResponse({ responses })));
      return undefined;
    });
    await simulation.sleep(2_000);
    const closed = consumer.close();
    failure.resolve();
    await closed;
    await client.close();
    await simulation.sleep(10);
    assert.equal(simulation.scheduler.clock.pending, 0);
  });

  scenario('looks up no assignment that arrives while the consumer closes', async (context) => {
    const { simulation, cluster, consumer } = context;
    // The consumer waits for this fetch before it leaves the group.
    cluster.broker(1).on({ request: shareFetchRequest, response: shareFetchResponse }, () => undefined);
    await simulation.sleep(2_000);
    cluster.topics.delete('t');
    await consumer.close();
    // A lookup that began before the consumer closed can still be sent.
    await simulation.sleep(2_000);
    const before = cluster.requests('Metadata').length;
    await simulation.sleep(20_000);
    assert.equal(cluster.requests('Metadata').length, before);
  });

  scenario('reports a deleted topic and resumes when it is recreated', async (context) => {
    const { simulation, cluster, consumer } = context;
    await simulation.sleep(2_000);
    assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0 }]);
    cluster.topics.delete('t');
    await simulation.sleep(10_000);
    assert.deepEqual(consumer.assignment, []);
    assert.match(stallReason(consumer), /the topic does not exist/);
    cluster.topic('other', [{ leader: 1, epoch: 1 }]);
    cluster.topic('t', [{ leader: 1, epoch: 1 }]);
    await simulation.sleep(10_000);
    assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0 }]);
    assert.equal(stallReason(consumer), 'running');
  });

  scenario('follows a topic that is recreated between two heartbeats', async (context) => {
    const { simulation, cluster, consumer } = context;
    await simulation.sleep(2_000);
    cluster.topics.delete('t');
    cluster.topic('other', [{ leader: 1, epoch: 1 }]);
    cluster.topic('t', [{ leader: 1, epoch: 1 }]);
    await simulation.sleep(10_000);
    assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0 }]);
  });

  scenario('reports a partition without a leader, and finds its next leader', async (context) => {
    const { simulation, cluster, consumer } = context;
    const partition = cluster.topics.get('t')!.partitions[0]!;
    await simulation.sleep(2_000);
    partition.leader = -1;
    context.errorCode = ErrorCode.NOT_LEADER_OR_FOLLOWER;
    await simulation.sleep(10_000);
    assert.match(stallReason(consumer), /LEADER_NOT_AVAILABLE.*t-0/);
    partition.leader = 1;
    context.errorCode = 0;
    await simulation.sleep(5_000);
    assert.equal(stallReason(consumer), 'running');
  });

  scenario('does not report an unassigned partition that is not initialized yet', async (context) => {
    const { simulation, cluster, client, consumer } = context;
    await simulation.sleep(2_000);
    await consumer.close();
    const config = resolveShareConfig({ group: 'g', topics: ['t'] });
    const events = { received() {}, acknowledged() {}, failed: assert.ifError };
    const fetcher = new ShareFetcher(client, config, 'member', ['t'], new HeldRecords(), events);
    const partition = { topicId: cluster.topics.get('t')!.id, partition: 0 };
    const stallAfter = async (errorCode: ErrorCode): Promise<string | undefined> => {
      context.errorCode = errorCode;
      await simulation.sleep(5_000);
      return fetcher.stallError?.code;
    };
    fetcher.window.demand = 1;
    fetcher.assign([{ topic: 't', partition, isExtra: true }]);
    assert.equal(await stallAfter(ErrorCode.INVALID_REQUEST), undefined);
    assert.equal(await stallAfter(ErrorCode.KAFKA_STORAGE_ERROR), 'KAFKA_STORAGE_ERROR');
    await fetcher.close(8_000);
  });

  scenario('reports failing heartbeats', async (context) => {
    context.heartbeatError = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
    await context.simulation.sleep(10_000);
    assert.match(stallReason(context.consumer), /COORDINATOR_LOAD_IN_PROGRESS.*group g/);
  });

  scenario('is failed after TOPIC_AUTHORIZATION_FAILED', async (context) => {
    context.errorCode = ErrorCode.TOPIC_AUTHORIZATION_FAILED;
    await context.simulation.sleep(2_000);
    assert.equal(context.consumer.status.state, 'failed');
  });
});
