// Tests groups whose generation or epoch has reached the largest int32, and long waits in a join phase.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorName, MAX_INT32 } from '@moldau/protocol';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/messages/consumer-group-heartbeat';
import { newDeleteGroupsRequest } from '@moldau/protocol/messages/delete-groups';
import { GroupCoordinatorFixture } from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import { emptyGroup } from './classic/classic-group.ts';
import { epochRecord } from './consumer/consumer-records.ts';
import { groupMetadataRecord } from './group-records.ts';

async function startWith(record: CoordinatorRecord): Promise<GroupCoordinatorFixture> {
  const fixture = await GroupCoordinatorFixture.start();
  fixture.log.append([record], 0, () => {});
  fixture.log.flush();
  await fixture.restart();
  return fixture;
}

test('the generation of a classic group continues at 1 after 2^31 - 1', async () => {
  const fixture = await startWith(groupMetadataRecord({ ...emptyGroup('g', 0), generationId: MAX_INT32 }));
  assert.equal((await fixture.joinFirstMember('g')).generationId, 1);
});

test('a consumer group with the largest epoch affects no other group, and can be deleted', async () => {
  const fixture = await startWith(epochRecord('g', { groupEpoch: MAX_INT32, metadataHash: 0n }));
  const join = async (groupId: string): Promise<string> => {
    const request = newConsumerGroupHeartbeatRequest({
      groupId,
      memberId: 'a',
      rebalanceTimeoutMs: 10_000,
      subscribedTopicNames: ['orders'],
      topicPartitions: [],
    });
    const client = { ...fixture.client(1), mayDescribe: () => true, yieldIfNeeded: () => undefined };
    const response = fixture.coordinator.consumerGroupHeartbeat(request, client);
    const result = response.then(({ errorCode }) => errorName(errorCode), String);
    await fixture.tick();
    return fixture.flushAndAwait(result);
  };
  assert.notEqual(await join('g'), 'NONE');
  assert.equal(await join('other'), 'NONE');
  const deleted = fixture.coordinator.deleteGroups(
    newDeleteGroupsRequest({ groupsNames: ['g'] }),
    fixture.client(2),
  );
  for (let step = 0; step < 3; step++) await fixture.advance(0);
  await deleted;
  assert.equal(await join('g'), 'NONE');
});

test('a new member of a classic group is removed after waiting five minutes for the join phase', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const slow = { sessionTimeoutMs: 1_800_000, rebalanceTimeoutMs: 1_800_000 };
  const first = fixture.join(slow, 3);
  await fixture.advance(3000);
  await first;
  let error: string | undefined;
  void fixture.join(slow, 3).then(({ errorCode }) => (error = errorName(errorCode)));
  await fixture.advance(299_000);
  assert.equal(error, undefined);
  await fixture.advance(2000);
  assert.equal(error, 'UNKNOWN_MEMBER_ID');
});
