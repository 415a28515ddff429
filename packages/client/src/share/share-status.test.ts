// Tests that a stalled share consumer reports the reason and backs off.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  newPartitionData,
  newShareFetchableTopicResponse,
  newShareFetchResponse,
  shareFetchRequest,
  shareFetchResponse,
} from '@moldau/protocol/generated/share-fetch.ts';
import {
  newAssignment,
  newShareGroupHeartbeatResponse,
  newTopicPartitions,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';

import { inEachWorld, type World } from '../testing/scripted-broker.ts';
import { ScriptedCluster } from '../testing/scripted-cluster.ts';
import { createShareConsumer, type ShareConsumer } from './share-consumer.ts';

interface Story {
  readonly world: World;
  readonly cluster: ScriptedCluster;
  readonly consumer: ShareConsumer;
  /** The partition error code for the next ShareFetch responses. */
  errorCode: number;
  /** The error code for the next heartbeat responses. */
  heartbeatError: number;
}

/** Runs a test in which the only member is assigned `t-0`, which has no records. */
function story(name: string, tell: (story: Story) => Promise<void>): void {
  void it(name, () =>
    inEachWorld(async (world) => {
      const cluster = new ScriptedCluster(world);
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      const client = cluster.client();
      const consumer = createShareConsumer(client, { group: 'g', topics: ['t'] });
      let assigned: unknown;
      const told: Story = { world, cluster, consumer, errorCode: 0, heartbeatError: 0 };
      cluster
        .broker(1)
        .on(
          { request: shareGroupHeartbeatRequest, response: shareGroupHeartbeatResponse },
          ({ memberId }) => {
            const topic = cluster.topics.get('t');
            const isNews = topic !== assigned;
            assigned = topic;
            const topicPartitions =
              topic === undefined ? [] : [newTopicPartitions({ topicId: topic.id, partitions: [0] })];
            return newShareGroupHeartbeatResponse({
              errorCode: told.heartbeatError,
              memberId,
              memberEpoch: 1,
              heartbeatIntervalMs: 3_000,
              assignment: isNews ? newAssignment({ topicPartitions }) : null,
            });
          },
        )
        .on({ request: shareFetchRequest, response: shareFetchResponse }, ({ maxWaitMs }, _, reply) => {
          const { errorCode } = told;
          if (errorCode === 0) {
            void world.sleep(maxWaitMs).then(() => reply(newShareFetchResponse()));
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
      await tell(told);
      await consumer.close();
      await client.close();
    }),
  );
}

const whyStalled = ({ status }: ShareConsumer): string =>
  status.state === 'stalled' ? status.why : status.state;

void describe('share consumer status', () => {
  story(
    'reports a partition with a retriable error and retries with backoff',
    async (told) => {
      const { world, cluster, consumer } = told;
      await world.sleep(2_000);
      assert.equal(whyStalled(consumer), 'running');
      told.errorCode = ErrorCode.KAFKA_STORAGE_ERROR;
      const before = cluster.asked('ShareFetch').length;
      await world.sleep(20_000);
      const asked = cluster.asked('ShareFetch').length - before;
      assert.ok(asked < 100, `${asked} fetches`);
      assert.match(whyStalled(consumer), /KAFKA_STORAGE_ERROR.*t-0/);
      told.errorCode = 0;
      await world.sleep(5_000);
      assert.equal(whyStalled(consumer), 'running');
    },
  );

  story('reports a deleted topic and resumes when it is recreated', async (told) => {
    const { world, cluster, consumer } = told;
    await world.sleep(2_000);
    assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0 }]);
    cluster.topics.delete('t');
    await world.sleep(10_000);
    assert.deepEqual(consumer.assignment, []);
    assert.match(whyStalled(consumer), /the topic does not exist/);
    cluster.topic('other', [{ leader: 1, epoch: 1 }]);
    cluster.topic('t', [{ leader: 1, epoch: 1 }]);
    await world.sleep(10_000);
    assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0 }]);
    assert.equal(whyStalled(consumer), 'running');
  });

  story('follows a topic that is recreated between two heartbeats', async (told) => {
    const { world, cluster, consumer } = told;
    await world.sleep(2_000);
    cluster.topics.delete('t');
    cluster.topic('other', [{ leader: 1, epoch: 1 }]);
    cluster.topic('t', [{ leader: 1, epoch: 1 }]);
    await world.sleep(10_000);
    assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0 }]);
  });

  story('reports failing heartbeats', async (told) => {
    told.heartbeatError = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
    await told.world.sleep(10_000);
    assert.match(whyStalled(told.consumer), /COORDINATOR_LOAD_IN_PROGRESS.*group g/);
  });

  story('is failed after TOPIC_AUTHORIZATION_FAILED', async (told) => {
    told.errorCode = ErrorCode.TOPIC_AUTHORIZATION_FAILED;
    await told.world.sleep(2_000);
    assert.equal(told.consumer.status.state, 'failed');
  });
});
