// Reads, sets and deletes the committed offsets of groups. From OffsetFetch version 8 (KIP-709, Kafka 3.0),
// groups with the same coordinator share a request.

import { ErrorCode } from '@moldau/protocol';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  newOffsetFetchRequestTopics,
  offsetFetchRequest,
  offsetFetchResponse,
  type OffsetFetchRequest,
  type OffsetFetchResponse,
  type OffsetFetchResponseTopic,
  type OffsetFetchResponseTopics,
} from '@moldau/protocol/generated/offset-fetch.ts';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, requireNonEmpty } from '../core/arguments.ts';
import { executeBatch, type Outcome } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { routeToCoordinators } from '../core/routes.ts';
import { invalidateGroupCoordinator } from './moved-group.ts';

export interface CommittedOffset extends TopicPartition {
  /** The offset of the next record to read. */
  readonly offset: number;
  /** The leader epoch of the last record read, or -1 if it is unknown. */
  readonly leaderEpoch: number;
  readonly metadata: string;
}

export interface CommittedOffsetsOptions extends CallOptions {
  /** The partitions to return. Defaults to all partitions with a committed offset. */
  readonly partitions?: readonly TopicPartition[];
  /**
   * Waits for pending transactional offset commits, if the broker supports it (KIP-447). Defaults to false,
   * which returns the last stable commits.
   */
  readonly requireStable?: boolean;
}

const offsetFetchApi = { request: offsetFetchRequest, response: offsetFetchResponse };
const BATCHED_FETCH_MIN_VERSION = 8;
/** The last version that uses topic names instead of topic IDs. */
const FETCH_BY_NAME_MAX_VERSION = 9;
const REQUIRE_STABLE_MIN_VERSION = 7;

export function committedOffsets(
  context: AdminContext,
): OneOrMany<string, readonly CommittedOffset[], CommittedOffsetsOptions> {
  return oneOrMany((groups, options = {}) =>
    executeBatch<string, readonly CommittedOffset[]>(
      context,
      {
        description: 'reading committed offsets',
        items: groups.map((group) => requireNonEmpty(group, 'a group id')),
        route: routeToCoordinators(context, 'group', (group) => group),
        onRetry: invalidateGroupCoordinator(context),
        send: async (target, batch, request) => {
          const version = await context.cluster.version(target, offsetFetchApi, request);
          if (version !== undefined && version >= BATCHED_FETCH_MIN_VERSION)
            return fetchAll(context, target, batch, options, request);
          const outcomes: Outcome<readonly CommittedOffset[]>[] = [];
          for (const group of batch) outcomes.push(await fetchOne(context, target, group, options, request));
          return outcomes;
        },
        errorDetails: (group) => ({ group }),
      },
      options,
    ),
  );
}

async function fetchAll(
  context: AdminContext,
  target: Target,
  groups: readonly string[],
  options: CommittedOffsetsOptions,
  request: RequestOptions,
): Promise<Outcome<readonly CommittedOffset[]>[]> {
  const topics = requestedTopics(options);
  const message = newOffsetFetchRequest({
    groups: groups.map((groupId) =>
      newOffsetFetchRequestGroup({
        groupId,
        topics: topics?.map((topic) => newOffsetFetchRequestTopics(topic)) ?? null,
      }),
    ),
    requireStable: options.requireStable ?? false,
  });
  const limits = { ...request, minVersion: BATCHED_FETCH_MIN_VERSION, maxVersion: FETCH_BY_NAME_MAX_VERSION };
  const response = await context.request<OffsetFetchRequest, OffsetFetchResponse>(target, offsetFetchApi, message, limits);
  const found = new Map(response.message.groups.map((group) => [group.groupId, group]));
  return groups.map((group) => {
    const groupResponse = found.get(group);
    return groupResponse === undefined
      ? { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR }
      : toOffsetsOutcome(groupResponse.errorCode, groupResponse.topics);
  });
}

async function fetchOne(
  context: AdminContext,
  target: Target,
  groupId: string,
  options: CommittedOffsetsOptions,
  request: RequestOptions,
): Promise<Outcome<readonly CommittedOffset[]>> {
  const response = await context.request<OffsetFetchRequest, OffsetFetchResponse>(
    target,
    offsetFetchApi,
    (version) =>
      newOffsetFetchRequest({
        groupId,
        topics: requestedTopics(options) ?? null,
        requireStable: version >= REQUIRE_STABLE_MIN_VERSION && (options.requireStable ?? false),
      }),
    { ...request, minVersion: 2, maxVersion: REQUIRE_STABLE_MIN_VERSION },
  );
  return toOffsetsOutcome(response.message.errorCode, response.message.topics);
}

function requestedTopics(
  options: CommittedOffsetsOptions,
): { name: string; partitionIndexes: number[] }[] | undefined {
  if (options.partitions === undefined) return undefined;
  return Array.from(
    groupBy(options.partitions, ({ topic }) => topic),
    ([name, partitions]) => ({
      name,
      partitionIndexes: partitions.map(({ partition }) => partition),
    }),
  );
}

function toOffsetsOutcome(
  errorCode: number,
  topics: readonly (OffsetFetchResponseTopic | OffsetFetchResponseTopics)[],
): Outcome<readonly CommittedOffset[]> {
  if (errorCode !== 0) return { errorCode };
  const offsets: CommittedOffset[] = [];
  for (const { name, partitions } of topics) {
    for (const partition of partitions) {
      // Skip partitions whose topic is deleted or not authorized. An unstable partition makes the entire
      // group retry.
      if (partition.errorCode === ErrorCode.UNSTABLE_OFFSET_COMMIT) return { errorCode: partition.errorCode };
      if (partition.errorCode !== 0 || partition.committedOffset < 0) continue;
      offsets.push({
        topic: name,
        partition: partition.partitionIndex,
        offset: partition.committedOffset,
        leaderEpoch: partition.committedLeaderEpoch,
        metadata: partition.metadata ?? '',
      });
    }
  }
  return {
    value: offsets.sort((a, b) =>
      a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
    ),
  };
}
