// DeleteRecords (KIP-107) deletes the records before an offset. It is sent to each partition leader.

import { ErrorCode } from '@moldau/protocol';
import {
  deleteRecordsRequest,
  deleteRecordsResponse,
  newDeleteRecordsRequest,
} from '@moldau/protocol/generated/delete-records.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, requireInteger, partitionKey, topicName, type TopicName } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { routeToLeaders, unknownTopic } from '../core/routes.ts';

export interface RecordsToDelete {
  readonly topic: TopicName;
  readonly partition: number;
  /** The offset of the first record to keep, or `end` to delete all records. */
  readonly before: number | 'end';
}

/** The offset value that selects the high watermark. */
const HIGH_WATERMARK = -1;
const deleteRecordsApi = { request: deleteRecordsRequest, response: deleteRecordsResponse };

/**
 * Per-partition errors: OFFSET_OUT_OF_RANGE (past the end), POLICY_VIOLATION (the cleanup policy lacks
 * `delete`), UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED.
 */
export function deleteRecords(
  context: AdminContext,
): OneOrMany<RecordsToDelete, { readonly startOffset: number }, CallOptions, TopicPartition> {
  return oneOrMany(async (removals, options = {}) => {
    const items = removals.map(({ topic, partition, before }) => ({
      topic: topicName(topic),
      partition: requireInteger(partition, 0, '`partition`'),
      offset: before === 'end' ? HIGH_WATERMARK : requireInteger(before, 0, '`before`'),
    }));
    const results = await executeBatch(
      context,
      {
        description: 'deleting records',
        items,
        route: routeToLeaders(context, (item) => item),
        send: async (target, batch, request) => {
          const topics = Array.from(
            groupBy(batch, ({ topic }) => topic),
            ([name, entries]) => ({
              name,
              partitions: entries.map(({ partition, offset }) => ({ partitionIndex: partition, offset })),
            }),
          );
          const message = newDeleteRecordsRequest({ topics, timeoutMs: request.timeout });
          const response = await context.request(target, deleteRecordsApi, message, request);
          const found = new Map(
            response.message.topics.flatMap(({ name, partitions }) =>
              partitions.map(
                (partition) => [partitionKey(name, partition.partitionIndex), partition] as const,
              ),
            ),
          );
          return batch.map(({ topic, partition }) => {
            const result = found.get(partitionKey(topic, partition));
            if (result?.errorCode === 0) return { value: { startOffset: result.lowWatermark } };
            if (result?.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return unknownTopic(context, topic);
            return { errorCode: result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR };
          });
        },
        errorDetails: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    );
    return results.mapItems(({ topic, partition }) => ({ topic, partition }));
  });
}
