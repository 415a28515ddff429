import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/messages/consumer-group-heartbeat';
import { errorName } from '@moldau/protocol';
import { newListGroupsRequest } from '@moldau/protocol/messages/list-groups';
import { newSyncGroupRequest } from '@moldau/protocol/messages/sync-group';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { readAssignment } from './online-migration.ts';

async function joinConsumer(
  fixture: GroupCoordinatorFixture,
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
  const client = { ...fixture.client(1), mayDescribe: () => true, yieldIfNeeded: () => undefined };
  const response = fixture.coordinator.consumerGroupHeartbeat(request, client);
  await fixture.tick();
  return fixture.flushAndAwait(response);
}

test('gives a classic member an id before validating its subscription', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  await joinConsumer(fixture, 'g', 'a');
  const request = {
    groupId: 'g',
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: new Uint8Array() }],
  };
  const { errorCode, memberId } = await fixture.flushAndAwait(fixture.join(request));
  assert.equal(errorName(errorCode), 'MEMBER_ID_REQUIRED');
  const second = await fixture.flushAndAwait(fixture.join({ ...request, memberId }));
  assert.deepEqual([errorName(second.errorCode), second.memberId], ['INCONSISTENT_GROUP_PROTOCOL', '']);
});

test('keeps the configured heartbeat interval for a member that waits for a classic member', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const { memberId, generationId } = await fixture.joinFirstMember('g');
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
  await fixture.flushAndAwait(fixture.coordinator.syncGroup(sync, fixture.client(3)));
  const response = await joinConsumer(fixture, 'g', 'b');
  assert.deepEqual([response.assignment?.topicPartitions, response.heartbeatIntervalMs], [[], 5_000]);
});

for (const [isReconciled, expected] of [
  [true, 'NONE'],
  [false, 'REBALANCE_IN_PROGRESS'],
] as const) {
  test(`a downgrade by static member replacement rebalances only if needed (reconciled: ${isReconciled})`, async () => {
    const fixture = await GroupCoordinatorFixture.start();
    await joinConsumer(fixture, 'g', 'a', 'instance');
    if (!isReconciled) await fixture.flushAndAwait(fixture.join({ groupInstanceId: 'other' }));
    const { errorCode, memberId, generationId } = await fixture.flushAndAwait(
      fixture.join({ groupInstanceId: 'instance' }),
    );
    assert.equal(errorName(errorCode), 'NONE');
    await fixture.restart();
    const sync = newSyncGroupRequest({ groupId: 'g', memberId, generationId, groupInstanceId: 'instance' });
    const response = await fixture.flushAndAwait(fixture.coordinator.syncGroup(sync, fixture.client(3)));
    assert.equal(errorName(response.errorCode), expected);
    const partitions = isReconciled ? readAssignment(response.assignment)?.assignedPartitions : undefined;
    assert.deepEqual(partitions, isReconciled ? [{ topic: 'orders', partitions: [0, 1, 2] }] : undefined);
  });
}

test('a rejected JoinGroup leaves an empty consumer group in place', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  await joinConsumer(fixture, 'g', 'a');
  await fixture.advance(60_000);
  const listGroups = async (): Promise<string[]> => {
    const listed = fixture.coordinator.listGroups(newListGroupsRequest({}), fixture.client(5));
    const { groups } = await fixture.flushAndAwait(listed);
    return groups.map(({ groupId, groupType, groupState }) => `${groupId} ${groupType} ${groupState}`);
  };
  const { errorCode } = await fixture.flushAndAwait(fixture.join({ groupId: 'g', protocols: [] }));
  assert.equal(errorName(errorCode), 'INCONSISTENT_GROUP_PROTOCOL');
  assert.deepEqual(await listGroups(), ['g consumer Empty']);
  await fixture.flushAndAwait(fixture.join({ groupId: 'g' }));
  assert.deepEqual(await listGroups(), ['g classic Empty']);
});
