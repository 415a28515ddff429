import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
  newListPartitionReassignmentsRequest,
} from '@moldau/protocol/generated/list-partition-reassignments.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy } from '../core/arguments.ts';
import { askOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';

export interface OngoingReassignment extends TopicPartition {
  /** The broker IDs of all current replicas, including those being added or removed. */
  readonly replicas: readonly number[];
  readonly adding: readonly number[];
  readonly removing: readonly number[];
}

const api = { request: listPartitionReassignmentsRequest, response: listPartitionReassignmentsResponse };

/** Lists the reassignments in progress, optionally for only some partitions. */
export function listReassignments(
  door: AdminDoor,
  options: CallOptions & { readonly partitions?: readonly TopicPartition[] } = {},
): Promise<readonly OngoingReassignment[]> {
  return askOne(
    door,
    'listing reassignments',
    'controller',
    async (target, request) => {
      const topics =
        options.partitions === undefined
          ? null
          : Array.from(
              groupBy(options.partitions, ({ topic }) => topic),
              ([name, those]) => ({
                name,
                partitionIndexes: those.map(({ partition }) => partition),
              }),
            );
      const message = newListPartitionReassignmentsRequest({ topics, timeoutMs: request.timeout });
      const answer = (await door.ask(target, api, message, request)).message;
      if (answer.errorCode !== 0) return { errorCode: answer.errorCode, message: answer.errorMessage };
      return {
        value: answer.topics.flatMap(({ name, partitions }) =>
          partitions.map((one) => ({
            topic: name,
            partition: one.partitionIndex,
            replicas: one.replicas,
            adding: one.addingReplicas,
            removing: one.removingReplicas,
          })),
        ),
      };
    },
    options,
  );
}
