import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { ErrorCode } from '@moldau/protocol';
import type { OffsetCommitRequest } from '@moldau/protocol/messages/offset-commit';
import { MemoryMirror, summarize } from '../../test-support/memory-mirror.ts';
import { copyGroupOffsets, renewGroupOffsets } from './group-offsets.ts';

const TOPICS = new Set(['a']);
const STOPPED = { 1: { reason: 'diverged', message: '' } } as const;
const at = (partition: number, offset: number, fields = {}) => ({
  topic: 'a',
  partition,
  offset,
  leaderEpoch: 3,
  metadata: '',
  ...fields,
});

function setUp() {
  const mirror = new MemoryMirror({ groups: ['g.*'] });
  mirror.addTopic('a', 3, 'abcd');
  const copy = async (requireStable = false) =>
    (await mirror.run(copyGroupOffsets(mirror.context, TOPICS, { requireStable }))).findings;
  const commits = () => mirror.target.requests<OffsetCommitRequest>('OffsetCommit');
  return { mirror, source: mirror.source, target: mirror.target, copy, commits };
}

test('copies the offsets of the selected groups and topics, clamped to the end of the copy', async () => {
  const { source, target, copy } = setUp();
  source.groups.set('g', [at(0, 0, { metadata: 'm' }), at(1, 4), at(2, 7), at(0, 1, { topic: 'other' })]);
  source.groups.set('g-none', [at(0, -1)]).set('unselected', [at(0, 1)]);
  const findings = await copy();
  assert.deepEqual(
    [...target.groups],
    [['g', [at(0, 0, { metadata: 'm' }), at(1, 4), at(2, 4, { leaderEpoch: -1 })]]],
  );
  assert.deepEqual(summarize(findings), ['offsets-clamped g']);
  assert.match(findings[0]!.message, /consumed 3 offsets/);
});

test('commits only what differs, and removes what the source has deleted', async () => {
  const { source, target, copy, commits } = setUp();
  source.groups.set('g', [at(0, 1), at(1, 1, { metadata: 'new' })]);
  target.groups.set('g', [at(0, 1), at(1, 1), at(2, 1)]).set('g-deleted', [at(0, 1)]);
  assert.deepEqual([await copy(), await copy()], [[], []]);
  assert.deepEqual([...target.groups], [...source.groups, ['g-deleted', []]]);
  assert.deepEqual(
    commits().map(({ topics }) => topics[0]!.partitions.length),
    [2, 1],
  );
});

test('changes nothing that it cannot read, and says why', async (t) => {
  const { source, target, copy, commits } = setUp();
  const committed = t.mock.method(source.site.admin.groups, 'committed');
  source.groups.set('g-open', new KafkaError('UNSTABLE_OFFSET_COMMIT', {})).set('g-target', [at(0, 1)]);
  source.groups.set('g-leader', [at(1, 1)]).set('g-new', [at(3, 1)]);
  target.groups.set('g-open', [at(0, 1)]).set('g-target', new KafkaError('TIMED_OUT', {}));
  target.log('a', 1).leader = -1;
  assert.deepEqual(summarize(await copy(true)), [
    'open-transaction g-open',
    'offsets-failed g-target',
    'offsets-failed g-leader',
    'offsets-failed g-new',
  ]);
  assert.deepEqual(commits(), []);
  assert.partialDeepStrictEqual(committed.mock.calls[0]!.arguments[1], { requireStable: true });
});

test('reports a rejected commit, unless it would only remove the offsets of a group of the target', async () => {
  const { source, target, copy } = setUp();
  source.groups.set('g', [at(0, 1)]);
  target.groups.set('g', [at(1, 1)]).set('g-target', [at(0, 1)]);
  for (const [errorCode, expected] of [
    [ErrorCode.UNKNOWN_MEMBER_ID, ['offsets-kept g']],
    [ErrorCode.FENCED_STATE_EPOCH, ['offsets-kept g']],
    [ErrorCode.GROUP_AUTHORIZATION_FAILED, ['offsets-failed g', 'offsets-failed g-target']],
    [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ['offsets-failed g', 'offsets-failed g-target']],
  ] as const) {
    target.commitError = errorCode;
    assert.deepEqual(summarize(await copy()).sort(), expected);
  }
});

test('renews the offset of a stopped partition, although it no longer copies it', async () => {
  const { mirror, source, target, copy, commits } = setUp();
  mirror.changeTopic('a', { stopped: STOPPED });
  source.groups.set('g', [at(0, 1), at(1, 3)]);
  target.groups.set('g', [at(0, 1), at(1, 2)]);
  assert.deepEqual([await copy(), commits()], [[], []]);
  target.groups.set('g-failed', new KafkaError('TIMED_OUT', {}));
  assert.deepEqual(summarize(await mirror.run(renewGroupOffsets(mirror.context, TOPICS))), [
    'offsets-failed g-failed',
  ]);
  assert.deepEqual(
    commits()[0]!.topics[0]!.partitions.map(({ committedOffset }) => committedOffset),
    [1, 2],
  );
});
