// Members of a mirror's source arrive with their member id and epoch when the address moves to this cluster.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorName, ZERO_UUID } from '@moldau/protocol';
import { newConsumerGroupHeartbeatRequest } from '@moldau/protocol/messages/consumer-group-heartbeat';
import { newShareGroupHeartbeatRequest } from '@moldau/protocol/messages/share-group-heartbeat';
import { newStreamsGroupHeartbeatRequest } from '@moldau/protocol/messages/streams-group-heartbeat';
import {
  newTxnOffsetCommitRequest,
  newTxnOffsetCommitRequestPartition,
} from '@moldau/protocol/messages/txn-offset-commit';
import { GroupCoordinatorFixture } from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';

const MEMBER = { groupId: 'g', memberId: 'moved', memberEpoch: 3 };

void test('a heartbeat for an unknown group gets UNKNOWN_MEMBER_ID only with a mirror', async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const { coordinator } = fixture;
  const client = { ...fixture.client(1), mayDescribe: () => true, yieldIfNeeded: () => undefined };
  const sendHeartbeats = async (): Promise<string[]> => {
    const responses = Promise.all([
      coordinator.consumerGroupHeartbeat(newConsumerGroupHeartbeatRequest(MEMBER), client),
      coordinator.shareGroupHeartbeat(newShareGroupHeartbeatRequest(MEMBER), client),
      coordinator
        .streamsGroupHeartbeat(newStreamsGroupHeartbeatRequest(MEMBER), client)
        .then(({ response }) => response),
    ]);
    return [
      ...new Set((await fixture.flushAndAwait(responses)).map(({ errorCode }) => errorName(errorCode))),
    ];
  };
  assert.deepEqual(await sendHeartbeats(), ['GROUP_ID_NOT_FOUND']);
  fixture.hasHadMirror = true;
  assert.deepEqual(await sendHeartbeats(), ['UNKNOWN_MEMBER_ID']);
});

void test("an unknown transactional id and member get the group's error only with a mirror", async () => {
  const fixture = await GroupCoordinatorFixture.start();
  const commit = async (generationIdOrMemberEpoch: number): Promise<string> => {
    const request = newTxnOffsetCommitRequest({
      groupId: 'g',
      memberId: 'moved',
      generationIdOrMemberEpoch,
      transactionalId: 'moved',
      producerId: 8,
      topics: [{ name: 'orders', topicId: ZERO_UUID, partitions: [newTxnOffsetCommitRequestPartition({})] }],
    });
    const { topics } = await fixture.flushAndAwait(
      fixture.coordinator.txnOffsetCommit(request, fixture.client(5)),
    );
    return errorName(topics[0]!.partitions[0]!.errorCode);
  };
  assert.equal(await commit(3), 'INVALID_PRODUCER_ID_MAPPING');
  fixture.hasHadMirror = true;
  assert.equal(await commit(3), 'ILLEGAL_GENERATION');
  assert.equal(await commit(-1), 'INVALID_PRODUCER_ID_MAPPING');
});
