import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { KafkaJSNonRetriableError } from '../errors.ts';
import { checkSelections, PausedPartitions } from './paused-partitions.ts';

describe('PausedPartitions', () => {
  it('pausing a topic pauses all its partitions, including future ones', () => {
    const paused = new PausedPartitions();
    paused.pause([{ topic: 'a' }]);
    assert.equal(paused.has('a', 99), true);
    assert.equal(paused.has('b', 0), false);
  });

  it('the latest pause or resume of a partition wins', () => {
    const paused = new PausedPartitions();
    paused.pause([{ topic: 'a' }]);
    paused.resume([{ topic: 'a', partitions: [1] }]);
    assert.deepEqual([paused.has('a', 0), paused.has('a', 1)], [true, false]);
    paused.pause([{ topic: 'a', partitions: [1] }]);
    assert.equal(paused.has('a', 1), true);
    paused.resume([{ topic: 'a' }]);
    assert.deepEqual([paused.has('a', 0), paused.has('a', 1)], [false, false]);
    paused.pause([{ topic: 'a', partitions: [2] }]);
    assert.deepEqual([paused.has('a', 0), paused.has('a', 2)], [false, true]);
  });

  it('rejects invalid selections', () => {
    assert.throws(() => checkSelections([{ topic: '' }]), KafkaJSNonRetriableError);
    assert.throws(
      () => checkSelections([{ topic: 'a', partitions: ['0' as never] }]),
      KafkaJSNonRetriableError,
    );
  });
});
