import assert from 'node:assert/strict';
import { test } from 'node:test';
import { partitionKey } from '@moldau/primitives';
import { MemoryMirror, MIRROR } from '../../test-support/memory-mirror.ts';
import type { CopyProgress } from '../copy/partition-task.ts';
import { findPointEnds, formatPoint, type HeldPoint, parsePoint } from './held-point.ts';
import { PendingPoints } from './pending-points.ts';

/** Each topic has one partition, whose end offset in the source is the time in seconds. */
class Standby {
  readonly mirror = new MemoryMirror();
  readonly pending = new PendingPoints();
  /** How a copy differs from one that is up to date. */
  progress: Record<string, Partial<CopyProgress>> = {};
  held: HeldPoint | undefined;
  processId = 'first';
  seconds = 0;

  constructor() {
    for (const name of ['a', 'b']) this.mirror.addTopic(name);
  }

  /** Gets a point each second. Returns the held point's second, and its topics with an outside partition. */
  poll(count = 1): string {
    const { image, source } = this.mirror;
    for (let index = 0; index < count; index++) {
      const end = ++this.seconds;
      const timeMs = end * 1000;
      const partitions = [{ isKnown: true, startOffset: 0, stableOffset: end, endOffset: end }];
      const topics = new Map(
        Array.from(source.topics, ([name, { id }]) => [
          name,
          { name, id, partitions, offsets: [], shares: [] },
        ]),
      );
      const point = { timeMs, monotonicMs: timeMs, stateVersion: '', committingProducerIds: [], topics };
      this.pending.onRequest(new Map(image.mirroredTopics), timeMs);
      this.pending.onResponse({ ...point, hasHiddenGroups: false, processId: this.processId }, timeMs);
      const current = {
        state: 'running',
        durableEndOffset: end,
        compactedBelow: 0,
        verifiedAtMs: timeMs,
      } as const;
      const reached = this.pending.takeReached({
        image,
        mirror: MIRROR,
        held: this.held,
        isSelected: (name) => name !== 'excluded',
        findProgress: (name) => ({ ...current, ...this.progress[name] }),
      });
      if (reached !== undefined) this.held = parsePoint(formatPoint(reached.point));
    }
    if (this.held === undefined) return 'none';
    const outside = this.held.topics.values().filter(({ outsidePartitions }) => outsidePartitions.length > 0);
    return [this.held.timeMs / 1000, ...outside.map(({ name }) => name)].join(' ');
  }
}

test('the point keeps up with a copy that always lags', () => {
  const standby = new Standby();
  for (let second = 1; second <= 600; second++) {
    standby.progress = { b: { durableEndOffset: second - 100 } };
    const age = second - Number(standby.poll());
    assert(second <= 100 || (age >= 100 && age < 120), `the point is ${age} s old`);
  }
});

test('the point of a lagging copy advances although gaps spoil most points', () => {
  const standby = new Standby();
  for (let second = 1; second <= 600; second++) {
    standby.progress = { a: { durableEndOffset: second - 100 } };
    const age = second - Number(standby.poll());
    if (second % 11 !== 0) standby.pending.onGap(partitionKey({ topic: 'b', partition: 0 }), second - 1);
    assert(second <= 111 || age < 120, `the point is ${age} s old`);
  }
});

test('a gap drops the earlier points that end after it', () => {
  const standby = new Standby();
  standby.progress = { b: { durableEndOffset: 0 } };
  assert.equal(standby.poll(3), 'none');
  standby.pending.onGap(partitionKey({ topic: 'b', partition: 0 }), 1);
  standby.progress = { b: { durableEndOffset: 3 } };
  assert.equal(standby.poll(), '1');
  standby.progress = { b: { durableEndOffset: 4 } };
  assert.equal(standby.poll(), '4');
  standby.progress = { b: { compactedBelow: 7 } };
  assert.equal(standby.poll(), '4');
});

test('a stalled partition is outside the point after a minute, until it has caught up', () => {
  const standby = new Standby();
  standby.poll();
  standby.progress = { b: { state: 'stalled', durableEndOffset: 1, verifiedAtMs: 1000 } };
  assert.equal(standby.poll(60), '1');
  assert.equal(standby.poll(3), '64 b');
  standby.progress = { b: { durableEndOffset: 30 } };
  assert.equal(standby.poll(), '65 b');
  standby.progress = {};
  assert.equal(standby.poll(), '66');
});

test('an outage of the source does not count as the stall of a partition', () => {
  const standby = new Standby();
  standby.poll();
  standby.progress = { b: { state: 'stalled', durableEndOffset: 1, verifiedAtMs: 1000 } };
  standby.poll();
  standby.pending.onRequest(new Map(), 3000);
  standby.seconds += 600;
  assert.equal(standby.poll(5), '1');
});

test('the point of a restarted source waits until each copy is verified, and never replaces all of them', () => {
  const standby = new Standby();
  standby.poll();
  standby.processId = 'second';
  standby.progress = { b: { verifiedAtMs: 1000 } };
  assert.equal(standby.poll(), '1');
  standby.progress = { a: { state: 'diverged' }, b: { state: 'diverged' } };
  assert.equal(standby.poll(), '1');
  standby.progress = { b: { state: 'diverged' } };
  assert.equal(standby.poll(), '4 b');
});

test('waits for a new topic, and empties only a topic that was created after the point', () => {
  const standby = new Standby();
  const { mirror } = standby;
  mirror.source.addTopic('excluded');
  mirror.source.topics.delete('b');
  assert.equal(standby.poll(), '1');
  mirror.source.addTopic('new');
  assert.equal(standby.poll(), '1');
  for (const name of ['new', 'excluded']) mirror.addTopic(name);
  const findEnd = (name: string) => findPointEnds(standby.held!, mirror.broker, name)[0];
  assert.equal(findEnd('a'), undefined, 'the log is shorter than the point');
  mirror.target.log('a').write('xy');
  assert.deepEqual(['a', 'b', 'new', 'excluded'].map(findEnd), [1, undefined, 0, undefined]);
  mirror.changeTopic('a', { sinceMs: 1 });
  assert.equal(findEnd('a'), undefined, 'the topic was copied again');
});
