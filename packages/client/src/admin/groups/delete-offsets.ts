// OffsetDelete (KIP-496, Kafka 2.4).

import { ErrorCode } from '@moldau/protocol';
import {
  newOffsetDeleteRequest,
  offsetDeleteRequest,
  offsetDeleteResponse,
} from '@moldau/protocol/generated/offset-delete.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, requireNonEmpty, partitionKey } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import type { Results } from '../core/results.ts';

const offsetDeleteApi = { request: offsetDeleteRequest, response: offsetDeleteResponse };

export function deleteOffsets(
  context: AdminContext,
  group: string,
  partitions: readonly TopicPartition[],
  options: CallOptions = {},
): Promise<Results<TopicPartition, void>> {
  const key = requireNonEmpty(group, 'a group id');
  return executeBatch<TopicPartition, void>(
    context,
    {
      description: `deleting offsets of group ${key}`,
      items: partitions,
      route: (batch) => Promise.resolve(batch.map(() => ({ target: { coordinator: 'group', key } }))),
      onRetry: (_, errorCode) => {
        if (errorCode === ErrorCode.NOT_COORDINATOR) context.cluster.invalidateCoordinator('group', key);
      },
      send: async (target, batch, request) => {
        const topics = Array.from(
          groupBy(batch, ({ topic }) => topic),
          ([name, entries]) => ({
            name,
            partitions: entries.map(({ partition }) => ({ partitionIndex: partition })),
          }),
        );
        const { message } = await context.request(
          target,
          offsetDeleteApi,
          newOffsetDeleteRequest({ groupId: key, topics }),
          request,
        );
        if (message.errorCode !== 0) return batch.map(() => ({ errorCode: message.errorCode }));
        const codes = new Map(
          message.topics.flatMap(({ name, partitions: responses }) =>
            responses.map(
              ({ partitionIndex, errorCode }) => [partitionKey(name, partitionIndex), errorCode] as const,
            ),
          ),
        );
        return batch.map(({ topic, partition }) => {
          const errorCode = codes.get(partitionKey(topic, partition)) ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return errorCode === 0 ? { value: undefined } : { errorCode };
        });
      },
      errorDetails: ({ topic, partition }) => ({ topic, partition, group: key }),
    },
    options,
  );
}
