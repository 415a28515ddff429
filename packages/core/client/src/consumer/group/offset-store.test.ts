// Tests that a partition missing from a coordinator response is an error, and that commits survive a
// failover.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import {
  newOffsetCommitResponse,
  newOffsetCommitResponsePartition,
  newOffsetCommitResponseTopic,
  offsetCommitRequest,
  offsetCommitResponse,
  type OffsetCommitRequest,
  type OffsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartitions,
  newOffsetFetchResponseTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';

import { forEachSeed } from '../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../../test-support/scripted/scripted-cluster.ts';
import { createOffsetStore } from './offset-store.ts';

const OFFSET_COMMIT = { request: offsetCommitRequest, response: offsetCommitResponse };

/** Builds a response that acknowledges only the given partitions. */
const committed = ({ topics }: OffsetCommitRequest, partitions: readonly number[]): OffsetCommitResponse =>
  newOffsetCommitResponse({
    topics: topics.map(({ name, topicId }) =>
      newOffsetCommitResponseTopic({
        name,
        topicId,
        partitions: partitions.map((partitionIndex) => newOffsetCommitResponsePartition({ partitionIndex })),
      }),
    ),
  });

const omittedPartitionError = { name: 'KafkaError', code: 'PROTOCOL_ERROR', topic: 't', partition: 1 };

void describe('a coordinator response', () => {
  void it('that omits a partition fails both commit and fetch', () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('t', [
        { leader: 1, epoch: 3 },
        { leader: 1, epoch: 3 },
      ]);
      let mentioned = [0];
      cluster
        .broker(1)
        .on(OFFSET_COMMIT, (request) => committed(request, mentioned))
        .on({ request: offsetFetchRequest, response: offsetFetchResponse }, ({ groups }) =>
          newOffsetFetchResponse({
            groups: groups.map(({ groupId, topics }) =>
              newOffsetFetchResponseGroup({
                groupId,
                topics: (topics ?? []).map(({ name, topicId }) =>
                  newOffsetFetchResponseTopics({
                    name,
                    topicId,
                    partitions: mentioned.map((partitionIndex) =>
                      newOffsetFetchResponsePartitions({
                        partitionIndex,
                        committedOffset: partitionIndex - 1,
                      }),
                    ),
                  }),
                ),
              }),
            ),
          }),
        );
      await cluster.listen();
      const client = cluster.client();
      const store = createOffsetStore(client, 'g');
      const both = [0, 1].map((partition) => ({ topic: 't', partition, offset: 5, leaderEpoch: -1 }));
      await assert.rejects(store.commit(both), omittedPartitionError);
      await assert.rejects(store.committed(both), omittedPartitionError);
      mentioned = [1, 0];
      await store.commit(both);
      const found = await store.committed(both);
      assert.deepEqual(
        found.map(({ partition, offset }) => [partition, offset]),
        [[1, 0]],
      );
      await client.close();
    }));
});

void describe('a commit', () => {
  void it('keeps retrying for 30 s while the coordinator is unresponsive, despite a short requestTimeout', () =>
    forEachSeed(async (simulation) => {
      const { clock } = simulation.scheduler;
      const cluster = new ScriptedCluster(simulation);
      cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      const recoversAt = clock.monotonic() + 30_000;
      cluster
        .broker(1)
        .on(OFFSET_COMMIT, (request) =>
          clock.monotonic() < recoversAt ? undefined : committed(request, [0]),
        );
      await cluster.listen();
      const client = cluster.client({ requestTimeout: 2_000 });
      await createOffsetStore(client, 'g').commit([{ topic: 't', partition: 0, offset: 5, leaderEpoch: -1 }]);
      assert.ok(clock.monotonic() >= recoversAt);
      await client.close();
    }));
});
