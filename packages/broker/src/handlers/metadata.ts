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
import { reachedBrokers } from '../image/broker-endpoint.ts';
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
  pieces: {
    levels: [{ asked: 'topics', answered: 'topics', by: ['name', 'topicId'] }],
    size: 50,
  },
  async handle(services, context, request) {
    const topics = await describeAsked(services, context, request);
    const image = services.metadata.image;
    return newMetadataResponse({
      brokers: reachedBrokers(image.brokers, context.connection.listener).map(({ id, host, port, rack }) =>
        newMetadataResponseBroker({ nodeId: id, host, port, rack }),
      ),
      clusterId: image.clusterId,
      controllerId: controllerOf(image),
      topics,
      ...(request.includeClusterAuthorizedOperations
        ? { clusterAuthorizedOperations: CLUSTER_OPERATIONS }
        : {}),
    });
  },
});

async function describeAsked(
  services: Services,
  context: RequestContext,
  request: MetadataRequest,
): Promise<MetadataResponseTopic[]> {
  const all =
    request.topics === null || (request.topics.length === 0 && context.apiVersion < NULL_MEANS_ALL_VERSION);
  if (all) {
    const topics: MetadataResponseTopic[] = [];
    for (const topic of services.metadata.image.topics.values()) {
      await services.turns.pause(context.connection);
      topics.push(describe(services, topic, request));
    }
    return topics;
  }
  // Versions without this field decode it as true.
  const mayCreate = request.allowAutoTopicCreation && services.settings.autoCreateTopicsEnable;
  const named = request.topics ?? [];
  if (
    context.apiVersion < TOPIC_IDS_VERSION &&
    named.some(({ name, topicId }) => name === null || !isZeroUuid(topicId))
  ) {
    return named.map(({ name }) =>
      newMetadataResponseTopic({ errorCode: ErrorCode.INVALID_REQUEST, name: name ?? '' }),
    );
  }
  const topics: MetadataResponseTopic[] = [];
  for (const asked of named) topics.push(await describeOne(services, context, asked, request, mayCreate));
  return topics;
}

async function describeOne(
  services: Services,
  context: RequestContext,
  asked: MetadataRequestTopic,
  request: MetadataRequest,
  mayCreate: boolean,
): Promise<MetadataResponseTopic> {
  const askedName = requestedName(asked);
  if (askedName === null) {
    const name = services.metadata.image.topicNamesById.get(uuidToString(asked.topicId));
    const topic = name === undefined ? undefined : services.metadata.image.topics.get(name);
    if (topic !== undefined) return describe(services, topic, request);
    return newMetadataResponseTopic({
      errorCode: ErrorCode.UNKNOWN_TOPIC_ID,
      name: null,
      topicId: asked.topicId,
    });
  }
  const topic = services.metadata.image.topics.get(askedName);
  if (topic !== undefined) return describe(services, topic, request);
  // The guard skips this check for a topic that exists, and the topic may have been deleted since.
  const isAuthorized = services.access.mayCreateTopic(context, askedName);
  const quota = services.mutationQuotas.for(context, true);
  const error = await autoCreateTopic(services, askedName, mayCreate && isAuthorized, quota);
  const created = services.metadata.image.topics.get(askedName);
  return created === undefined
    ? newMetadataResponseTopic({ errorCode: error, name: askedName })
    : describe(services, created, request);
}

function describe(services: Services, topic: TopicImage, request: MetadataRequest): MetadataResponseTopic {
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
  const damaged = partitions.get(topic.id, index)?.log.damage !== undefined;
  return damaged ? [...topic.partitions[index]!.replicas] : [];
}

/** Returns the lowest broker ID, which is reported as the controller, or -1 if no broker is registered. */
export function controllerOf(image: MetadataImage): number {
  return image.brokers.size === 0 ? -1 : Math.min(...image.brokers.keys());
}
