import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createLogger } from '@moldau/client/logger';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { STALL_AFTER_MS, TaskScope } from '../runtime/task-scope.ts';
import { SourceWrites } from './source-writes.ts';

test('is stalled while a write gets no result, and close() waits for that write', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const writes = new SourceWrites(
    new TaskScope(
      scheduler.clock,
      createLogger(() => {}),
    ),
  );
  await writes.run(() => Promise.resolve());
  await scheduler.runFor(STALL_AFTER_MS);
  const { promise, resolve } = Promise.withResolvers<void>();
  void writes.run(() => promise);
  assert.equal(writes.stallReason, undefined);
  let isClosed = false;
  const closing = writes.close().then(() => (isClosed = true));
  await scheduler.runFor(STALL_AFTER_MS);
  assert.match(String(writes.stallReason), /No record or offset of the source has been stored for 60 s/);
  assert.equal(isClosed, false);
  resolve();
  await closing;
  assert.equal(writes.stallReason, undefined);
});
