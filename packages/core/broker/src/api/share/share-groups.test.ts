import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/alter-share-group-offsets';
import { deleteGroupsRequest, deleteGroupsResponse } from '@moldau/protocol/messages/delete-groups';
import {
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/describe-share-group-offsets';
import {
  listGroupsRequest,
  listGroupsResponse,
  newListGroupsRequest,
} from '@moldau/protocol/messages/list-groups';
import {
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
} from '@moldau/protocol/messages/share-group-describe';
import {
  newShareGroupHeartbeatRequest,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, deleteTopic, produce } from '../../../test-support/requests/topics.ts';
import { findCoordinator } from '../../../test-support/requests/groups.ts';
import { parseAcks, ShareMember } from '../../../test-support/requests/share.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const GROUP = 'group';
const byNumber = (one: number, other: number): number => one - other;

/** Returns `epoch N: PARTITIONS` (without partitions if the assignment is unchanged), or the error name. */
async function sendHeartbeat(
  client: SimulatedClient,
  memberId: string,
  memberEpoch: number,
  topics?: string[],
): Promise<string> {
  const subscribedTopicNames = topics ?? (memberEpoch === 0 ? ['jobs'] : null);
  const response = await client.request(
    shareGroupHeartbeatRequest,
    shareGroupHeartbeatResponse,
    newShareGroupHeartbeatRequest({ groupId: GROUP, memberId, memberEpoch, subscribedTopicNames }),
  );
  if (response.errorCode !== 0) return errorName(response.errorCode);
  const assigned = response.assignment?.topicPartitions.flatMap(({ partitions }) => partitions);
  return `epoch ${response.memberEpoch}${assigned === undefined ? '' : `: ${assigned.toSorted(byNumber).join(' ')}`}`;
}

/** Returns the group's state and members from ShareGroupDescribe. */
async function describe(client: SimulatedClient): Promise<string> {
  const message = { groupIds: [GROUP], includeAuthorizedOperations: false };
  const response = await client.request(shareGroupDescribeRequest, shareGroupDescribeResponse, message);
  const [group] = response.groups;
  const members = group?.members.map(({ memberId, assignment }) => {
    const [topic] = assignment.topicPartitions;
    return `${memberId} ${topic?.topicName ?? ''} ${topic?.partitions.toSorted(byNumber).join(' ') ?? ''}`.trim();
  });
  return [group?.errorCode === 0 ? group.groupState : 'none', ...(members ?? []).toSorted()].join(', ');
}

test('members join, share partitions, leave and expire, and membership survives a crash', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'jobs', 2);
    await findCoordinator(client, GROUP);
    assert.equal(await sendHeartbeat(client, 'a', 5), 'GROUP_ID_NOT_FOUND');
    assert.equal(await sendHeartbeat(client, 'a', 0), 'epoch 3: 0 1', 'assigned in the first heartbeat');
    assert.equal(await sendHeartbeat(client, 'a', 3), 'epoch 3');
    assert.equal(await sendHeartbeat(client, 'a', 9), 'FENCED_MEMBER_EPOCH');
    await cluster.sleep(1_000);
    assert.equal(await sendHeartbeat(client, 'b', 0), 'epoch 4: 1');
    assert.equal(await sendHeartbeat(client, 'a', 3), 'epoch 4: 0');
    assert.equal(
      await sendHeartbeat(client, 'a', 3),
      'epoch 4: 0',
      'a retry after a lost response gets the same assignment',
    );
    assert.equal(await describe(client), 'Stable, a jobs 0, b jobs 1');
    cluster.processCrash();
    await cluster.start();
    client = await cluster.connect();
    assert.equal(await describe(client), 'Stable, a jobs 0, b jobs 1');
    assert.equal(await sendHeartbeat(client, 'b', -1), 'epoch -1');
    assert.equal(await sendHeartbeat(client, 'a', 4), 'epoch 5: 0 1');
    await cluster.sleep(46_000);
    assert.equal(await describe(client), 'Empty');
    assert.equal(await sendHeartbeat(client, 'a', 5), 'UNKNOWN_MEMBER_ID');
  }));

test('a recreated topic is treated as a new topic', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'jobs', 2);
    await findCoordinator(client, GROUP);
    assert.equal(await sendHeartbeat(client, 'a', 0), 'epoch 3: 0 1');
    await deleteTopic(client, 'jobs');
    await cluster.sleep(1_000);
    assert.equal(await sendHeartbeat(client, 'a', 3), 'epoch 4: ');
    await createTopic(client, 'jobs', 3);
    await cluster.sleep(1_000);
    assert.equal(await sendHeartbeat(client, 'a', 4), 'epoch 6: 0 1 2');
    const request = { groups: [{ groupId: GROUP, topics: null }] };
    const offsets = await client.request(
      describeShareGroupOffsetsRequest,
      describeShareGroupOffsetsResponse,
      request,
    );
    assert.equal(offsets.groups[0]?.topics.length, 1);
  }));

