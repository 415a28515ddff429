// OffsetDelete (KIP-496, Kafka 2.4).

import { ErrorCode } from '@moldau/protocol';
import {
  newOffsetDeleteRequest,
  offsetDeleteRequest,
  offsetDeleteResponse,
} from '@moldau/protocol/generated/offset-delete.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, nonEmpty, partitionKey } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import type { Results } from '../core/results.ts';

const api = { request: offsetDeleteRequest, response: offsetDeleteResponse };

export function deleteOffsets(
  door: AdminDoor,
  group: string,
  partitions: readonly TopicPartition[],
  options: CallOptions = {},
): Promise<Results<TopicPartition, void>> {
  const key = nonEmpty(group, 'a group id');
  return askEach<TopicPartition, void>(
    door,
    {
      what: `deleting offsets of group ${key}`,
      items: partitions,
      route: (some) => Promise.resolve(some.map(() => ({ target: { coordinator: 'group', key } }))),
      moved: (_, errorCode) => {
        if (errorCode === ErrorCode.NOT_COORDINATOR) door.cluster.coordinatorMoved('group', key);
      },
      send: async (target, some, request) => {
        const topics = Array.from(
          groupBy(some, ({ topic }) => topic),
          ([name, those]) => ({
            name,
            partitions: those.map(({ partition }) => ({ partitionIndex: partition })),
          }),
        );
        const { message } = await door.ask(
          target,
          api,
          newOffsetDeleteRequest({ groupId: key, topics }),
          request,
        );
        if (message.errorCode !== 0) return some.map(() => ({ errorCode: message.errorCode }));
        const codes = new Map(
          message.topics.flatMap(({ name, partitions: answers }) =>
            answers.map(
              ({ partitionIndex, errorCode }) => [partitionKey(name, partitionIndex), errorCode] as const,
            ),
          ),
        );
        return some.map(({ topic, partition }) => {
          const errorCode = codes.get(partitionKey(topic, partition)) ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return errorCode === 0 ? { value: undefined } : { errorCode };
        });
      },
      place: ({ topic, partition }) => ({ topic, partition, group: key }),
    },
    options,
  );
}
