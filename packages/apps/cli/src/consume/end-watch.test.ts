import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Status } from '@moldau/client';
import { EndWatch } from './end-watch.ts';

const END_OFFSETS = new Map([
  ['t:0', 5],
  ['t:1', 7],
]);

class FakeConsumer {
  status: Status = { state: 'running' };
  readonly positions = new Map<number, number | undefined>();

  get assignment() {
    return [...this.positions.keys()].map((partition) => ({ topic: 't', partition }));
  }

  position({ partition }: { readonly partition: number }): number | undefined {
    return this.positions.get(partition);
  }
}

test('finishes when every partition reaches its end offset', () => {
  const consumer = new FakeConsumer();
  const watch = new EndWatch(consumer, END_OFFSETS, true);
  consumer.positions.set(0, 5).set(1, undefined);
  assert.equal(watch.checkFinished(0), false);
  consumer.positions.set(1, 6);
  assert.equal(watch.checkFinished(60_000), false);
  consumer.positions.set(1, 8);
  assert.equal(watch.checkFinished(60_001), true);
});

test('a group member with a partial assignment waits for more partitions, then finishes', () => {
  const consumer = new FakeConsumer();
  const watch = new EndWatch(consumer, END_OFFSETS, true);
  assert.equal(watch.checkFinished(0), false, 'joined, but nothing is assigned yet');
  consumer.positions.set(0, 2);
  assert.equal(watch.checkFinished(2_900), false);
  consumer.positions.set(0, 5);
  assert.equal(watch.checkFinished(3_000), false, 'the other partition may still be assigned');
  assert.equal(watch.checkFinished(5_900), false);
  assert.equal(watch.checkFinished(6_000), true);
});

test('does not finish while the member is still joining', () => {
  const consumer = new FakeConsumer();
  consumer.status = { state: 'starting' };
  assert.equal(new EndWatch(consumer, END_OFFSETS, true).checkFinished(60_000), false);
});

test('without a group, does not finish before partitions are assigned', () => {
  const watch = new EndWatch(new FakeConsumer(), END_OFFSETS, false);
  assert.equal(watch.checkFinished(0), false);
  assert.equal(watch.checkFinished(60_000), false);
});
