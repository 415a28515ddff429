// Tests streams group behaviour that the golden scenarios cannot cover: assignment delays and restarts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CoordinatorWorld } from '../coordinator-world.ts';
import { DEFAULT_STREAMS_SETTINGS } from './streams-groups.ts';
import { STREAMS_SCENARIO_SETTINGS } from './streams-scenarios.ts';
import { StreamsTranscript } from './streams-transcript.ts';

async function storyWith(settings: Partial<typeof STREAMS_SCENARIO_SETTINGS>): Promise<{
  readonly world: CoordinatorWorld;
  readonly story: StreamsTranscript;
  readonly last: () => string;
}> {
  const world = await CoordinatorWorld.start({
    streams: { ...DEFAULT_STREAMS_SETTINGS, of: () => ({ ...STREAMS_SCENARIO_SETTINGS, ...settings }) },
  });
  const story = new StreamsTranscript(world.streamsStage());
  return { world, story, last: () => story.read().split('\n').at(-1)?.trim() ?? '' };
}

test('delays the first assignment for the initial rebalance delay, even if a member expires meanwhile', async () => {
  const { story, last } = await storyWith({ initialRebalanceDelayMs: 3_000, sessionTimeoutMs: 2_000 });
  const waits = '5: Assignment delayed due to the configured initial rebalance delay.';
  await story.join('a');
  assert.equal(last(), `a: epoch 1, nothing; ${waits}`);
  await story.join('silent');
  await story.pass(1_500);
  await story.join('b');
  await story.beat('a');
  assert.equal(last(), `a: epoch 1; ${waits}`);
  await story.pass(1_000);
  await story.beat('a');
  assert.equal(last(), `a: epoch 1; ${waits}`, 'the delay continues after a member has expired');
  await story.pass(500);
  await story.beat('a');
  assert.match(last(), /^a: epoch \d+, active 0_\d( 0_\d)?$/);
  await story.beat('b');
  assert.match(last(), /^b: epoch \d+, active 0_\d( 0_\d)?$/);
});

test('computes a target assignment at most once per assignment interval', async () => {
  const { story, last } = await storyWith({ assignmentIntervalMs: 1_000 });
  await story.join('a');
  await story.join('b');
  assert.equal(
    last(),
    'b: epoch 2, nothing; 5: Assignment delayed due to the configured assignment interval.',
  );
  await story.pass(1_000);
  await story.beat('b');
  assert.equal(last(), 'b: epoch 3');
});

test('after a restart, members keep their tasks and expire if they stop sending heartbeats', async () => {
  const { world, story, last } = await storyWith({});
  await story.join('a', 'counting');
  await story.join('b', 'counting');
  for (const name of ['a', 'a', 'b', 'b', 'a']) await story.beat(name);
  await story.describe();
  const before = last();
  assert.match(before, /^Stable/);
  await world.restart();
  const next = new StreamsTranscript(world.streamsStage());
  await next.describe();
  assert.equal(next.read().split('\n').at(-1)?.trim(), before);
  await next.pass(1_600);
  await next.describe();
  assert.match(next.read(), /Empty/);
});

test('an empty group converts to a classic group and back, and keeps its offsets', async () => {
  const { world, story, last } = await storyWith({});
  await story.join('a');
  await story.commit('a', 7);
  assert.equal((await world.join({})).errorCode, 23, 'INCONSISTENT_GROUP_PROTOCOL');
  await story.leave('a');
  const { memberId } = await world.joinAlone('g', 'client');
  await story.join('a');
  assert.equal(last(), 'a: GROUP_ID_NOT_FOUND Group g is not a streams group.');
  await world.advance(10_001);
  assert.notEqual(memberId, '');
  await story.join('a');
  assert.equal(last(), 'a: epoch 2, active 0_0 0_1 0_2');
  await story.fetch(null);
  assert.equal(last(), 'NONE orders-0=7');
});
