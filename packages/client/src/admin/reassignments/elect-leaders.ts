import { ErrorCode } from '@moldau/protocol';
import {
  electLeadersRequest,
  electLeadersResponse,
  newElectLeadersRequest,
} from '@moldau/protocol/generated/elect-leaders.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, requireOneOf } from '../core/arguments.ts';
import { executeOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { brokerError } from '../../errors/kafka-error.ts';
import { Results, type ItemResult } from '../core/results.ts';

/**
 * `preferred` elects the preferred replica (KIP-183). `unclean` elects any replica if no in-sync replica is
 * available, which may lose records (KIP-460).
 */
export type ElectionType = 'preferred' | 'unclean';

const ELECTION_TYPES: readonly ElectionType[] = ['preferred', 'unclean'];
const ELECTION_TYPE_MIN_VERSION = 1;
const electLeadersApi = { request: electLeadersRequest, response: electLeadersResponse };

/**
 * Elects leaders for the given partitions, or for all that need an election. Partitions that need none are
 * omitted from the results.
 *
 * Per-partition errors: PREFERRED_LEADER_NOT_AVAILABLE, ELIGIBLE_LEADERS_NOT_AVAILABLE,
 * UNKNOWN_TOPIC_OR_PARTITION, CLUSTER_AUTHORIZATION_FAILED.
 */
export async function electLeaders(
  context: AdminContext,
  type: ElectionType,
  partitions: 'all' | readonly TopicPartition[],
  options: CallOptions = {},
): Promise<Results<TopicPartition, void>> {
  const electionType = ELECTION_TYPES.indexOf(requireOneOf(type, ELECTION_TYPES, 'the election type'));
  const topicPartitions =
    partitions === 'all'
      ? null
      : Array.from(
          groupBy(partitions, ({ topic }) => topic),
          ([topic, entries]) => ({
            topic,
            partitions: entries.map(({ partition }) => partition),
          }),
        );
  const responses = await executeOne(
    context,
    'electing leaders',
    'controller',
    async (target, request) => {
      const message = newElectLeadersRequest({ electionType, topicPartitions, timeoutMs: request.timeout });
      const minVersion = electionType > 0 ? ELECTION_TYPE_MIN_VERSION : 0;
      const response = (await context.request(target, electLeadersApi, message, { ...request, minVersion })).message;
      return response.errorCode === 0
        ? { value: response.replicaElectionResults }
        : { errorCode: response.errorCode };
    },
    options,
  );
  return new Results(
    responses.flatMap(({ topic, partitionResult }) =>
      partitionResult.flatMap(
        ({ partitionId, errorCode, errorMessage }): ItemResult<TopicPartition, void>[] => {
          const item = { topic, partition: partitionId };
          if (errorCode === ErrorCode.ELECTION_NOT_NEEDED) return [];
          if (errorCode === 0) return [{ item, value: undefined }];
          return [{ item, error: brokerError(errorCode, { message: errorMessage, ...item }) }];
        },
      ),
    ),
  );
}
