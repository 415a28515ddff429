// Admin examples: topics, offsets, configs, groups, records and the cluster.

import { RECENT } from '../../cluster-under-test.ts';
import type { Example } from '../example-fixture.ts';

export const topics: Example = async ({ kafka, lib, uniqueName }) => {
  const admin = kafka.admin();
  await admin.connect();
  const topic = uniqueName('admin');
  const results: unknown[] = [];
  const create = (): Promise<boolean> =>
    admin.createTopics({
      topics: [
        {
          topic,
          numPartitions: 2,
          replicationFactor: 1,
          configEntries: [{ name: 'cleanup.policy', value: 'compact' }],
        },
      ],
    });
  results.push(await create(), await create());
  results.push((await admin.listTopics()).includes(topic));
  await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] });
  const metadata = await admin.fetchTopicMetadata({ topics: [topic] });
  results.push(
    metadata.topics.map(({ name, partitions }) => [
      name === topic,
      partitions
        .map(({ partitionId, partitionErrorCode }) => `${partitionId} ${partitionErrorCode}`)
        .toSorted(),
      Object.keys(partitions[0]!).toSorted(),
    ]),
  );
  const described = await admin.describeConfigs({
    includeSynonyms: false,
    resources: [{ type: lib.ConfigResourceTypes.TOPIC, name: topic, configNames: ['cleanup.policy'] }],
  });
  results.push(
    described.resources.map(({ resourceType, errorCode, errorMessage, ...resource }) => ({
      resourceType,
      errorCode,
      errorMessage,
      configEntries: resource.configEntries.map(({ configName, configValue, isDefault }) => [
        configName,
        configValue,
        isDefault,
      ]),
    })),
  );
  await admin.alterConfigs({
    validateOnly: false,
    resources: [
      {
        type: lib.ConfigResourceTypes.TOPIC,
        name: topic,
        configEntries: [{ name: 'cleanup.policy', value: 'delete' }],
      },
    ],
  });
  const reassignments = await admin.listPartitionReassignments({ topics: [{ topic, partitions: [0, 1] }] });
  results.push(reassignments);
  await admin.deleteTopics({ topics: [topic] });
  await admin.disconnect();
  return results;
};

export const offsets: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic(2);
  const groupId = uniqueName('group');
  // Use recent timestamps, so that retention does not delete the records.
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({
    topic,
    messages: [1, 2, 3].map((second) => ({
      value: `v${second}`,
      partition: 0,
      timestamp: String(RECENT + second * 1_000),
    })),
  });
  await producer.disconnect();
  const admin = kafka.admin();
  await admin.connect();
  const byPartition = <T extends { partition: number }>(list: T[]): T[] =>
    list.toSorted((a, b) => a.partition - b.partition);
  const committed = async (): Promise<unknown> =>
    (await admin.fetchOffsets({ groupId, topics: [topic] })).map(({ partitions }) => byPartition(partitions));
  const results: unknown[] = [
    byPartition(await admin.fetchTopicOffsets(topic)),
    byPartition(await admin.fetchTopicOffsetsByTimestamp(topic, RECENT + 2_000)),
    byPartition(await admin.fetchTopicOffsetsByTimestamp(topic)),
    await committed(),
  ];
  await admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '2' }] });
  results.push(await committed());
  await admin.resetOffsets({ groupId, topic, earliest: true });
  // KafkaJS commits -2 for the earliest offset, and replaces it with a real offset when `resolveOffsets` is
  // set.
  const reset = await admin.fetchOffsets({ groupId, topics: [topic], resolveOffsets: true });
  results.push(reset.map(({ partitions }) => byPartition(partitions)));
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '2' }] });
  results.push(byPartition(await admin.fetchTopicOffsets(topic)));
  await admin.disconnect();
  return results;
};

export const groups: Example = async ({ kafka, lib, topic: newTopic, uniqueName }) => {
  const topic = await newTopic(2);
  const groupId = uniqueName('group');
  const admin = kafka.admin();
  await admin.connect();
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic] });
  const joined = Promise.withResolvers<void>();
  consumer.on(consumer.events.GROUP_JOIN, () => joined.resolve());
  await consumer.run({ eachMessage: async () => {} });
  await joined.promise;
  const results: unknown[] = [];
  const listed = await admin.listGroups();
  results.push(
    listed.groups.filter((group) => group.groupId === groupId).map(({ protocolType }) => protocolType),
  );
  const { groups: described } = await admin.describeGroups([groupId]);
  const [member] = described[0]!.members;
  results.push(described.map(({ protocol, protocolType, state }) => [protocol, protocolType, state]));
  const metadata = lib.AssignerProtocol.MemberMetadata.decode(member!.memberMetadata);
  const assignment = lib.AssignerProtocol.MemberAssignment.decode(member!.memberAssignment);
  results.push(metadata?.topics.length, Object.values(assignment!.assignment));
  const deleteError = await admin
    .deleteGroups([groupId])
    .catch((error: InstanceType<typeof lib.KafkaJSDeleteGroupsError>) => {
      const [group] = error.groups;
      return [error.name, group?.errorCode, (group?.error as { type?: string } | undefined)?.type];
    });
  results.push(deleteError);
  const running = await admin
    .setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '0' }] })
    .catch(({ name }: Error) => name);
  results.push(running);
  await consumer.disconnect();
  const deleted = await admin.deleteGroups([groupId]);
  results.push(deleted.map(({ errorCode }) => errorCode));
  const cluster = await admin.describeCluster();
  results.push(
    cluster.brokers.map((broker) => Object.keys(broker).toSorted())[0],
    typeof cluster.clusterId,
    typeof cluster.controller,
  );
  await admin.disconnect();
  return results;
};
