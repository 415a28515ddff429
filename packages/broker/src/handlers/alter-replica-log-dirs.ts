// AlterReplicaLogDirs and DescribeLogDirs (KIP-113). A process has a single log directory, so a replica can
// only be "moved" to where it already is.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  alterReplicaLogDirsRequest,
  alterReplicaLogDirsResponse,
  newAlterReplicaLogDirPartitionResult,
  newAlterReplicaLogDirsResponse,
  newAlterReplicaLogDirTopicResult,
  type AlterReplicaLogDirsRequest,
  type AlterReplicaLogDirsResponse,
} from '@moldau/protocol/generated/alter-replica-log-dirs.ts';
import { alterReplicaLogDirsGuard } from './access/cluster-guards.ts';
import { defineApi, type Services } from './services.ts';

export const alterReplicaLogDirs = defineApi<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse>({
  request: alterReplicaLogDirsRequest,
  response: alterReplicaLogDirsResponse,
guard: alterReplicaLogDirsGuard,
  async handle(services, { connection }, { dirs }) {
    const work = buildAlterLogDirsResponse(services, dirs);
    for (;;) {
      const { done, value } = work.next();
      if (done === true) return value;
      await services.scheduler.yieldIfNeeded(connection);
    }
  },
});

/** The number of topics and partitions processed between yields. */
const ELEMENTS_PER_STEP = 500;

/** Builds the response incrementally. */
function* buildAlterLogDirsResponse(
  services: Services,
  dirs: AlterReplicaLogDirsRequest['dirs'],
): Generator<undefined, AlterReplicaLogDirsResponse> {
  // Keyed by topic and partition. If a partition is listed under two directories, the last one wins, as in
  // Kafka.
  const outcomes = new Map<string, Map<number, ErrorCode>>();
  let processed = 0;
  for (const { path, topics } of dirs) {
    for (const { name, partitions } of topics) {
      if (++processed % ELEMENTS_PER_STEP === 0) yield;
      const byPartition = outcomes.get(name) ?? new Map<number, ErrorCode>();
      outcomes.set(name, byPartition);
      for (const partition of partitions) {
        if (++processed % ELEMENTS_PER_STEP === 0) yield;
        byPartition.set(partition, checkReplicaMove(services, path, name, partition));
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

function checkReplicaMove(services: Services, path: string, topic: string, partition: number): ErrorCode {
  if (path !== services.dataDirectory) return ErrorCode.LOG_DIR_NOT_FOUND;
  const image = services.metadata.image.topics.get(topic)?.partitions[partition];
  if (image === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  return image.replicas.includes(services.brokerId) ? ErrorCode.NONE : ErrorCode.REPLICA_NOT_AVAILABLE;
}
