// DescribeTopicPartitions (KIP-966): describes topics in name order, one page of partitions at a time.
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import {
  describeTopicPartitionsRequest,
  describeTopicPartitionsResponse,
  newDescribeTopicPartitionsResponseCursor,
  newDescribeTopicPartitionsResponse,
  newDescribeTopicPartitionsResponsePartition,
  newDescribeTopicPartitionsResponseTopic,
  type DescribeTopicPartitionsRequest,
  type DescribeTopicPartitionsResponse,
} from '@moldau/protocol/messages/describe-topic-partitions';
import { AclOperation } from '@moldau/protocol/acls';
import type { TopicImage } from '../../metadata-image/image.ts';
import { validateTopicName } from '../../metadata-image/topic-name.ts';
import { defineApi } from '../define-api.ts';
import { authorizedTopicOperations, TOPIC_DENIAL, TOPIC_OPERATIONS } from '../guard.ts';
import { offlineReplicas } from '../metadata.ts';
import type { BrokerContext } from '../context.ts';

export const describeTopicPartitions = defineApi<
  DescribeTopicPartitionsRequest,
  DescribeTopicPartitionsResponse
>({
  request: describeTopicPartitionsRequest,
  response: describeTopicPartitionsResponse,
  async guard(acl, request) {
    const allowed: DescribeTopicPartitionsRequest['topics'] = [];
    const denials: DescribeTopicPartitionsResponse['topics'] = [];
    // An empty list means all topics, so replace it with the topics that the client may describe.
    const isAll = request.topics.length === 0;
    const names = isAll
      ? acl.broker.metadata.image.topics.keys()
      : request.topics.values().map(({ name }) => name);
    await acl.forEach(names, (name) => {
      if (acl.allowsTopic(AclOperation.DESCRIBE, name)) allowed.push({ name });
      else if (!isAll)
        denials.push(newDescribeTopicPartitionsResponseTopic({ name, errorCode: TOPIC_DENIAL.errorCode }));
    });
    if (allowed.length === 0) return { denied: newDescribeTopicPartitionsResponse({ topics: denials }) };
    return {
      allowed: { ...request, topics: allowed },
      finish(response) {
        for (const topic of response.topics)
          topic.topicAuthorizedOperations = authorizedTopicOperations(acl, topic.name ?? '');
        response.topics = response.topics.concat(denials);
      },
    };
  },
  async handle(broker, { connection }, request) {
    const { topics } = broker.metadata.image;
    const cursor = request.cursor;
    const response = newDescribeTopicPartitionsResponse();
    // As in Kafka, an unknown topic does not count towards the request's `responsePartitionLimit`. An unknown
    // topic does count as one partition towards the broker's `max.request.partition.size.limit`.
    let remainingBrokerLimit = broker.config.maxRequestPartitionSizeLimit;
    let remaining = Math.max(
      1,
      Math.min(request.responsePartitionLimit, broker.config.maxRequestPartitionSizeLimit),
    );
    const names = await smallestNames(
      request.topics.length === 0 ? topics.keys() : request.topics.values().map(({ name }) => name),
      cursor?.topicName ?? '',
      Math.min(remaining + request.topics.length, remainingBrokerLimit) + 1,
      () => broker.scheduler.yieldIfNeeded(connection),
    );
    for (const name of names) {
      if (remaining === 0) {
        response.nextCursor = newDescribeTopicPartitionsResponseCursor({
          topicName: name,
          partitionIndex: 0,
        });
        break;
      }
      const topic = topics.get(name);
      if (topic === undefined) {
        const errorCode =
          validateTopicName(name) === undefined
            ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            : ErrorCode.INVALID_TOPIC_EXCEPTION;
        response.topics.push(newDescribeTopicPartitionsResponseTopic({ name, errorCode }));
        remainingBrokerLimit -= 1;
        remaining = Math.min(remaining, remainingBrokerLimit);
        continue;
      }
      const first = cursor !== null && cursor.topicName === name ? Math.max(0, cursor.partitionIndex) : 0;
      const end = Math.min(topic.partitions.length, first + remaining);
      response.topics.push(describeTopicPage(broker, topic, first, end));
      remaining -= Math.max(0, end - first);
      remainingBrokerLimit -= Math.max(0, end - first);
      if (end < topic.partitions.length) {
        response.nextCursor = newDescribeTopicPartitionsResponseCursor({
          topicName: name,
          partitionIndex: end,
        });
        break;
      }
    }
    return response;
  },
});

/** Returns the `limit` smallest distinct names that are not less than `from`, sorted. */
async function smallestNames(
  names: Iterable<string>,
  from: string,
  limit: number,
  yieldIfNeeded: () => Promise<void> | undefined,
): Promise<string[]> {
  let candidates = new Set<string>();
  const takeSmallest = (): string[] => [...candidates].sort().slice(0, limit);
  for (const name of names) {
    if (name < from) continue;
    candidates.add(name);
    if (candidates.size < 2 * limit) continue;
    candidates = new Set(takeSmallest());
    await yieldIfNeeded();
  }
  return takeSmallest();
}

function describeTopicPage(broker: BrokerContext, topic: TopicImage, first: number, end: number) {
  return newDescribeTopicPartitionsResponseTopic({
    name: topic.name,
    topicId: uuidFromString(topic.id),
    isInternal: topic.internal,
    partitions: topic.partitions.slice(first, end).map((partition, i) =>
      newDescribeTopicPartitionsResponsePartition({
        partitionIndex: first + i,
        errorCode: partition.leader < 0 ? ErrorCode.LEADER_NOT_AVAILABLE : ErrorCode.NONE,
        leaderId: partition.leader,
        leaderEpoch: partition.leaderEpoch,
        replicaNodes: [...partition.replicas],
        isrNodes: [...partition.isr],
        offlineReplicas: offlineReplicas(broker, topic, first + i),
        eligibleLeaderReplicas: [],
        lastKnownElr: [],
      }),
    ),
    topicAuthorizedOperations: TOPIC_OPERATIONS,
  });
}
