// Tests that a request with many topics takes linear time.

import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
  type ProduceRequest,
} from '@moldau/protocol/messages/produce';
import type { Cluster } from '../../cluster/cluster.ts';
import { noIdentity } from '../producer-identity.ts';
import { resolveProducerConfig } from '../producer-options.ts';
import { ClusterTransport } from './cluster-transport.ts';
import type { BatchOutcome } from './produce-result.ts';
import type { OutgoingBatch } from './sender.ts';

void it('accesses each topic a constant number of times', async () => {
  const count = 1_000;
  let accesses = 0;
  const image = {
    topics: new Map(
      Array.from({ length: count }, (_, index) => {
        const id = new Uint8Array(16);
        new DataView(id.buffer).setUint32(0, index + 1);
        return [`t${index}`, { id }];
      }),
    ),
  };
  const cluster = {
    image,
    requestTimeout: 1_000,
    retryBackoff: { initial: 1, max: 1 },
    request: (_broker: number, _api: unknown, message: () => ProduceRequest) => {
      const { topicData } = message();
      return Promise.resolve({
        version: 13,
        broker: 1,
        message: newProduceResponse({
          // Respond in reverse order.
          responses: topicData.toReversed().map(({ topicId, partitionData }) =>
            newTopicProduceResponse({
              topicId,
              partitionResponses: partitionData.map(({ index }) =>
                newPartitionProduceResponse({
                  index,
                  baseOffset: new DataView(topicId.buffer).getUint32(0) * 10 + index,
                }),
              ),
            }),
          ),
        }),
      });
    },
  } as unknown as Cluster;
  const transport = new ClusterTransport(cluster, resolveProducerConfig({}, cluster), noIdentity());
  const outgoing = Array.from({ length: 2 * count }, (_, index) => ({
    queue: {
      get topic() {
        accesses++;
        return `t${index >> 1}`;
      },
      partition: index & 1,
    },
    batch: { payload: new Uint8Array(1) },
  })) as unknown as OutgoingBatch[];
  const outcomes = await new Promise<readonly BatchOutcome[]>((resolve) => {
    transport.onResponse = (_broker, _sendings, results) => resolve(results);
    transport.send(1, outgoing);
  });
  assert.deepEqual(
    outcomes.map((outcome) => 'baseOffset' in outcome && outcome.baseOffset),
    outgoing.map((_, index) => ((index >> 1) + 1) * 10 + (index & 1)),
  );
  assert.ok(accesses <= 6 * count, `${accesses} accesses`);
});
