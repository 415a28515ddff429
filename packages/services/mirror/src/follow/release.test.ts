import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { MemoryMirror, summarize } from '../../test-support/memory-mirror.ts';
import { releaseClosingTopics } from './release.ts';

function setUp() {
  const mirror = new MemoryMirror();
  for (const name of 'ab') mirror.addTopic(name, 2, 'xy');
  mirror.changeTopic('a', { isClosing: true });
  mirror.target.groups.set('g', [{ topic: 'a', partition: 0, offset: 5 }]);
  const release = (renewed?: Set<string>) =>
    mirror.run(releaseClosingTopics(mirror.context, mirror.environment.logger, renewed));
  return { mirror, release };
}

test('releases the closing topics, and reports aborted transactions and clamped offsets', async () => {
  const { mirror, release } = setUp();
  mirror.status = (_, partition) =>
    partition === 1 ? { abortedTransactions: [{ producerId: 1, firstOffset: 0 }] } : {};
  assert.deepEqual(summarize(await release()), ['aborted-transaction a 1', 'offsets-clamped g']);
  assert.deepEqual([await release(), mirror.commands], [[], [{ kind: 'release', topics: ['a'] }]]);
});

test('does not clamp the offsets that the caller has just renewed', async () => {
  assert.deepEqual(await setUp().release(new Set(['a'])), []);
});

test('completes a cut-over without topics', async () => {
  for (const state of ['promoting', 'failing-over'] as const) {
    const { mirror, release } = setUp();
    mirror.image.mirroredTopics.clear();
    mirror.changeMirror({ state });
    await release();
    assert.deepEqual(mirror.commands, [{ kind: 'release', topics: [] }]);
  }
});

for (const [obstacle, message, apply] of [
  [
    'is not sealed',
    /a-1 is not ready. disk/,
    (mirror) => (mirror.status = (_, at) => (at === 1 ? { state: 'closing', reason: 'disk' } : {})),
  ],
  [
    'was sealed by a former leader',
    /a-0 is not ready/,
    (mirror) => {
      mirror.target.log('a').leaderEpoch = 1;
      mirror.status = () => ({ leaderEpoch: 0 });
    },
  ],
  [
    'has offsets that cannot be clamped',
    /GROUP_AUTH/,
    ({ target }) => (target.commitError = ErrorCode.GROUP_AUTHORIZATION_FAILED),
  ],
] satisfies [string, RegExp, (mirror: MemoryMirror) => unknown][])
  test(`gives up after 30 s if a partition ${obstacle}`, async () => {
    const { mirror, release } = setUp();
    apply(mirror);
    await assert.rejects(release(), { errorCode: ErrorCode.REQUEST_TIMED_OUT, message });
    assert.deepEqual([mirror.commands, Math.floor(mirror.clock.monotonic() / 1000)], [[], 30]);
  });
