import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  describeLogDirsRequest,
  describeLogDirsResponse,
  newDescribeLogDirsPartition,
  newDescribeLogDirsResponse,
  newDescribeLogDirsResult,
  newDescribeLogDirsTopic,
  type DescribeLogDirsRequest,
  type DescribeLogDirsResponse,
} from '@moldau/protocol/generated/describe-log-dirs.ts';
import { DiskError } from '@moldau/runtime';
import { describeLogDirsGuard } from './access/cluster-guards.ts';
import { defineApi, type Services } from './services.ts';

export const describeLogDirs = defineApi<DescribeLogDirsRequest, DescribeLogDirsResponse>({
  request: describeLogDirsRequest,
  response: describeLogDirsResponse,
guard: describeLogDirsGuard,
  async handle(services, { connection }, { topics }) {
    const requested = topics === null ? undefined : new Map<string, ReadonlySet<number>>();
    for (const { topic, partitions } of topics ?? []) {
      const indexes = new Set<number>();
      requested?.set(topic, indexes);
      await services.scheduler.yieldIfNeeded(connection);
      await services.scheduler.forEach(connection, partitions, (index) => indexes.add(index));
    }
    const space = await getDiskSpace(services);
    const logDir = services.dataDirectory;
    const result =
      space === undefined
        ? newDescribeLogDirsResult({ logDir, errorCode: ErrorCode.KAFKA_STORAGE_ERROR })
        : newDescribeLogDirsResult({
            logDir,
            topics: describeTopics(services, requested),
            totalBytes: space.total,
            usableBytes: space.free,
          });
    // An offline log directory is how Kafka reports failed storage, so existing tools show these.
    const failed = ((await services.logs.checkHealth?.()) ?? []).map(({ location }) =>
      newDescribeLogDirsResult({ logDir: location, errorCode: ErrorCode.KAFKA_STORAGE_ERROR }),
    );
    return newDescribeLogDirsResponse({ results: [result, ...failed] });
  },
});

/** Returns undefined if the directory is missing or unreadable. */
async function getDiskSpace({ logs, logger }: Services): Promise<{ free: number; total: number } | undefined> {
  try {
    return await logs.space();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    logger.error({ event: 'storage.disk_space_unavailable', err: error }, 'failed to read the disk space of the log directory');
    return undefined;
  }
}

function describeTopics(services: Services, requested: ReadonlyMap<string, ReadonlySet<number>> | undefined) {
  const topics = [];
  for (const topic of services.metadata.image.topics.values()) {
    const indexes = requested?.get(topic.name);
    if (requested !== undefined && indexes === undefined) continue;
    const partitions = [];
    for (const [index, image] of topic.partitions.entries()) {
      const isReplica =
        image.replicas.includes(services.brokerId) && (indexes === undefined || indexes.has(index));
      const partition = isReplica ? services.partitions.get(topic.id, index) : undefined;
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
