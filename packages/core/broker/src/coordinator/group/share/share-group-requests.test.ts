import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { newShareGroupHeartbeatRequest } from '@moldau/protocol/messages/share-group-heartbeat';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { ZERO_UNLESS_INITIALIZED } from '../../share/share-coordinator-shard.ts';

test('only an added partition starts at offset 0, and not one whose first initialization failed', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const startOffsets: number[] = [];
  const join = async (failingPartition?: number): Promise<void> => {
    fixture.initializeState = ({ partition, startOffset }) => {
      if (partition === failingPartition) return ErrorCode.COORDINATOR_NOT_AVAILABLE;
      startOffsets[partition] = startOffset;
      return ErrorCode.NONE;
    };
    const request = { groupId: 'g', memberId: 'm', subscribedTopicNames: ['orders'] };
    const response = fixture.coordinator.shareGroupHeartbeat(
      newShareGroupHeartbeatRequest(request),
      fixture.client(1),
    );
    await fixture.shareEnv().waitUntilIdle();
    await response;
  };
  await join(2);
  await join();
  fixture.topics.get('orders')!.partitions = 4;
  await join();
  assert.deepEqual(startOffsets, [-1, -1, -1, ZERO_UNLESS_INITIALIZED]);
});
