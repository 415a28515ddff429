import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
} from '@moldau/protocol/messages/describe-producers';
import { testBatch } from '../../../test-support/batches.ts';
import { connectAs, JAVA } from '../../../test-support/machines/connect-as.ts';
import { createTopic, describeTopic, newProducerId, produce } from '../../../test-support/requests/topics.ts';
import { simulateMachines } from '../../../test-support/machines/simulated-machines.ts';

// For Java, Metadata lists a replica in each of the three racks, unless the topic is compacted.
for (const policy of ['delete', 'compact'])
  test(`only the replicas in Metadata describe the producers, with cleanup.policy=${policy}`, () =>
    simulateMachines({ seed: 1, machines: 3 }, async (machines) => {
      const client = await connectAs(JAVA, machines, 0);
      await createTopic(client, 'topic', 1, { 'cleanup.policy': policy }, 2);
      const { leaderId, replicaNodes } = (await describeTopic(client, 'topic')).partitions[0]!;
      const producerId = await newProducerId(client);
      const batch = testBatch(['a'], { producerId, producerEpoch: 0, baseSequence: 0, keys: ['k'] });
      await produce(await machines.connect(leaderId), 'topic', batch);
      for (const broker of [0, 1, 2]) {
        const request = { topics: [{ name: 'topic', partitionIndexes: [0] }] };
        const { topics } = await (
          await connectAs(JAVA, machines, broker)
        ).request(describeProducersRequest, describeProducersResponse, request);
        const { errorCode, activeProducers } = topics[0]!.partitions[0]!;
        assert.deepEqual(
          [errorCode, activeProducers.map((producer) => producer.producerId)],
          replicaNodes.includes(broker)
            ? [ErrorCode.NONE, [producerId]]
            : [ErrorCode.NOT_LEADER_OR_FOLLOWER, []],
        );
      }
    }));