test('offsets can be set for a group that has never had members', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'jobs');
    await findCoordinator(client, GROUP);
    await produce(client, 'jobs', testBatch(['a', 'b', 'c']));
    const partitions = [{ partitionIndex: 0, startOffset: 1 }];
    const alterRequest = { groupId: GROUP, topics: [{ topicName: 'jobs', partitions }] };
    const moved = await client.request(
      alterShareGroupOffsetsRequest,
      alterShareGroupOffsetsResponse,
      alterRequest,
    );
    assert.equal(moved.errorCode, ErrorCode.NONE);
    assert.equal(moved.responses[0]?.partitions[0]?.errorCode, ErrorCode.NONE);
    await sendHeartbeat(client, 'a', 0);
    const member = await ShareMember.create(await cluster.connect(), 'jobs');
    assert.equal(await member.fetchSummary([], { maxRecords: 1, shareAcquireMode: 1 }), 'b x1');
  }));

test('a share group can be listed, and once empty can have its offsets altered and be deleted', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'jobs');
    await findCoordinator(client, GROUP);
    await sendHeartbeat(client, 'a', 0);
    const listed = await client.request(listGroupsRequest, listGroupsResponse, newListGroupsRequest());
    assert.deepEqual(
      listed.groups.map(({ groupId, groupType, groupState }) => [groupId, groupType, groupState]),
      [[GROUP, 'share', 'Stable']],
    );
    await produce(client, 'jobs', testBatch(['a', 'b', 'c']));
    const member = await ShareMember.create(await cluster.connect(), 'jobs');
    const partitions = [{ partitionIndex: 0, startOffset: 1 }];
    const alterRequest = { groupId: GROUP, topics: [{ topicName: 'jobs', partitions }] };
    const moved = async (): Promise<number> =>
      (await client.request(alterShareGroupOffsetsRequest, alterShareGroupOffsetsResponse, alterRequest))
        .errorCode;
    assert.equal(await moved(), ErrorCode.NON_EMPTY_GROUP);
    await sendHeartbeat(client, 'a', -1);
    assert.equal(await moved(), ErrorCode.NONE);
    assert.equal(await member.fetchSummary([], { maxRecords: 1, shareAcquireMode: 1 }), 'b x1');
    await member.acknowledge(parseAcks('1 1 1'));
    const request = { groups: [{ groupId: GROUP, topics: null }] };
    const offsets = await client.request(
      describeShareGroupOffsetsRequest,
      describeShareGroupOffsetsResponse,
      request,
    );
    assert.equal(offsets.groups[0]?.topics[0]?.partitions[0]?.lag, 1);
    const message = { groupsNames: [GROUP] };
    const deleted = await client.request(deleteGroupsRequest, deleteGroupsResponse, message);
    assert.equal(deleted.results[0]?.errorCode, ErrorCode.NONE);
    assert.equal(await describe(client), 'none');
    // The deleted group starts again from scratch, at the end of the log.
    assert.equal(await sendHeartbeat(client, 'a', 0), 'epoch 3: 0');
  }));

test('reports no start offset until a record arrives, but keeps the start across a restart', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'jobs');
    await findCoordinator(client, GROUP);
    await sendHeartbeat(client, 'a', 0);
    const position = async (): Promise<unknown[]> => {
      const request = { groups: [{ groupId: GROUP, topics: null }] };
      const { groups } = await client.request(
        describeShareGroupOffsetsRequest,
        describeShareGroupOffsetsResponse,
        request,
      );
      const partition = groups[0]?.topics[0]?.partitions[0];
      return [partition?.startOffset, partition?.lag];
    };
    await (await ShareMember.create(client, 'jobs')).fetchSummary();
    assert.deepEqual(await position(), [-1, -1]);
    await produce(client, 'jobs', testBatch(['a']));
    assert.deepEqual(await position(), [0, 1]);
    cluster.processCrash();
    await cluster.start();
    client = await cluster.connect();
    assert.equal(await (await ShareMember.create(client, 'jobs')).fetchSummary(), 'a x1');
  }));

test('a process that cannot load a scheduler advertises none to workers', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const request = newShareGroupHeartbeatRequest({ groupId: GROUP, workerRetryTopic: `_retries.${GROUP}` });
    const response = await client.request(shareGroupHeartbeatRequest, shareGroupHeartbeatResponse, request);
    assert.partialDeepStrictEqual(response, { supportsWorkers: true, hasScheduler: false });
  }));
