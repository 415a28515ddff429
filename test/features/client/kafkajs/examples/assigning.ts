// A custom assigner. Each member reports a weight, and the heaviest member gets all partitions.

import type * as Kafkajs from '@moldau/kafkajs';
import { waitUntil } from '@moldau/runtime/test-support';

import { type Example, type Library } from '../example-fixture.ts';

const PARTITIONS = 4;

const weightedAssigner =
  ({ AssignerProtocol: { MemberAssignment, MemberMetadata } }: Library, weight: number) =>
  ({ cluster }: { cluster: Kafkajs.Cluster }): Kafkajs.Assigner => ({
    name: 'WeighingAssigner',
    version: 1,
    async assign({ members, topics }) {
      const getWeight = ({ memberMetadata }: Kafkajs.GroupMember): number =>
        MemberMetadata.decode(memberMetadata)!.userData.readInt8();
      const heaviest = members.toSorted((a, b) => getWeight(b) - getWeight(a))[0]!;
      const assignment: Kafkajs.Assignment = {};
      for (const topic of topics) {
        const partitions = cluster.findTopicPartitionMetadata(topic) as Kafkajs.PartitionMetadata[];
        assignment[topic] = partitions.map(({ partitionId }) => partitionId);
      }
      return members.map(({ memberId }) => ({
        memberId,
        memberAssignment: MemberAssignment.encode({
          version: 1,
          assignment: memberId === heaviest.memberId ? assignment : {},
          userData: Buffer.alloc(0),
        }),
      }));
    },
    protocol({ topics }) {
      return {
        name: 'WeighingAssigner',
        metadata: MemberMetadata.encode({ version: 1, topics, userData: Buffer.from([weight]) }),
      };
    },
  });

export const customAssigner: Example = async ({ lib, kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic(PARTITIONS);
  const groupId = uniqueName('group');
  /** The values that the heaviest member consumed. */
  const read = new Set<string>();
  const consumers: Kafkajs.Consumer[] = [];
  for (const weight of [1, 2]) {
    const consumer = kafka.consumer({
      groupId,
      maxWaitTimeInMs: 100,
      heartbeatInterval: 100,
      partitionAssigners: [weightedAssigner(lib, weight), lib.PartitionAssigners.roundRobin],
    });
    consumers.push(consumer);
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      eachMessage: async ({ message }) => {
        if (weight === 2) read.add(message.value!.toString());
      },
    });
  }
  let group = await consumers[0]!.describeGroup();
  while (group.state !== 'Stable' || group.members.length < 2) group = await consumers[0]!.describeGroup();
  const producer = kafka.producer();
  await producer.connect();
  const messages = Array.from({ length: PARTITIONS }, (_, partition) => ({
    partition,
    value: `${partition}`,
  }));
  await producer.send({ topic, messages });
  await waitUntil(() => read.size >= PARTITIONS);
  await Promise.all([producer, ...consumers].map((client) => client.disconnect()));
  return { protocol: group.protocol, read: [...read].toSorted() };
};
