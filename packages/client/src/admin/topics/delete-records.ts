// DeleteRecords (KIP-107) deletes the records before an offset. It is sent to each partition leader.

import { ErrorCode } from '@moldau/protocol';
import {
  deleteRecordsRequest,
  deleteRecordsResponse,
  newDeleteRecordsRequest,
} from '@moldau/protocol/generated/delete-records.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, integerFrom, partitionKey, topicName, type TopicName } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { toLeaders, unknownTopic } from '../core/routes.ts';

export interface RecordsBefore {
  readonly topic: TopicName;
  readonly partition: number;
  /** The offset of the first record to keep, or `end` to delete all records. */
  readonly before: number | 'end';
}

/** The offset value that selects the high watermark. */
const HIGH_WATERMARK = -1;
const api = { request: deleteRecordsRequest, response: deleteRecordsResponse };

/**
 * Per-partition errors: OFFSET_OUT_OF_RANGE (past the end), POLICY_VIOLATION (the cleanup policy lacks
 * `delete`), UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED.
 */
export function deleteRecords(
  door: AdminDoor,
): OneOrMany<RecordsBefore, { readonly startOffset: number }, CallOptions, TopicPartition> {
  return oneOrMany(async (removals, options = {}) => {
    const items = removals.map(({ topic, partition, before }) => ({
      topic: topicName(topic),
      partition: integerFrom(partition, 0, '`partition`'),
      offset: before === 'end' ? HIGH_WATERMARK : integerFrom(before, 0, '`before`'),
    }));
    const results = await askEach(
      door,
      {
        what: 'deleting records',
        items,
        route: toLeaders(door, (item) => item),
        send: async (target, some, request) => {
          const topics = Array.from(
            groupBy(some, ({ topic }) => topic),
            ([name, those]) => ({
              name,
              partitions: those.map(({ partition, offset }) => ({ partitionIndex: partition, offset })),
            }),
          );
          const message = newDeleteRecordsRequest({ topics, timeoutMs: request.timeout });
          const answer = await door.ask(target, api, message, request);
          const found = new Map(
            answer.message.topics.flatMap(({ name, partitions }) =>
              partitions.map(
                (partition) => [partitionKey(name, partition.partitionIndex), partition] as const,
              ),
            ),
          );
          return some.map(({ topic, partition }) => {
            const result = found.get(partitionKey(topic, partition));
            if (result?.errorCode === 0) return { value: { startOffset: result.lowWatermark } };
            if (result?.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return unknownTopic(door, topic);
            return { errorCode: result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR };
          });
        },
        place: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    );
    return results.mapItems(({ topic, partition }) => ({ topic, partition }));
  });
}
