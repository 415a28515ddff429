// Commits increasing offsets for a group, and checks after each restart that no acknowledged commit was lost.
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/generated/find-coordinator.ts';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/generated/offset-commit.ts';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  newOffsetFetchRequestTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/generated/offset-fetch.ts';
import type { CrashRun } from './crash-run.ts';
import { retryWhileLoading } from './retry-while-loading.ts';
import type { WireClient } from './wire-client.ts';

const GROUP = 'crash-test';
/** The last versions that identify topics by name. */
const OFFSET_COMMIT_VERSION = 9;
const OFFSET_FETCH_VERSION = 9;

/**
 * Finds the coordinator, which creates `__consumer_offsets`, and checks that no acknowledged commit was lost.
 */
export async function checkCommitted(client: WireClient, run: CrashRun): Promise<void> {
  await client.request(
    findCoordinatorRequest,
    findCoordinatorResponse,
    newFindCoordinatorRequest({ coordinatorKeys: [GROUP] }),
  );
  const topics = [
    newOffsetFetchRequestTopics({
      name: run.topic,
      partitionIndexes: Array.from({ length: run.partitions }, (_, i) => i),
    }),
  ];
  const request = newOffsetFetchRequest({ groups: [newOffsetFetchRequestGroup({ groupId: GROUP, topics })] });
  const group = await retryWhileLoading(async () => {
    const response = (await client.request(offsetFetchRequest, offsetFetchResponse, request, OFFSET_FETCH_VERSION))
      .groups[0];
    return { error: response?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR, response };
  });
  for (const partition of group?.topics[0]?.partitions ?? []) {
    const index = partition.partitionIndex;
    const found = Math.max(0, partition.committedOffset);
    if (found < (run.committed[index] as number)) {
      run.violations.push(
        `the committed offset of partition ${index} decreased from ${run.committed[index]} to ${found}`,
      );
    }
    if (found > (run.commitRequested[index] as number)) {
      run.violations.push(`partition ${index} has the committed offset ${found}, which was never requested`);
    }
  }
}

/** Commits each partition's count of acknowledged records as its offset. */
export async function commitOnce(client: WireClient, run: CrashRun): Promise<void> {
  const requested = run.acknowledged.map((offsets) => offsets.length);
  for (const [index, offset] of requested.entries())
    run.commitRequested[index] = Math.max(run.commitRequested[index] as number, offset);
  const partitions = requested.map((offset, index) =>
    newOffsetCommitRequestPartition({ partitionIndex: index, committedOffset: offset }),
  );
  const request = newOffsetCommitRequest({
    groupId: GROUP,
    generationIdOrMemberEpoch: -1,
    topics: [newOffsetCommitRequestTopic({ name: run.topic, partitions })],
  });
  const response = await client.request(offsetCommitRequest, offsetCommitResponse, request, OFFSET_COMMIT_VERSION);
  for (const partition of response.topics[0]?.partitions ?? []) {
    if (partition.errorCode === ErrorCode.NONE)
      run.committed[partition.partitionIndex] = requested[partition.partitionIndex] as number;
    else if (
      partition.errorCode !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS &&
      partition.errorCode !== ErrorCode.NOT_COORDINATOR
    ) {
      run.violations.push(
        `the commit for partition ${partition.partitionIndex} was rejected: ${errorName(partition.errorCode)}`,
      );
    }
  }
}
