// End-to-end tests of a classic consumer group. The coordinator's logic is tested in coordinator/group/.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { deleteGroupsRequest, deleteGroupsResponse } from '@moldau/protocol/messages/delete-groups';
import { describeGroupsRequest, describeGroupsResponse } from '@moldau/protocol/messages/describe-groups';
import { findCoordinatorRequest, findCoordinatorResponse } from '@moldau/protocol/messages/find-coordinator';
import { leaveGroupRequest, leaveGroupResponse } from '@moldau/protocol/messages/leave-group';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/messages/list-groups';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { createTopic } from '../../../test-support/requests/topics.ts';
import {
  commitOffset,
  committedOffset,
  findCoordinator,
  heartbeat,
  joinAsOnlyMember,
  joinGroup,
  syncGroup,
} from '../../../test-support/requests/groups.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

test('DescribeGroups reports the host that a member joined from, even after it disconnects', () =>
  simulate({}, async (cluster) => {
    const [member, other] = [await cluster.connect(), await cluster.connect()];
    await joinAsOnlyMember(member, 'g');
    member.disconnect();
    const { groups } = await sendRequest(other, describeGroupsRequest, describeGroupsResponse, {
      groups: ['g'],
    });
    assert.match(groups[0]?.members[0]?.clientHost ?? '', /^\/.+/);
  }));

test('groups work with any partition count of __consumer_offsets', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, '__consumer_offsets', 3);
    await createTopic(client, 'topic', 1);
    for (const group of ['a', 'b', 'c', 'd', 'e'])
      assert.equal(
        await commitOffset(client, await joinAsOnlyMember(client, group), 'topic', 0, 11),
        ErrorCode.NONE,
      );
  }));

async function getGroupState(client: SimulatedClient, group: string): Promise<string> {
  return (await sendRequest(client, describeGroupsRequest, describeGroupsResponse, { groups: [group] }))
    .groups[0]!.groupState;
}

test('a group rebalances when members join and expire, keeps its offsets after a power failure, and can be deleted when empty', () =>
  simulate({ seed: 5 }, async (cluster) => {
    let [one, two] = [await cluster.connect(), await cluster.connect()];
    await createTopic(one, 'topic', 2);
    const first = await joinAsOnlyMember(one, 'g');
    assert.equal(await heartbeat(one, first), ErrorCode.NONE);
    assert.equal(await commitOffset(one, first, 'topic', 0, 11), ErrorCode.NONE);

    const second = joinGroup(two, 'g');
    await cluster.sleep(10);
    assert.equal(await heartbeat(one, first), ErrorCode.REBALANCE_IN_PROGRESS);
    const leader = await joinGroup(one, 'g', { memberId: first.memberId });
    const follower = await second;
    assert.deepEqual(
      [leader.generationId, follower.generationId, leader.members.length, follower.members.length],
      [2, 2, 2, 0],
    );
    const members = [leader, follower].map(({ memberId, generationId }) => ({
      groupId: 'g',
      memberId,
      generationId,
    }));
    const waiting = syncGroup(two, members[1]!);
    const assignments = { [leader.memberId]: 'p0', [follower.memberId]: 'p1' };
    assert.equal(Buffer.from((await syncGroup(one, members[0]!, assignments)).assignment).toString(), 'p0');
    assert.equal(Buffer.from((await waiting).assignment).toString(), 'p1');
    assert.equal(await getGroupState(one, 'g'), 'Stable');

    // The second member stops sending heartbeats and is removed after its 10 s session timeout.
    for (let i = 0; i < 12; i++) {
      await cluster.sleep(1000);
      await heartbeat(one, members[0]!);
    }
    assert.equal(await heartbeat(one, members[0]!), ErrorCode.REBALANCE_IN_PROGRESS);
    const rejoined = await joinGroup(one, 'g', { memberId: leader.memberId });
    assert.equal(rejoined.members.length, 1);
    await syncGroup(
      one,
      { ...members[0]!, generationId: rejoined.generationId },
      { [leader.memberId]: 'p0 p1' },
    );

    cluster.powerCut();
    await cluster.start();
    [one, two] = [await cluster.connect(), await cluster.connect()];
    assert.deepEqual(await committedOffset(one, 'g', 'topic', 0), { offset: 11, error: ErrorCode.NONE });
    assert.deepEqual(await committedOffset(one, 'g', 'topic', 1), { offset: -1, error: ErrorCode.NONE });
    const survivor = { groupId: 'g', memberId: leader.memberId, generationId: rejoined.generationId };
    assert.equal(await heartbeat(one, survivor), ErrorCode.NONE);
    assert.equal(await heartbeat(two, members[1]!), ErrorCode.UNKNOWN_MEMBER_ID);

    const busy = await sendRequest(one, deleteGroupsRequest, deleteGroupsResponse, { groupsNames: ['g'] });
    assert.equal(busy.results[0]!.errorCode, ErrorCode.NON_EMPTY_GROUP);
    const left = await sendRequest(one, leaveGroupRequest, leaveGroupResponse, {
      groupId: 'g',
      members: [{ memberId: survivor.memberId }],
    });
    assert.equal(left.members[0]!.errorCode, ErrorCode.NONE);
    assert.equal(await getGroupState(one, 'g'), 'Empty');
    assert.deepEqual(
      (await sendRequest(one, listGroupsRequest, listGroupsResponse, {})).groups.map(
        ({ groupId }) => groupId,
      ),
      ['g'],
    );
    const deleted = await sendRequest(one, deleteGroupsRequest, deleteGroupsResponse, { groupsNames: ['g'] });
    assert.equal(deleted.results[0]!.errorCode, ErrorCode.NONE);
    assert.deepEqual(await committedOffset(one, 'g', 'topic', 0), { offset: -1, error: ErrorCode.NONE });
  }));

test('all brokers name the same coordinator for a group, and the others return NOT_COORDINATOR', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const clients = await Promise.all([0, 1, 2].map((broker) => cluster.connect(broker)));
    const coordinators = new Set<number>();
    for (const group of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']) {
      const found = await Promise.all(clients.map((client) => findCoordinator(client, group)));
      assert.equal(new Set(found.map(({ nodeId }) => nodeId)).size, 1);
      coordinators.add(found[0]!.nodeId);
      const coordinatorIndex = cluster.indexOf(found[0]!.nodeId);
      assert.equal(found[0]!.port, cluster.address(coordinatorIndex).port);
      assert.equal((await joinGroup(clients[coordinatorIndex]!, group)).errorCode, ErrorCode.NONE);
      const wrong = clients[(coordinatorIndex + 1) % 3]!;
      assert.equal((await joinGroup(wrong, group)).errorCode, ErrorCode.NOT_COORDINATOR);
      assert.equal((await committedOffset(wrong, group, 'topic', 0)).error, ErrorCode.NOT_COORDINATOR);
    }
    assert.ok(coordinators.size > 1, 'groups are spread over the brokers');
  }));

test('FindCoordinator rejects an invalid key or key type with a message', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    // Key type 2 (share) requires a topic ID and a partition in the key. Key type 9 does not exist.
    for (const keyType of [2, 9]) {
      const response = await sendRequest(client, findCoordinatorRequest, findCoordinatorResponse, {
        keyType,
        coordinatorKeys: ['k'],
      });
      assert.equal(response.coordinators[0]!.errorCode, ErrorCode.INVALID_REQUEST);
      assert.ok(response.coordinators[0]!.errorMessage);
    }
  }));
