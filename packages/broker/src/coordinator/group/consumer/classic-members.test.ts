import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { errorName } from '@moldau/protocol/generated/errors.ts';
import { newSyncGroupRequest } from '@moldau/protocol/generated/sync-group.ts';
import { CoordinatorWorld } from '../coordinator-world.ts';
import { readAssignment } from './embedded-protocol.ts';

async function joinConsumer(
  world: CoordinatorWorld,
  groupId: string,
  memberId: string,
  instanceId: string | null = null,
) {
  const request = newConsumerGroupHeartbeatRequest({
    groupId,
    memberId,
    instanceId,
    rebalanceTimeoutMs: 10_000,
    subscribedTopicNames: ['orders'],
    topicPartitions: [],
  });
  const client = { ...world.client(1), mayDescribe: () => true, pause: () => undefined };
  const response = world.coordinator.consumerGroupHeartbeat(request, client);
  await world.settle();
  return world.durably(response);
}

test('gives a classic member an id before validating its subscription', async () => {
  const world = await CoordinatorWorld.start();
  await joinConsumer(world, 'g', 'a');
  const request = {
    groupId: 'g',
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: new Uint8Array() }],
  };
  const { errorCode, memberId } = await world.durably(world.join(request));
  assert.equal(errorName(errorCode), 'MEMBER_ID_REQUIRED');
  const second = await world.durably(world.join({ ...request, memberId }));
  assert.deepEqual([errorName(second.errorCode), second.memberId], ['INCONSISTENT_GROUP_PROTOCOL', '']);
});

test('keeps the configured heartbeat interval for a member that waits for a classic member', async () => {
  const world = await CoordinatorWorld.start();
  const { memberId, generationId } = await world.joinAlone('g', 'client');
  // Version 0, topic "orders" with partitions 0 to 2, no user data.
  const assignment = Buffer.from(
    '0000 00000001 0006 6f7264657273 00000003 00000000 00000001 00000002 ffffffff'.replaceAll(' ', ''),
    'hex',
  );
  const sync = newSyncGroupRequest({
    groupId: 'g',
    memberId,
    generationId,
    assignments: [{ memberId, assignment }],
  });
  await world.durably(world.coordinator.syncGroup(sync, world.client(3)));
  const response = await joinConsumer(world, 'g', 'b');
  assert.deepEqual([response.assignment?.topicPartitions, response.heartbeatIntervalMs], [[], 5_000]);
});

for (const [isReconciled, expected] of [
  [true, 'NONE'],
  [false, 'REBALANCE_IN_PROGRESS'],
] as const) {
  test(`a downgrade by static member replacement rebalances only if needed (reconciled: ${isReconciled})`, async () => {
    const world = await CoordinatorWorld.start();
    await joinConsumer(world, 'g', 'a', 'instance');
    if (!isReconciled) await world.durably(world.join({ groupInstanceId: 'other' }));
    const { errorCode, memberId, generationId } = await world.durably(
      world.join({ groupInstanceId: 'instance' }),
    );
    assert.equal(errorName(errorCode), 'NONE');
    await world.restart();
    const sync = newSyncGroupRequest({ groupId: 'g', memberId, generationId, groupInstanceId: 'instance' });
    const response = await world.durably(world.coordinator.syncGroup(sync, world.client(3)));
    assert.equal(errorName(response.errorCode), expected);
    const partitions = isReconciled ? readAssignment(response.assignment)?.assignedPartitions : undefined;
    assert.deepEqual(partitions, isReconciled ? [{ topic: 'orders', partitions: [0, 1, 2] }] : undefined);
  });
}
