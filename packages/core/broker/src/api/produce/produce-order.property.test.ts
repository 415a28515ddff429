// Sends pipelined batches while the broker learns of their partition in random steps. In a cluster, a client
// can know of any metadata change before the broker does.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, isRetriable, uuidToString } from '@moldau/protocol';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import fc from 'fast-check';
import { idempotentBatch } from '../../../test-support/batches.ts';
import { buildProduceRequest, readAll } from '../../../test-support/requests/topics.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';

const VALUES = ['a', 'b', 'c', 'd', 'e'];

const scenarios = fc.record({
  // The topic is identified by its name up to version 12, and then by its ID.
  version: fc.constantFrom(9, 12, 13),
  // Partition 1 is added later.
  partition: fc.constantFrom(0, 1),
  hasOtherLeader: fc.boolean(),
  /** How many metadata changes the broker applies before each request. */
  steps: fc.array(fc.nat(2), { minLength: 10, maxLength: 10 }),
});

test('no batch overtakes a rejected one, whenever the broker learns of a change', () =>
  simulate({ brokers: 2 }, async (cluster) => {
    const client = await cluster.connect();
    const { id: own, context } = cluster.running.brokers[0]!;
    const ledBy = (id: number, leaderEpoch = 0) => ({ leader: id, leaderEpoch, replicas: [id], isr: [id] });
    let topics = 0;
    const property = fc.asyncProperty(scenarios, async ({ version, partition, hasOtherLeader, steps }) => {
      const topic = `topic-${++topics}`;
      const topicId = Buffer.alloc(16, 9);
      topicId.writeUInt32BE(topics);
      const partitions = [ledBy(hasOtherLeader ? cluster.running.brokers[1]!.id : own)];
      const id = uuidToString(topicId);
      const pending: MetadataChange[] = [
        { kind: 'topic-created', name: topic, id, internal: false, partitions, configs: {} },
        { kind: 'partitions-added', topic, partitions },
        { kind: 'partition-changed', topic, partition, state: ledBy(own, 1) },
      ];
      const send = async (sequence: number): Promise<ErrorCode> => {
        const changes = pending.splice(0, steps.shift() ?? 1);
        if (changes.length > 0) await context.metadata.propose(() => ({ changes, response: undefined }));
        const request = buildProduceRequest(
          topic,
          partition,
          idempotentBatch([VALUES[sequence]!], 7, sequence),
        );
        request.topicData[0]!.topicId = topicId;
        const { responses } = await client.request(produceRequest, produceResponse, request, version);
        return responses[0]!.partitionResponses[0]!.errorCode as ErrorCode;
      };
      for (let next = 0; next < VALUES.length;) {
        // The client sends all remaining batches before it sees the first response.
        for (let sequence = next; sequence < VALUES.length; sequence++) {
          const error = await send(sequence);
          if (error === ErrorCode.NONE) assert.equal(sequence, next++, 'a batch has overtaken another');
          else assert(isRetriable(error), `a batch has failed with error ${error}`);
        }
      }
      const stored = await readAll(client, topic, partition);
      assert.deepEqual(
        stored.map(({ value }) => value),
        VALUES,
      );
    });
    await fc.assert(property, { numRuns: 60 });
  }));
