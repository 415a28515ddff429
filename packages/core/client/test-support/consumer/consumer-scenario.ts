// Runs consumer tests against a scripted cluster that stores the group's offsets.

import { it } from 'node:test';

import {
  newOffsetCommitResponse,
  newOffsetCommitResponsePartition,
  newOffsetCommitResponseTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartitions,
  newOffsetFetchResponseTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';

import type { OpenCluster } from '../../src/cluster/open-cluster.ts';
import type { Consumer } from '../../src/consumer/consumer-api.ts';
import type { CommonConsumerOptions } from '../../src/consumer/consumer-options.ts';
import { createConsumer } from '../../src/consumer/consumer.ts';
import { forEachSeed, type Simulation } from '../scripted/scripted-broker.ts';
import { ScriptedCluster, type ScriptedPartition } from '../scripted/scripted-cluster.ts';

export const PARTITION_0 = { topic: 't', partition: 0 };

export interface Scenario {
  readonly simulation: Simulation;
  readonly cluster: ScriptedCluster;
  readonly partition: ScriptedPartition;
  readonly client: OpenCluster;
  /** The committed offsets, in order. */
  readonly commits: number[];
  /** Error codes for the next commits. */
  readonly commitErrors: number[];
}

/** Defines a test with two brokers and one partition, for a consumer with a group and manual assignment. */
export function scenario(name: string, run: (scenario: Scenario) => Promise<void>): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2 });
      const [partition] = cluster.topic('t', [{ leader: 1, epoch: 3 }]);
      const commits: number[] = [];
      const commitErrors: number[] = [];
      cluster
        .broker(1)
        .on({ request: offsetFetchRequest, response: offsetFetchResponse }, ({ groups }) =>
          newOffsetFetchResponse({
            groups: groups.map(({ groupId, topics }) =>
              newOffsetFetchResponseGroup({
                groupId,
                topics: (topics ?? []).map(({ name: topic, topicId, partitionIndexes }) =>
                  newOffsetFetchResponseTopics({
                    name: topic,
                    topicId,
                    partitions: partitionIndexes.map((partitionIndex) =>
                      newOffsetFetchResponsePartitions({
                        partitionIndex,
                        committedOffset: commits.at(-1) ?? -1,
                        metadata: '',
                      }),
                    ),
                  }),
                ),
              }),
            ),
          }),
        )
        .on({ request: offsetCommitRequest, response: offsetCommitResponse }, ({ topics }) => {
          const errorCode = commitErrors.shift() ?? 0;
          if (errorCode === 0) commits.push(topics[0]!.partitions[0]!.committedOffset);
          return newOffsetCommitResponse({
            topics: topics.map(({ name: topic, topicId, partitions }) =>
              newOffsetCommitResponseTopic({
                name: topic,
                topicId,
                partitions: partitions.map(({ partitionIndex }) =>
                  newOffsetCommitResponsePartition({ partitionIndex, errorCode }),
                ),
              }),
            ),
          });
        });
      await cluster.listen();
      const client = cluster.client();
      await run({ simulation, cluster, partition: partition!, client, commits, commitErrors });
      await client.close();
    }),
  );
}

export function consume(client: OpenCluster, options: Partial<CommonConsumerOptions> = {}): Consumer {
  return createConsumer(client, {
    group: 'g',
    assign: [PARTITION_0],
    from: 'earliest',
    ...options,
  });
}
