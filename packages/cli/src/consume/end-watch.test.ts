import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConsumerStatus } from '@moldau/client';
import { EndWatch } from './end-watch.ts';

const ENDS = new Map([
  ['t 0', 5],
  ['t 1', 7],
]);

class Reader {
  status: ConsumerStatus = { state: 'running' };
  readonly positions = new Map<number, number | undefined>();

  get assignment() {
    return [...this.positions.keys()].map((partition) => ({ topic: 't', partition }));
  }

  position({ partition }: { readonly partition: number }): number | undefined {
    return this.positions.get(partition);
  }
}

test('finishes when every partition reaches its end offset', () => {
  const reader = new Reader();
  const watch = new EndWatch(reader, ENDS, true);
  reader.positions.set(0, 5).set(1, undefined);
  assert.equal(watch.isOver(0), false);
  reader.positions.set(1, 6);
  assert.equal(watch.isOver(60_000), false);
  reader.positions.set(1, 8);
  assert.equal(watch.isOver(60_001), true);
});

test('a group member with a partial assignment waits for more partitions, then finishes', () => {
  const reader = new Reader();
  const watch = new EndWatch(reader, ENDS, true);
  assert.equal(watch.isOver(0), false, 'joined, but nothing is assigned yet');
  reader.positions.set(0, 2);
  assert.equal(watch.isOver(2_900), false);
  reader.positions.set(0, 5);
  assert.equal(watch.isOver(3_000), false, 'the other partition may still be assigned');
  assert.equal(watch.isOver(5_900), false);
  assert.equal(watch.isOver(6_000), true);
});

test('does not finish while the member is still joining', () => {
  const reader = new Reader();
  reader.status = { state: 'joining' };
  assert.equal(new EndWatch(reader, ENDS, true).isOver(60_000), false);
});

test('without a group, does not finish before partitions are assigned', () => {
  const watch = new EndWatch(new Reader(), ENDS, false);
  assert.equal(watch.isOver(0), false);
  assert.equal(watch.isOver(60_000), false);
});
