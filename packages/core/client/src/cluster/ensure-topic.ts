// Creates a topic that a feature of the client needs, such as a schedule topic or a retry topic. The producer
// and the consumer cannot use the admin client, which is built on them.
//
// Invariant: the topic is never auto-created, because it would then get the broker's default configs.

import { backoff } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';
import { brokerError, KafkaError } from '../errors/kafka-error.ts';
import type { Cluster } from './cluster.ts';
import { cancellableSleep } from './wait.ts';

const MAX_REPLICATION_FACTOR = 3;
/** The request counts or names a broker that has left. */
const BROKER_DOWN_ERRORS: readonly number[] = [
  ErrorCode.INVALID_REPLICATION_FACTOR,
  ErrorCode.INVALID_REPLICA_ASSIGNMENT,
];
const api = { request: createTopicsRequest, response: createTopicsResponse };

/**
 * Creates a topic with one partition unless it exists. An existing topic needs no CREATE permission.
 *
 * @param timeout how long transient errors are retried, in ms
 * @param replicas the brokers of the partition, without those that the controller rejects because they are
 *   down. Default: the controller chooses them.
 * @throws KafkaError
 */
export async function ensureTopic(
  cluster: Cluster,
  name: string,
  configs: Readonly<Record<string, string>>,
  timeout: number,
  replicas?: readonly number[],
): Promise<void> {
  const { clock, random, retryBackoff } = cluster;
  const deadline = clock.monotonic() + timeout;
  let isAssignmentRejected = false;
  for (let failures = 1; ; failures++) {
    // Apache Kafka accepts a broker that is down. Omitting it there would lower the replication factor.
    const usable = replicas?.filter((id) => !isAssignmentRejected || cluster.image.brokers.has(id));
    try {
      if (!(await cluster.topics([name], { allowMissing: true, timeout })).has(name))
        await createTopic(cluster, name, configs, usable);
      return;
    } catch (error) {
      if (!(error instanceof KafkaError && error.retriable) || clock.monotonic() >= deadline) throw error;
      isAssignmentRejected ||= error.code === 'INVALID_REPLICA_ASSIGNMENT';
    }
    cluster.refreshMetadata().catch(() => {});
    await cancellableSleep(cluster, backoff(retryBackoff, failures, random), undefined, 'creating a topic');
  }
}

async function createTopic(
  cluster: Cluster,
  name: string,
  configs: Readonly<Record<string, string>>,
  replicas: readonly number[] = [],
): Promise<void> {
  const topic = newCreatableTopic({
    name,
    numPartitions: 1,
    replicationFactor: Math.min(MAX_REPLICATION_FACTOR, cluster.image.brokers.size),
    ...(replicas.length > 0 && {
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ partitionIndex: 0, brokerIds: [...replicas] }],
    }),
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
  });
  const request = newCreateTopicsRequest({ topics: [topic], timeoutMs: cluster.requestTimeout });
  const { message } = await cluster.request('controller', api, request);
  const { errorCode = ErrorCode.UNKNOWN_SERVER_ERROR, errorMessage = null } = message.topics[0] ?? {};
  if (errorCode === ErrorCode.NONE || errorCode === ErrorCode.TOPIC_ALREADY_EXISTS) return;
  throw brokerError(errorCode, {
    message: errorMessage,
    topic: name,
    ...(BROKER_DOWN_ERRORS.includes(errorCode) && { retriable: true }),
    hint: 'The client creates this topic when it first needs it. Allow that, or create the topic yourself.',
  });
}
