import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../instrumentation/logger.ts';
import { CleanupStack } from './cleanup-stack.ts';

function createStack() {
  const stack = new CleanupStack(silentLogger());
  const stopped: string[] = [];
  stack.push(async () => void stopped.push('storage'));
  stack.push(() => Promise.reject(new Error('cleanup')));
  stack.push(async () => void stopped.push('listener'));
  return { stack, stopped };
}

test('runs each step once in reverse order despite a failure, and then reports it', async () => {
  const { stack, stopped } = createStack();
  await assert.rejects(stack.run(), /cleanup/);
  await stack.run();
  assert.deepEqual(stopped, ['listener', 'storage']);
});

test('reports the error of a failed startup, and not that of its cleanup', async () => {
  const { stack, stopped } = createStack();
  await assert.rejects(
    stack.cleanUpOnError(() => Promise.reject(new Error('startup'))),
    /startup/,
  );
  assert.deepEqual(stopped, ['listener', 'storage']);
});
