// Tests what members notice of a restart of their coordinator, which the scenarios for Kafka cannot include.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  GroupTranscript,
  type JoinOptions,
} from '../../../test-support/coordinator/group/classic-transcript.ts';
import { ConsumerTranscript } from '../../../test-support/coordinator/group/consumer-transcript.ts';
import { GroupCoordinatorFixture } from '../../../test-support/coordinator/group/group-coordinator-fixture.ts';

const lastResponse = (transcript: { read(): string }): string => transcript.read().split('\n').at(-1)!.trim();

async function startClassicGroup(options: (name: string) => JoinOptions = () => ({})) {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new GroupTranscript(fixture.classicEnv());
  for (const name of ['a', 'b', 'c']) await transcript.join(name, { version: 3, ...options(name) });
  await transcript.advance(3_000);
  await transcript.sync('a', { a: 'p0', b: 'p1', c: 'p2' });
  return { fixture, transcript };
}

test('a replaced static member stays fenced, and its successor keeps the assignment', async () => {
  const { fixture, transcript } = await startClassicGroup((instance) => ({ instance, version: 9 }));
  const memberId = transcript.getMemberId('b');
  await transcript.join('b', { instance: 'b', memberId: '' });
  await fixture.restart();
  await transcript.heartbeat('b', { instance: 'b', memberId });
  assert.equal(lastResponse(transcript), 'b: FENCED_INSTANCE_ID');
  await transcript.sync('b', {}, { instance: 'b' });
  assert.equal(lastResponse(transcript), 'b is assigned: p1');
});

test('a resumed rebalance ends at the rebalance timeout if a member does not rejoin', async () => {
  const { fixture, transcript } = await startClassicGroup();
  await transcript.leave('a');
  await fixture.restart();
  await transcript.join('b');
  await transcript.advance(1_999);
  assert.equal(lastResponse(transcript), '1999 ms');
  await transcript.advance(1);
  assert.match(lastResponse(transcript), /^b joined: generation 2 .* members b\(orders\)$/);
});

test('the offsets of a topic that a classic group reads still cannot be deleted', async () => {
  const { fixture, transcript } = await startClassicGroup();
  await fixture.restart();
  await transcript.deleteOffsets('orders');
  assert.match(lastResponse(transcript), /GROUP_SUBSCRIBED_TO_TOPIC/);
});

/** Member a must give a partition to member b. Its rebalance timeout is 2 s, and its session lasts 45 s. */
async function restartDuringRevocation() {
  const fixture = await GroupCoordinatorFixture.start();
  const transcript = new ConsumerTranscript(fixture.consumerEnv());
  await transcript.join('a');
  await transcript.advance(5_000);
  await transcript.join('b');
  await transcript.heartbeat('a');
  await fixture.restart();
  return new ConsumerTranscript(fixture.consumerEnv());
}

test('a consumer group still removes a member that does not revoke in time, and one that stays silent', async () => {
  const transcript = await restartDuringRevocation();
  const members: string[] = [];
  for (const ms of [1_900, 200, 45_000]) {
    await transcript.advance(ms);
    await transcript.describe();
    members.push(
      lastResponse(transcript)
        .match(/\w(?=\()/g)
        ?.join() ?? '',
    );
  }
  assert.deepEqual(members, ['a,b', 'b', '']);
});
