import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { appendSuccess } from './append-result.ts';
import { PendingAppends } from './pending-appends.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
// With a changed flag, V8 would reject the cached code of every later test file.
setFlagsFromString('--no-expose-gc');

test('drops a completed append while later appends are still pending', async () => {
  const pending = new PendingAppends();
  const completed: number[] = [];
  const callbacks = [0, 1].map((lastOffset) => {
    const done = (): void => void completed.push(lastOffset);
    pending.add({ lastOffset, outcome: appendSuccess(lastOffset, -1), done });
    return new WeakRef(done);
  });
  pending.onDurable(1);
  // A WeakRef keeps its target alive until the current task ends.
  await setImmediate();
  collect();
  assert.equal(callbacks[0]!.deref(), undefined);
  pending.onDurable(2);
  assert.deepEqual(completed, [0, 1]);
});
