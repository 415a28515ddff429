// Tests that a broker which may have been replaced does not report stale committed offsets or log end
// offsets.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { deleteGroupsRequest, deleteGroupsResponse } from '@moldau/protocol/messages/delete-groups';
import { offsetDeleteRequest, offsetDeleteResponse } from '@moldau/protocol/messages/offset-delete';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestTopic,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import { listOffsetsRequest, listOffsetsResponse } from '@moldau/protocol/messages/list-offsets';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { createTopic, fetch, findLeaderIndex } from '../../test-support/requests/topics.ts';
import { findCoordinator } from '../../test-support/requests/groups.ts';
import { LEASE_MS } from '../../test-support/machines/simulated-metadata.ts';
import { simulateMachines } from '../../test-support/machines/simulated-machines.ts';

test('a replaced coordinator returns NOT_COORDINATOR for requests that write nothing', () =>
  simulateMachines({ seed: 1, machines: 3 }, async (machines) => {
    const client = await machines.connect();
    let found = await findCoordinator(client, 'group');
    while (found.errorCode !== ErrorCode.NONE) {
      await machines.sleep(10);
      found = await findCoordinator(client, 'group');
    }
    const coordinator = await machines.connect(found.nodeId);
    // OffsetFetch v1 has no top-level error.
    const topics = [newOffsetFetchRequestTopic({ name: 'clicks', partitionIndexes: [0] })];
    const request = newOffsetFetchRequest({ groupId: 'group', topics });
    const offsets = () => coordinator.request(offsetFetchRequest, offsetFetchResponse, request, 1);
    const offsetFetchError = async () => (await offsets()).topics[0]?.partitions[0]?.errorCode;
    while ((await offsetFetchError()) !== ErrorCode.NONE) await machines.sleep(10);
    const deletionErrors = async () => [
      (
        await sendRequest(
          coordinator,
          deleteGroupsRequest,
          deleteGroupsResponse,
          { groupsNames: ['group'] },
          2,
        )
      ).results[0]?.errorCode,
      (await sendRequest(coordinator, offsetDeleteRequest, offsetDeleteResponse, { groupId: 'group' }, 0))
        .errorCode,
    ];
    assert.deepEqual(await deletionErrors(), [ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.GROUP_ID_NOT_FOUND]);

    // The broker's metadata is frozen, but it can still reach the sequencer.
    machines.process(found.nodeId)!.metadata.disconnect();
    await machines.sleep(LEASE_MS + 100);
    assert.equal(await offsetFetchError(), ErrorCode.NOT_COORDINATOR);
    assert.deepEqual(await deletionErrors(), [ErrorCode.NOT_COORDINATOR, ErrorCode.NOT_COORDINATOR]);
  }));

test('a leader whose membership is unconfirmed reports neither a log end offset nor OFFSET_OUT_OF_RANGE', () =>
  simulateMachines({ seed: 1, machines: 3 }, async (machines) => {
    const first = await machines.connect();
    await createTopic(first, 'clicks', 1, {}, 3);
    const leaderIndex = await findLeaderIndex(machines, first, 'clicks', 0);
    const leader = await machines.connect(leaderIndex);
    const latest = { topics: [{ name: 'clicks', partitions: [{ partitionIndex: 0, timestamp: -1 }] }] };
    const listOffsetsError = async (version: number) => {
      const { topics } = await sendRequest(leader, listOffsetsRequest, listOffsetsResponse, latest, version);
      return topics[0]?.partitions[0]?.errorCode;
    };
    const fetchError = async (offset: number) => (await fetch(leader, 'clicks', offset)).errorCode;

    // The lease is valid, but a probe is late. ListOffsets waits for it.
    const { metadata } = machines.process(leaderIndex)!;
    metadata.confirmedFromMs = machines.scheduler.clock.monotonic() + 1000;
    assert.equal(await fetchError(1), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal(await listOffsetsError(5), ErrorCode.NONE);
    assert.equal(metadata.isConfirmed, true);
    assert.equal(await fetchError(1), ErrorCode.OFFSET_OUT_OF_RANGE);

    // The leader cannot know that the other machines are disconnected too.
    for (const machine of [0, 1, 2]) machines.disconnectFromDatabase(machine);
    await machines.sleep(LEASE_MS + 100);
    assert.equal(await listOffsetsError(5), ErrorCode.OFFSET_NOT_AVAILABLE);
    assert.equal(await listOffsetsError(4), ErrorCode.LEADER_NOT_AVAILABLE);
    assert.equal(await fetchError(1), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal(await fetchError(0), ErrorCode.NONE);
  }));

test('a member that has not seen its leadership move does not return OFFSET_OUT_OF_RANGE', () =>
  simulateMachines({ seed: 1, machines: 2 }, async (machines) => {
    const first = await machines.connect();
    await createTopic(first, 'clicks', 1, {}, 2);
    const leaderIndex = await findLeaderIndex(machines, first, 'clicks', 0);
    const leader = await machines.connect(leaderIndex);
    while ((await fetch(leader, 'clicks', 0)).errorCode !== ErrorCode.NONE) await machines.sleep(10);

    const { metadata } = machines.process(leaderIndex)!;
    metadata.disconnect();
    machines.moveLeader('clicks', 0, 1 - leaderIndex);
    assert.equal((await fetch(leader, 'clicks', 1)).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal(metadata.isConfirmed, true);
  }));
