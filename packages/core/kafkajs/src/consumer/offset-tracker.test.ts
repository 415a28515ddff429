import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { OffsetTracker } from './offset-tracker.ts';

const p0 = { topic: 't', partition: 0 };
const p1 = { topic: 't', partition: 1 };
const unknownId = (): undefined => undefined;

describe('OffsetTracker', () => {
  it('returns offsets that are resolved but not committed', () => {
    const tracker = new OffsetTracker(0, unknownId);
    tracker.resolve(p0, 5);
    tracker.resolve(p1, 7);
    tracker.markCommitted([{ ...p0, offset: 5 }], 1);
    assert.deepEqual(tracker.uncommitted(), [{ ...p1, offset: 7 }]);
    tracker.resolve(p0, 6);
    assert.deepEqual(tracker.uncommitted([p0]), [{ ...p0, offset: 6 }]);
  });

  it('keeps an offset uncommitted if it was resolved during a commit', () => {
    const tracker = new OffsetTracker(0, unknownId);
    tracker.resolve(p0, 5);
    const offsets = tracker.uncommitted();
    tracker.resolve(p0, 6);
    tracker.markCommitted(offsets, 1);
    assert.deepEqual(tracker.uncommitted(), [{ ...p0, offset: 6 }]);
  });

  it('reports a lower offset after a seek', () => {
    const tracker = new OffsetTracker(0, unknownId);
    tracker.resolve(p0, 5);
    tracker.markCommitted(tracker.uncommitted(), 1);
    tracker.resolve(p0, 2, 0);
    assert.deepEqual(tracker.uncommitted(), [{ ...p0, offset: 2 }]);
  });

  it('drops a revoked partition', () => {
    const tracker = new OffsetTracker(0, unknownId);
    tracker.resolve(p0, 5);
    tracker.remove([p0]);
    tracker.markCommitted([{ ...p0, offset: 5 }], 1);
    assert.deepEqual(tracker.uncommitted(), []);
  });

  it('withholds the offsets of a deleted topic, and commits the same offset of its successor', () => {
    let topicId = new Uint8Array(16).fill(1);
    const tracker = new OffsetTracker(0, () => topicId);
    tracker.resolve(p0, 5);
    tracker.markCommitted(tracker.uncommitted(), 1);
    tracker.resolve(p1, 7);
    topicId = new Uint8Array(16).fill(2);
    assert.deepEqual(tracker.uncommitted(), []);
    tracker.resolve(p0, 5);
    assert.deepEqual(tracker.uncommitted(), [{ ...p0, offset: 5 }]);
  });

  it('is due after the configured message count or interval', () => {
    const tracker = new OffsetTracker(100, unknownId);
    tracker.resolve(p0, 3, 3);
    assert.equal(tracker.isCommitDue(null, null, 10_000), false);
    assert.equal(tracker.isCommitDue(null, 4, 10_000), false);
    assert.equal(tracker.isCommitDue(null, 3, 100), true);
    assert.equal(tracker.isCommitDue(50, null, 149), false);
    assert.equal(tracker.isCommitDue(50, null, 150), true);
    tracker.markCommitted(tracker.uncommitted(), 150);
    assert.equal(tracker.isCommitDue(50, 3, 151), false);
  });
});
