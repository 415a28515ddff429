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
import { groupBy, nonEmpty } from '../core/arguments.ts';
import { askEach, type Outcome } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { toCoordinators } from '../core/routes.ts';
import { movedGroup } from './moved-group.ts';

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

const api = { request: offsetFetchRequest, response: offsetFetchResponse };
const BATCHED = 8;
/** The last version that uses topic names instead of topic IDs. */
const NAMED = 9;
const STABLE = 7;

export function committedOffsets(
  door: AdminDoor,
): OneOrMany<string, readonly CommittedOffset[], CommittedOffsetsOptions> {
  return oneOrMany((groups, options = {}) =>
    askEach<string, readonly CommittedOffset[]>(
      door,
      {
        what: 'reading committed offsets',
        items: groups.map((group) => nonEmpty(group, 'a group id')),
        route: toCoordinators(door, 'group', (group) => group),
        moved: movedGroup(door),
        send: async (target, some, request) => {
          const version = await door.cluster.version(target, api, request);
          if (version !== undefined && version >= BATCHED)
            return fetchAll(door, target, some, options, request);
          const outcomes: Outcome<readonly CommittedOffset[]>[] = [];
          for (const group of some) outcomes.push(await fetchOne(door, target, group, options, request));
          return outcomes;
        },
        place: (group) => ({ group }),
      },
      options,
    ),
  );
}

async function fetchAll(
  door: AdminDoor,
  target: Target,
  groups: readonly string[],
  options: CommittedOffsetsOptions,
  request: RequestOptions,
): Promise<Outcome<readonly CommittedOffset[]>[]> {
  const topics = wanted(options);
  const message = newOffsetFetchRequest({
    groups: groups.map((groupId) =>
      newOffsetFetchRequestGroup({
        groupId,
        topics: topics?.map((topic) => newOffsetFetchRequestTopics(topic)) ?? null,
      }),
    ),
    requireStable: options.requireStable ?? false,
  });
  const limits = { ...request, minVersion: BATCHED, maxVersion: NAMED };
  const answer = await door.ask<OffsetFetchRequest, OffsetFetchResponse>(target, api, message, limits);
  const found = new Map(answer.message.groups.map((group) => [group.groupId, group]));
  return groups.map((group) => {
    const one = found.get(group);
    return one === undefined
      ? { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR }
      : outcome(one.errorCode, one.topics);
  });
}

async function fetchOne(
  door: AdminDoor,
  target: Target,
  groupId: string,
  options: CommittedOffsetsOptions,
  request: RequestOptions,
): Promise<Outcome<readonly CommittedOffset[]>> {
  const answer = await door.ask<OffsetFetchRequest, OffsetFetchResponse>(
    target,
    api,
    (version) =>
      newOffsetFetchRequest({
        groupId,
        topics: wanted(options) ?? null,
        requireStable: version >= STABLE && (options.requireStable ?? false),
      }),
    { ...request, minVersion: 2, maxVersion: STABLE },
  );
  return outcome(answer.message.errorCode, answer.message.topics);
}

function wanted(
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

function outcome(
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
