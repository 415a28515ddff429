// AlterReplicaLogDirs and DescribeLogDirs (KIP-113). A process has a single log directory, so a replica can
// only be "moved" to where it already is.
import {
  alterReplicaLogDirsRequest,
  type AlterReplicaLogDirsRequest,
  alterReplicaLogDirsResponse,
  type AlterReplicaLogDirsResponse,
  newAlterReplicaLogDirPartitionResult,
  newAlterReplicaLogDirsResponse,
  newAlterReplicaLogDirTopicResult,
} from '@moldau/protocol/messages/alter-replica-log-dirs';
import {
  describeLogDirsRequest,
  type DescribeLogDirsRequest,
  describeLogDirsResponse,
  type DescribeLogDirsResponse,
  newDescribeLogDirsPartition,
  newDescribeLogDirsResponse,
  newDescribeLogDirsResult,
  newDescribeLogDirsTopic,
} from '@moldau/protocol/messages/describe-log-dirs';
import { ErrorCode } from '@moldau/protocol';
import { DiskError } from '@moldau/runtime';
import { AclOperation } from '@moldau/protocol/acls';
import type { BrokerContext, RequestContext } from '../context.ts';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { CLUSTER_DENIAL, requireClusterOperation } from '../guard.ts';

export const alterReplicaLogDirs = defineApi<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse>({
  request: alterReplicaLogDirsRequest,
  response: alterReplicaLogDirsResponse,
  guard: requireClusterOperation(AclOperation.ALTER, (request, { broker, context }) =>
    respond(broker, context, request, () => CLUSTER_DENIAL.errorCode),
  ),
  audit: (_, { results }) => [
    {
      action: 'topic.alter-log-dir',
      resources: listNames(results, ({ topicName, partitions }) =>
        listNames(partitions, (each) => succeeded(each) && `${topicName}-${each.partitionIndex}`),
      ),
    },
  ],
  handle: (broker, context, request) =>
    respond(broker, context, request, (...move) => checkReplicaMove(broker, ...move)),
});

type CheckMove = (path: string, topic: string, partition: number) => ErrorCode;

async function respond(
  { scheduler }: BrokerContext,
  { connection }: RequestContext,
  { dirs }: AlterReplicaLogDirsRequest,
  check: CheckMove,
): Promise<AlterReplicaLogDirsResponse> {
  const work = buildAlterLogDirsResponse(dirs, check);
  for (;;) {
    const { done, value } = work.next();
    if (done === true) return value;
    await scheduler.yieldIfNeeded(connection);
  }
}

/** The number of topics and partitions processed between yields. */
const ELEMENTS_PER_STEP = 500;

/** Builds the response incrementally. */
function* buildAlterLogDirsResponse(
  dirs: AlterReplicaLogDirsRequest['dirs'],
  check: CheckMove,
): Generator<undefined, AlterReplicaLogDirsResponse> {
  // The error codes by topic and partition. If a partition is listed under two directories, the last one
  // wins, as in Kafka.
  const outcomes = new Map<string, Map<number, ErrorCode>>();
  let processed = 0;
  for (const { path, topics } of dirs) {
    for (const { name, partitions } of topics) {
      if (++processed % ELEMENTS_PER_STEP === 0) yield;
      const byPartition = outcomes.get(name) ?? new Map<number, ErrorCode>();
      outcomes.set(name, byPartition);
      for (const partition of partitions) {
        if (++processed % ELEMENTS_PER_STEP === 0) yield;
        byPartition.set(partition, check(path, name, partition));
      }
    }
  }
  const response = newAlterReplicaLogDirsResponse();
  for (const [topicName, byPartition] of outcomes) {
    const result = newAlterReplicaLogDirTopicResult({ topicName });
    response.results.push(result);
    if (++processed % ELEMENTS_PER_STEP === 0) yield;
    for (const [partitionIndex, errorCode] of byPartition) {
      if (++processed % ELEMENTS_PER_STEP === 0) yield;
      result.partitions.push(newAlterReplicaLogDirPartitionResult({ partitionIndex, errorCode }));
    }
  }
  return response;
}

function checkReplicaMove(broker: BrokerContext, path: string, topic: string, partition: number): ErrorCode {
  if (path !== broker.logDir) return ErrorCode.LOG_DIR_NOT_FOUND;
  const image = broker.metadata.image.topics.get(topic)?.partitions[partition];
  if (image === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  return image.replicas.includes(broker.brokerId) ? ErrorCode.NONE : ErrorCode.REPLICA_NOT_AVAILABLE;
}

export const describeLogDirs = defineApi<DescribeLogDirsRequest, DescribeLogDirsResponse>({
  request: describeLogDirsRequest,
  response: describeLogDirsResponse,
  guard: requireClusterOperation(AclOperation.DESCRIBE, () =>
    newDescribeLogDirsResponse({ errorCode: CLUSTER_DENIAL.errorCode }),
  ),
  async handle(broker, { connection }, { topics }) {
    const requested = topics === null ? undefined : new Map<string, ReadonlySet<number>>();
    for (const { topic, partitions } of topics ?? []) {
      const indexes = new Set<number>();
      requested?.set(topic, indexes);
      await broker.scheduler.yieldIfNeeded(connection);
      await broker.scheduler.forEach(connection, partitions, (index) => indexes.add(index));
    }
    const space = await getDiskSpace(broker);
    const logDir = broker.logDir;
    const result =
      space === undefined
        ? newDescribeLogDirsResult({ logDir, errorCode: ErrorCode.KAFKA_STORAGE_ERROR })
        : newDescribeLogDirsResult({
            logDir,
            topics: describeTopics(broker, requested),
            totalBytes: space.total,
            usableBytes: space.free,
          });
    // Report each failed storage location as an offline log directory, as Kafka does, so that existing tools
    // show the failure.
    const failed = ((await broker.logs.checkHealth?.()) ?? []).map(({ location }) =>
      newDescribeLogDirsResult({ logDir: location, errorCode: ErrorCode.KAFKA_STORAGE_ERROR }),
    );
    return newDescribeLogDirsResponse({ results: [result, ...failed] });
  },
});

/**
 * Returns the free and total disk space of the log directory, or undefined if the directory is missing or
 * unreadable.
 */
async function getDiskSpace({
  logs,
  logger,
}: BrokerContext): Promise<{ free: number; total: number } | undefined> {
  try {
    return await logs.space();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    logger.error(
      { event: 'storage.disk_space_unavailable', err: error },
      'failed to read the disk space of the log directory',
    );
    return undefined;
  }
}

function describeTopics(
  broker: BrokerContext,
  requested: ReadonlyMap<string, ReadonlySet<number>> | undefined,
) {
  const topics = [];
  for (const topic of broker.metadata.image.topics.values()) {
    const indexes = requested?.get(topic.name);
    if (requested !== undefined && indexes === undefined) continue;
    const partitions = [];
    for (const [index, image] of topic.partitions.entries()) {
      const isRequestedReplica =
        image.replicas.includes(broker.brokerId) && (indexes === undefined || indexes.has(index));
      const partition = isRequestedReplica ? broker.partitions.get(topic.id, index) : undefined;
      if (partition !== undefined) {
        partitions.push(
          newDescribeLogDirsPartition({ partitionIndex: index, partitionSize: partition.log.sizeInBytes }),
        );
      }
    }
    if (partitions.length > 0) topics.push(newDescribeLogDirsTopic({ name: topic.name, partitions }));
  }
  return topics;
}
