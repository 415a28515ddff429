// Metadata: returns the brokers and the partition leaders of the requested topics. Creates missing topics if
// both the request and the broker config allow it.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  metadataRequest,
  metadataResponse,
  newMetadataResponse,
  newMetadataResponseBroker,
  newMetadataResponsePartition,
  newMetadataResponseTopic,
  type MetadataRequest,
  type MetadataRequestTopic,
  type MetadataResponse,
  type MetadataResponseTopic,
} from '@moldau/protocol/generated/metadata.ts';
import { isZeroUuid, uuidFromString, uuidToString } from '@moldau/protocol';
import { listBrokerNodes } from '../image/broker-endpoint.ts';
import type { MetadataImage, TopicImage } from '../image/image.ts';
import { metadataGuard, requestedName, TOPIC_IDS_VERSION } from './access/metadata-guard.ts';
import { CLUSTER_OPERATIONS, TOPIC_OPERATIONS } from './authorized-operations.ts';
import { autoCreateTopic } from './auto-create-topic.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';

/** From this version, an empty list means no topics. Before, it meant all topics. */
const NULL_MEANS_ALL_VERSION = 1;

export const metadata = defineApi<MetadataRequest, MetadataResponse>({
  request: metadataRequest,
  response: metadataResponse,
guard: metadataGuard,
  chunking: {
    levels: [{ requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] }],
    size: 50,
  },
  async handle(services, context, request) {
    const topics = await describeRequestedTopics(services, context, request);
    const image = services.metadata.image;
    return newMetadataResponse({
      brokers: listBrokerNodes(image.brokers, context.connection.listener).map(({ id, host, port, rack }) =>
        newMetadataResponseBroker({ nodeId: id, host, port, rack }),
      ),
      clusterId: image.clusterId,
      controllerId: getControllerId(image),
      topics,
      ...(request.includeClusterAuthorizedOperations
        ? { clusterAuthorizedOperations: CLUSTER_OPERATIONS }
        : {}),
    });
  },
});

async function describeRequestedTopics(
  services: Services,
  context: RequestContext,
  request: MetadataRequest,
): Promise<MetadataResponseTopic[]> {
  const all =
    request.topics === null || (request.topics.length === 0 && context.apiVersion < NULL_MEANS_ALL_VERSION);
  if (all) {
    const topics: MetadataResponseTopic[] = [];
    for (const topic of services.metadata.image.topics.values()) {
      await services.scheduler.yieldIfNeeded(context.connection);
      topics.push(describeTopic(services, topic, request));
    }
    return topics;
  }
  // Versions without this field decode it as true.
  const mayCreate = request.allowAutoTopicCreation && services.config.autoCreateTopicsEnable;
  const requestedTopics = request.topics ?? [];
  if (
    context.apiVersion < TOPIC_IDS_VERSION &&
    requestedTopics.some(({ name, topicId }) => name === null || !isZeroUuid(topicId))
  ) {
    return requestedTopics.map(({ name }) =>
      newMetadataResponseTopic({ errorCode: ErrorCode.INVALID_REQUEST, name: name ?? '' }),
    );
  }
  const topics: MetadataResponseTopic[] = [];
  for (const requested of requestedTopics) topics.push(await describeRequestedTopic(services, context, requested, request, mayCreate));
  return topics;
}

async function describeRequestedTopic(
  services: Services,
  context: RequestContext,
  requested: MetadataRequestTopic,
  request: MetadataRequest,
  mayCreate: boolean,
): Promise<MetadataResponseTopic> {
  const topicName = requestedName(requested);
  if (topicName === null) {
    const name = services.metadata.image.topicNamesById.get(uuidToString(requested.topicId));
    const topic = name === undefined ? undefined : services.metadata.image.topics.get(name);
    if (topic !== undefined) return describeTopic(services, topic, request);
    return newMetadataResponseTopic({
      errorCode: ErrorCode.UNKNOWN_TOPIC_ID,
      name: null,
      topicId: requested.topicId,
    });
  }
  const topic = services.metadata.image.topics.get(topicName);
  if (topic !== undefined) return describeTopic(services, topic, request);
  // The guard skips this check for a topic that exists, and the topic may have been deleted since.
  const isAuthorized = services.access.canCreateTopic(context, topicName);
  const quota = services.mutationQuotas.forRequest(context, true);
  const error = await autoCreateTopic(services, topicName, mayCreate && isAuthorized, quota);
  const created = services.metadata.image.topics.get(topicName);
  return created === undefined
    ? newMetadataResponseTopic({ errorCode: error, name: topicName })
    : describeTopic(services, created, request);
}

function describeTopic(services: Services, topic: TopicImage, request: MetadataRequest): MetadataResponseTopic {
  return newMetadataResponseTopic({
    name: topic.name,
    topicId: uuidFromString(topic.id),
    isInternal: topic.internal,
    partitions: topic.partitions.map((partition, index) =>
      newMetadataResponsePartition({
        errorCode: partition.leader < 0 ? ErrorCode.LEADER_NOT_AVAILABLE : ErrorCode.NONE,
        partitionIndex: index,
        leaderId: partition.leader,
        leaderEpoch: partition.leaderEpoch,
        replicaNodes: [...partition.replicas],
        isrNodes: [...partition.isr],
        offlineReplicas: offlineReplicas(services, topic, index),
      }),
    ),
    ...(request.includeTopicAuthorizedOperations ? { topicAuthorizedOperations: TOPIC_OPERATIONS } : {}),
  });
}

/** If the partition is corrupt, all replicas are offline, because they share the same files. */
export function offlineReplicas({ partitions }: Services, topic: TopicImage, index: number): number[] {
  const isCorrupt = partitions.get(topic.id, index)?.log.offlineError !== undefined;
  return isCorrupt ? [...topic.partitions[index]!.replicas] : [];
}

/** Returns the lowest broker ID, which is reported as the controller, or -1 if no broker is registered. */
export function getControllerId(image: MetadataImage): number {
  return image.brokers.size === 0 ? -1 : Math.min(...image.brokers.keys());
}
