// Tests streams group behaviour that the golden scenarios cannot cover: assignment delays and restarts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import { DEFAULT_STREAMS_COORDINATOR_CONFIG } from './streams-group-store.ts';
import { STREAMS_SCENARIO_CONFIG } from '../../../../test-support/coordinator/group/streams-scenarios.ts';
import { StreamsTranscript } from '../../../../test-support/coordinator/group/streams-transcript.ts';

async function setUp(config: Partial<typeof STREAMS_SCENARIO_CONFIG>): Promise<{
  readonly fixture: GroupCoordinatorFixture;
  readonly transcript: StreamsTranscript;
  readonly lastLine: () => string;
}> {
  const fixture = await GroupCoordinatorFixture.start({
    streams: {
      ...DEFAULT_STREAMS_COORDINATOR_CONFIG,
      forGroup: () => ({ ...STREAMS_SCENARIO_CONFIG, ...config }),
    },
  });
  const transcript = new StreamsTranscript(fixture.streamsEnv());
  return { fixture, transcript, lastLine: () => transcript.read().split('\n').at(-1)?.trim() ?? '' };
}

test('delays the first assignment for the initial rebalance delay, even if a member expires meanwhile', async () => {
  const { transcript, lastLine } = await setUp({ initialRebalanceDelayMs: 3_000, sessionTimeoutMs: 2_000 });
  const delayStatus = '5: Assignment delayed due to the configured initial rebalance delay.';
  await transcript.join('a');
  assert.equal(lastLine(), `a: epoch 1, nothing; ${delayStatus}`);
  await transcript.join('silent');
  await transcript.advance(1_500);
  await transcript.join('b');
  await transcript.heartbeat('a');
  assert.equal(lastLine(), `a: epoch 1; ${delayStatus}`);
  await transcript.advance(1_000);
  await transcript.heartbeat('a');
  assert.equal(lastLine(), `a: epoch 1; ${delayStatus}`, 'the delay continues after a member has expired');
  await transcript.advance(500);
  await transcript.heartbeat('a');
  assert.match(lastLine(), /^a: epoch \d+, active 0_\d( 0_\d)?$/);
  await transcript.heartbeat('b');
  assert.match(lastLine(), /^b: epoch \d+, active 0_\d( 0_\d)?$/);
});

test('computes a target assignment at most once per assignment interval', async () => {
  const { transcript, lastLine } = await setUp({ assignmentIntervalMs: 1_000 });
  await transcript.join('a');
  await transcript.join('b');
  assert.equal(
    lastLine(),
    'b: epoch 2, nothing; 5: Assignment delayed due to the configured assignment interval.',
  );
  await transcript.advance(1_000);
  await transcript.heartbeat('b');
  assert.equal(lastLine(), 'b: epoch 3');
});

test('after a restart, members keep their tasks and expire if they stop sending heartbeats', async () => {
  const { fixture, transcript, lastLine } = await setUp({});
  await transcript.join('a', 'counting');
  await transcript.join('b', 'counting');
  for (const name of ['a', 'a', 'b', 'b', 'a']) await transcript.heartbeat(name);
  await transcript.describe();
  const before = lastLine();
  assert.match(before, /^Stable/);
  await fixture.restart();
  const next = new StreamsTranscript(fixture.streamsEnv());
  await next.describe();
  assert.equal(next.read().split('\n').at(-1)?.trim(), before);
  await next.advance(1_600);
  await next.describe();
  assert.match(next.read(), /Empty/);
});

test('an empty group converts to a classic group and back, and keeps its offsets', async () => {
  const { fixture, transcript, lastLine } = await setUp({});
  await transcript.join('a');
  await transcript.commit('a', 7);
  assert.equal((await fixture.join({})).errorCode, 23, 'INCONSISTENT_GROUP_PROTOCOL');
  await transcript.leave('a');
  const { memberId } = await fixture.joinFirstMember('g');
  await transcript.join('a');
  assert.equal(lastLine(), 'a: GROUP_ID_NOT_FOUND Group g is not a streams group.');
  await fixture.advance(10_001);
  assert.notEqual(memberId, '');
  await transcript.join('a');
  assert.equal(lastLine(), 'a: epoch 2, active 0_0 0_1 0_2');
  await transcript.fetch(null);
  assert.equal(lastLine(), 'NONE orders-0=7');
});
