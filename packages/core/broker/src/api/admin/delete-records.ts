// DeleteRecords (KIP-107): advances the log start offset of partitions.
import { ErrorCode } from '@moldau/protocol';
import {
  deleteRecordsRequest,
  deleteRecordsResponse,
  newDeleteRecordsPartitionResult,
  newDeleteRecordsResponse,
  newDeleteRecordsTopicResult,
  type DeleteRecordsPartitionResult,
  type DeleteRecordsRequest,
  type DeleteRecordsResponse,
} from '@moldau/protocol/messages/delete-records';
import { AclOperation } from '@moldau/protocol/acls';
import { LogError } from '../../storage/partition-log.ts';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { splitByAccess, TOPIC_DENIAL } from '../guard.ts';
import { findLeaderPartition } from '../leader-partition.ts';
import type { BrokerContext } from '../context.ts';

/** The offset that means "up to the high watermark". */
const HIGH_WATERMARK = -1;

export const deleteRecords = defineApi<DeleteRecordsRequest, DeleteRecordsResponse>({
  request: deleteRecordsRequest,
  response: deleteRecordsResponse,
  guard(acl, request) {
    const { allowed, denied } = splitByAccess(request.topics, ({ name }) =>
      acl.allowsTopic(AclOperation.DELETE, name),
    );
    const denials = denied.map(({ name, partitions }) =>
      newDeleteRecordsTopicResult({
        name,
        partitions: partitions.map(({ partitionIndex }) =>
          newDeleteRecordsPartitionResult({
            partitionIndex,
            errorCode: TOPIC_DENIAL.errorCode,
            lowWatermark: -1,
          }),
        ),
      }),
    );
    return {
      allowed: { ...request, topics: allowed },
      finish: ({ topics }) => void topics.push(...denials),
    };
  },
  audit: (_, { topics }) => [
    {
      action: 'topic.delete-records',
      resources: listNames(topics, ({ name, partitions }) =>
        listNames(partitions, (each) => succeeded(each) && `${name}-${each.partitionIndex}`),
      ),
    },
  ],
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 100,
  },
  async handle(broker, _context, request) {
    const response = newDeleteRecordsResponse();
    for (const topic of request.topics) {
      const partitions = await Promise.all(
        topic.partitions.map((requested) =>
          deleteBefore(broker, topic.name, requested.partitionIndex, requested.offset),
        ),
      );
      response.topics.push(newDeleteRecordsTopicResult({ name: topic.name, partitions }));
    }
    return response;
  },
});

async function deleteBefore(
  broker: BrokerContext,
  topic: string,
  partitionIndex: number,
  offset: number,
): Promise<DeleteRecordsPartitionResult> {
  const failed = (errorCode: ErrorCode) =>
    newDeleteRecordsPartitionResult({ partitionIndex, errorCode, lowWatermark: -1 });
  const resolved = findLeaderPartition(broker, topic, partitionIndex);
  if (resolved.partition === undefined) return failed(resolved.error);
  const { partition } = resolved;
  if (resolved.topic.internal || !partition.config.log.deletes) return failed(ErrorCode.POLICY_VIOLATION);
  if (broker.metadata.image.mirroredTopics.has(topic)) return failed(ErrorCode.POLICY_VIOLATION);
  const target = offset === HIGH_WATERMARK ? partition.highWatermark : offset;
  const isInRange = target >= 0 && target <= partition.highWatermark;
  try {
    if (isInRange && target > partition.logStartOffset) await partition.log.deleteBefore(target);
    // Without a fenced write, a former leader would respond from its outdated high watermark.
    else await partition.log.confirmLeadership?.();
    if (!isInRange) return failed(ErrorCode.OFFSET_OUT_OF_RANGE);
    return newDeleteRecordsPartitionResult({ partitionIndex, lowWatermark: partition.logStartOffset });
  } catch (error) {
    if (!(error instanceof LogError)) throw error;
    if (error.code === 'FENCED') return failed(ErrorCode.NOT_LEADER_OR_FOLLOWER);
    broker.logger.error(
      { event: 'partition.delete_records_failed', topic, partition: partitionIndex, err: error },
      'failed to delete records',
    );
    return failed(ErrorCode.KAFKA_STORAGE_ERROR);
  }
}
