// Requests that reach a group coordinator after it has lost the group's partition.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { newShareGroupHeartbeatRequest } from '@moldau/protocol/messages/share-group-heartbeat';
import { newStreamsGroupHeartbeatRequest } from '@moldau/protocol/messages/streams-group-heartbeat';
import { newStreamsGroupTopologyDescriptionUpdateRequest } from '@moldau/protocol/messages/streams-group-topology-description-update';
import { GroupCoordinatorFixture } from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';

const GROUP = { groupId: 'g', topics: [] };
const MEMBER = { groupId: 'g', memberId: 'm', memberEpoch: 1 };

const REQUESTS: Record<string, (fixture: GroupCoordinatorFixture) => Promise<{ errorCode: number }>> = {
  ShareGroupHeartbeat: (fixture) =>
    fixture.coordinator.shareGroupHeartbeat(newShareGroupHeartbeatRequest(MEMBER), fixture.client(1)),
  DescribeShareGroupOffsets: async ({ coordinator }) =>
    (await coordinator.describeShareGroupOffsets({ groups: [GROUP] })).groups[0]!,
  AlterShareGroupOffsets: ({ coordinator }) => coordinator.alterShareGroupOffsets(GROUP),
  DeleteShareGroupOffsets: ({ coordinator }) => coordinator.deleteShareGroupOffsets(GROUP),
  StreamsGroupHeartbeat: async (fixture) => {
    const request = newStreamsGroupHeartbeatRequest(MEMBER);
    return (await fixture.coordinator.streamsGroupHeartbeat(request, fixture.client(0))).response;
  },
  StreamsGroupTopologyDescriptionUpdate: ({ coordinator }) =>
    coordinator.streamsGroupTopologyDescriptionUpdate(
      newStreamsGroupTopologyDescriptionUpdateRequest(MEMBER),
    ),
};

for (const [name, send] of Object.entries(REQUESTS))
  test(`${name} gets NOT_COORDINATOR`, async () => {
    const fixture = await GroupCoordinatorFixture.start();
    fixture.coordinator.onResignation(0);
    assert.equal((await send(fixture)).errorCode, ErrorCode.NOT_COORDINATOR);
  });
