import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { overrideLimits } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import type { MirrorDefinition } from '@moldau/protocol/messages/alter-mirror';
import { newDescribedMirror } from '@moldau/protocol/messages/describe-mirrors';
import { MemoryMirror, summarize } from '../../test-support/memory-mirror.ts';
import { toTopicId } from '../../test-support/memory-site.ts';
import { Follower } from './follower.ts';
import type { FollowOptions } from './topic-follower.ts';

function setUp(definition?: Partial<MirrorDefinition>) {
  const mirror = new MemoryMirror(definition);
  const follower = new Follower();
  const follow = (options?: FollowOptions) => mirror.run(follower.followTopics(mirror.context, options));
  /** Returns the names in each metadata change of one round. */
  const listChanges = async (options?: FollowOptions): Promise<string[]> => {
    await follow(options);
    return mirror.takeCommands('follow').map(({ topics }) => topics.map(({ name }) => name).join());
  };
  return { mirror, source: mirror.source, follower, follow, listChanges };
}

test('creates the selected topics with their epochs, ends and configs', async () => {
  const { mirror, source, follow } = setUp({ excludedTopics: ['excluded', 'kept'] });
  const topic = source.addTopic('a', 2);
  topic.configs = { 'retention.ms': '5' };
  topic.partitions[1]!.write('abc').leaderEpoch = 4;
  for (const name of ['excluded', 'released', '_schemas']) source.addTopic(name);
  source.addTopic('internal').isInternal = true;
  for (const name of ['kept', 'closing']) mirror.addTopic(name);
  mirror.changeTopic('closing', { isClosing: true });
  mirror.changeMirror({ releasedTopics: ['released'] });
  const existing = { action: 'replace', id: 'old' } as const;
  await follow({ existing: new Map([['a', existing]]) });
  const configs = [{ name: 'retention.ms', value: '5', isOverride: true }];
  const [first, ...others] = mirror.takeCommands('follow')[0]!.topics;
  assert.deepEqual(first, {
    name: 'a',
    id: topic.id,
    leaderEpochs: [0, 4],
    endOffsets: [0, 3],
    configs,
    existing,
  });
  assert.deepEqual(
    others.map(({ name, endOffsets }) => [name, endOffsets]),
    [['kept', []]],
  );
});

test('changes the metadata only for a changed topic, and reads the configs every 30 s', async () => {
  const { mirror, source, listChanges } = setUp();
  for (const name of 'abcd') source.addTopic(name);
  assert.deepEqual([await listChanges(), await listChanges({ readsConfigs: true })], [['a,b,c,d'], []]);
  source.log('a').leaderEpoch = 999;
  source.log('b').leaderEpoch = 1000;
  source.addTopic('c', 2, source.topics.get('c')!.id);
  source.topics.get('d')!.configs = { 'retention.ms': '5' };
  mirror.clock.advance(29_000);
  assert.deepEqual(await listChanges(), ['b,c']);
  mirror.clock.advance(1000);
  assert.deepEqual(await listChanges(), ['d']);
  source.topics.get('d')!.configs = {};
  assert.deepEqual([await listChanges(), await listChanges({ readsConfigs: true })], [[], ['d']]);
});

test('splits the topics into requests and changes', async () => {
  const limits: Record<string, number> = { 'mirror.topics-per-request': 3, 'mirror.topics-per-change': 2 };
  using _limits = overrideLimits(({ name, usual }) => limits[name] ?? usual);
  const { source, listChanges } = setUp();
  for (const name of 'abcde') source.addTopic(name);
  assert.deepEqual(await listChanges(), ['a,b', 'c', 'd,e']);
});

test('skips a topic that cannot be read, and retries it in the next round', async () => {
  const { source, follow } = setUp();
  source.addTopic('metadata').errorCode = ErrorCode.TOPIC_AUTHORIZATION_FAILED;
  source.addTopic('configs').configs = new KafkaError('TOPIC_AUTHORIZATION_FAILED', {});
  source.addTopic('leader').partitions[0]!.leader = -1;
  source.addTopic('fine');
  const view = await follow();
  assert.deepEqual(
    [summarize(view.findings), [...view.topics]],
    [['topic-skipped metadata', 'topic-skipped configs', 'topic-skipped leader'], ['fine']],
  );
  source.log('leader').leader = 0;
  source.topics.delete('metadata');
  assert.deepEqual(summarize((await follow()).findings), ['topic-skipped configs']);
});

test('keeps the notices of the target, and repeats only a change that it has rejected', async () => {
  const { mirror, source, follow, listChanges } = setUp();
  for (const name of 'abc') source.addTopic(name);
  mirror.notices = [
    { kind: 'topic-skipped', topic: 'a', message: '' },
    { kind: 'config-skipped', topic: 'b', message: '' },
  ];
  await listChanges();
  assert.deepEqual(summarize((await follow()).findings), ['topic-skipped a', 'config-skipped b']);
  assert.deepEqual(await listChanges({ readsConfigs: true }), ['a']);
});

test('copies the schedules of Kafka only if a pattern names them', async () => {
  for (const [isMoldau, topics, skipped] of [
    [false, ['a'], 1],
    [false, ['a', '_schedules.*'], 0],
    [true, ['a'], 0],
  ] as const) {
    const { source, follow } = setUp({ topics: [...topics] });
    source.isMoldau = isMoldau;
    source.addTopic('_schedules.a');
    assert.equal((await follow()).findings.length, skipped);
  }
});

test("does not copy the source's copy of a topic of the target, and follows the epochs of a copy hourly", async () => {
  const { mirror, source, follow, listChanges } = setUp();
  const copyOf = (sourceClusterId: string, name: string) =>
    newDescribedMirror({ sourceClusterId, topics: [{ name, partitionCount: 1, partitions: [] }] });
  source.isMoldau = true;
  source.describe = () => ({ nextProducerId: 9, mirrors: [copyOf('target', 'a'), copyOf('third', 'b')] });
  for (const name of 'ab') source.addTopic(name);
  assert.deepEqual(summarize((await follow()).findings), ['topic-skipped a']);
  assert.deepEqual(mirror.takeCommands('separate-producer-ids'), [
    { kind: 'separate-producer-ids', sourceNextId: 9 },
  ]);
  source.log('b').leaderEpoch = 5000;
  assert.deepEqual(await listChanges(), []);
  mirror.clock.advance(3_600_000);
  assert.deepEqual(await listChanges(), ['b']);
});

test('rejects a source that is another cluster, or the target itself', async () => {
  const { source, follow } = setUp();
  source.clusterId = 'other';
  await assert.rejects(follow(), { errorCode: ErrorCode.INCONSISTENT_CLUSTER_ID });
  source.isMoldau = true;
  source.describe = () => ({ processId: 'target' });
  await assert.rejects(follow(), /this cluster itself/);
});

test('removes no offsets if the source has none of the mirrored topics', async () => {
  const { mirror, source, follower, follow } = setUp();
  assert.equal((await follow()).isReplaced, false);
  for (const name of 'ab') mirror.addTopic(name);
  source.topics.delete('a');
  assert.equal((await follow()).isReplaced, false);
  source.topics.get('b')!.id = toTopicId(9);
  const state = await mirror.run(
    follower.followState(mirror.context, await follow(), { requireStable: false }),
  );
  assert.deepEqual(summarize(state.findings), ['source-error']);
});
