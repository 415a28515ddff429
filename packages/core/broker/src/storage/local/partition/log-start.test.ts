import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogError } from '../../partition-log.ts';
import { LogStartOffset } from './log-state.ts';

/** Returns the current state of each promise. */
async function states(promises: readonly Promise<void>[]): Promise<string[]> {
  const stillPending = new Promise<string>((resolve) => setImmediate(resolve, 'pending'));
  const stateOf = (promise: Promise<void>): Promise<string> =>
    Promise.race([
      promise.then(
        () => 'moved',
        () => 'rejected',
      ),
      stillPending,
    ]);
  return Promise.all(promises.map(stateOf));
}

test('resolves each move once it is durable, and commits the highest pending offset', async () => {
  const start = new LogStartOffset(5);
  const moves = [start.move(20), start.move(10)];
  assert.deepEqual([start.offset, start.pending], [5, 20]);
  start.markDurable(10);
  start.notifyWaiters();
  assert.deepEqual(await states(moves), ['pending', 'moved']);
  assert.deepEqual([start.offset, start.pending], [10, 20]);
  start.markDurable(20);
  start.notifyWaiters();
  assert.deepEqual(await states(moves), ['moved', 'moved']);
  assert.deepEqual([start.offset, start.pending], [20, undefined]);
});

test('a discarded move leaves the start offset unchanged', async () => {
  const start = new LogStartOffset(5);
  const move = start.move(20);
  start.discardPending(new LogError('NO_SPACE', 'no'));
  assert.deepEqual(await states([move]), ['rejected']);
  assert.deepEqual([start.offset, start.pending], [5, undefined]);
  start.markDurable(3);
  assert.equal(start.offset, 5, 'the offset never decreases');
});
