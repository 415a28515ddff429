// Routing of items to partition leaders, group coordinators and transaction coordinators.

import { ErrorCode } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/generated/find-coordinator.ts';
import type { CoordinatorType, RequestOptions, TopicInfo } from '../../cluster/cluster.ts';
import type { TopicPartition } from '../../record.ts';
import type { Route } from './ask-each.ts';
import type { AdminContext } from './door.ts';

const KEY_TYPE: Readonly<Record<CoordinatorType, number>> = { group: 0, transaction: 1, share: 2 };

/** The first FindCoordinator version that accepts multiple keys (KIP-699, Kafka 3.0). */
const BATCHED_FIND_COORDINATOR = 4;

/**
 * Routes each item to the leader of its partition. An unknown topic or a partition without a leader gives an
 * error.
 */
export function routeToLeaders<Item>(
  context: AdminContext,
  getPartition: (item: Item) => TopicPartition,
): (items: readonly Item[], options: RequestOptions) => Promise<Route[]> {
  return async (items, options) => {
    const names = [...new Set(items.map((item) => getPartition(item).topic))];
    const topics = await getTopicMetadata(context, names, options);
    return items.map((item) => {
      const { topic, partition } = getPartition(item);
      const found = topics.get(topic)?.partitions[partition];
      if (found === undefined) return unknownTopic(context, topic);
      return found.leader < 0
        ? { errorCode: ErrorCode.LEADER_NOT_AVAILABLE, message: 'the partition has no leader' }
        : { target: found.leader };
    });
  };
}

/** Returns the metadata of the topics. Unknown topics are omitted. */
export function getTopicMetadata(
  context: AdminContext,
  names: readonly string[],
  options: RequestOptions,
): Promise<ReadonlyMap<string, TopicInfo>> {
  return context.cluster.topics(names, { ...options, allowMissing: true, autoCreate: false });
}

/** Returns UNKNOWN_TOPIC_OR_PARTITION, marked for retry if this client created the topic recently. */
export function unknownTopic(context: AdminContext, topic: string): { errorCode: number; retry: boolean } {
  return { errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, retry: context.isNewTopic(topic) };
}

/**
 * Routes each item to its coordinator. From Kafka 3.0, several keys are resolved in one request, so that
 * items with the same coordinator can be batched. A single key uses the coordinator cache.
 */
export function routeToCoordinators<Item>(
  context: AdminContext,
  coordinator: CoordinatorType,
  getKey: (item: Item) => string,
): (items: readonly Item[], options: RequestOptions) => Promise<readonly Route[]> {
  return async (items, options) => {
    const routeByKey = (item: Item): Route => ({ target: { coordinator, key: getKey(item) } });
    const version = items.length > 1 ? await context.cluster.version('any', findCoordinatorApi, options) : 0;
    if (version === undefined || version < BATCHED_FIND_COORDINATOR) return items.map(routeByKey);
    const keys = [...new Set(items.map(getKey))];
    const { message } = await context.request(
      'any',
      findCoordinatorApi,
      newFindCoordinatorRequest({ keyType: KEY_TYPE[coordinator], coordinatorKeys: keys }),
      { ...options, minVersion: BATCHED_FIND_COORDINATOR },
    );
    const found = new Map(message.coordinators.map((response) => [response.key, response]));
    return items.map((item) => {
      const response = found.get(getKey(item));
      if (response === undefined) return { errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE };
      if (response.errorCode !== 0) return { errorCode: response.errorCode, message: response.errorMessage };
      return context.cluster.image.brokers.has(response.nodeId) ? { target: response.nodeId } : routeByKey(item);
    });
  };
}

const findCoordinatorApi = { request: findCoordinatorRequest, response: findCoordinatorResponse };
