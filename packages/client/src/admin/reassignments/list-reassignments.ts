import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
  newListPartitionReassignmentsRequest,
} from '@moldau/protocol/generated/list-partition-reassignments.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy } from '../core/arguments.ts';
import { executeOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';

export interface OngoingReassignment extends TopicPartition {
  /** The broker IDs of all current replicas, including those being added or removed. */
  readonly replicas: readonly number[];
  readonly adding: readonly number[];
  readonly removing: readonly number[];
}

const listReassignmentsApi = { request: listPartitionReassignmentsRequest, response: listPartitionReassignmentsResponse };

/** Lists the reassignments in progress, optionally for only some partitions. */
export function listReassignments(
  context: AdminContext,
  options: CallOptions & { readonly partitions?: readonly TopicPartition[] } = {},
): Promise<readonly OngoingReassignment[]> {
  return executeOne(
    context,
    'listing reassignments',
    'controller',
    async (target, request) => {
      const topics =
        options.partitions === undefined
          ? null
          : Array.from(
              groupBy(options.partitions, ({ topic }) => topic),
              ([name, entries]) => ({
                name,
                partitionIndexes: entries.map(({ partition }) => partition),
              }),
            );
      const message = newListPartitionReassignmentsRequest({ topics, timeoutMs: request.timeout });
      const response = (await context.request(target, listReassignmentsApi, message, request)).message;
      if (response.errorCode !== 0) return { errorCode: response.errorCode, message: response.errorMessage };
      return {
        value: response.topics.flatMap(({ name, partitions }) =>
          partitions.map((entry) => ({
            topic: name,
            partition: entry.partitionIndex,
            replicas: entry.replicas,
            adding: entry.addingReplicas,
            removing: entry.removingReplicas,
          })),
        ),
      };
    },
    options,
  );
}
