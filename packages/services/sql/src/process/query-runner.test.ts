// Tests the runner's decisions. The test plays the part of the child process.

import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { QueryError } from '../query-error.ts';
import type { TopicSource } from '../source/topic-source.ts';
import type { ParentMessage } from './messages.ts';
import type { ProcessEvents, QueryProcess } from './query-process.ts';
import { QueryRunner } from './query-runner.ts';

const REQUEST = { sql: '', limits: { memoryBytes: 100, timeoutMs: 1000 } };
const ROWS = { type: 'event', event: { type: 'rows', rows: [] } };
const DENIED = new QueryError('ACCESS_DENIED', 'denied', { cause: 'the broker' });
const SOURCE = {
  describeTopic: () => Promise.reject(DENIED),
  notices: () => ['of the source'],
} as unknown as TopicSource;

class ScriptedProcess implements QueryProcess {
  readonly received: ParentMessage['type'][] = [];
  readonly parent: ProcessEvents;
  usage = { processBytes: 100, containerFraction: 0.9 };
  isKilled = false;

  constructor(parent: ProcessEvents) {
    this.parent = parent;
  }

  async send({ type }: ParentMessage): Promise<void> {
    this.received.push(type);
  }

  memoryUsage() {
    return this.usage;
  }

  kill(): void {
    if (!this.isKilled) queueMicrotask(() => this.parent.onExit({ cause: 'SIGKILL', isOutOfMemory: true }));
    this.isKilled = true;
  }
}

function createRunner() {
  const clock = new SimulatedClock();
  let child: ScriptedProcess;
  const runner = new QueryRunner({
    clock,
    maxQueries: 2,
    maxQueriesPerOwner: 1,
    startProcess: (_, parent) => (child = new ScriptedProcess(parent)),
  });
  const start = (owner?: string, signal?: AbortSignal) => {
    const events = runner.run(REQUEST, { source: SOURCE, owner, signal });
    return { events, first: events.next(), child };
  };
  return { clock, start };
}

test("adds the source's notices, and ends the process before the last event", async () => {
  const { first, child } = createRunner().start();
  child.parent.onMessage({ type: 'event', event: { type: 'end', notices: ['of the engine'] } });
  assert.deepEqual((await first).value, { type: 'end', notices: ['of the source', 'of the engine'] });
  assert.ok(child.isKilled);
});

test('pauses a query whose events are not read, and frees its place at the time limit', async () => {
  const { clock, start } = createRunner();
  const { events, first, child } = start('ann');
  child.parent.onMessage(ROWS);
  await first;
  child.parent.onMessage(ROWS);
  clock.advance(999);
  await setImmediate();
  assert.deepEqual([child.received, child.isKilled], [['next'], false]);
  clock.advance(1);
  await setImmediate();
  assert.notEqual(start('ann').child, child);
  await assert.rejects(Readable.from(events).toArray(), { code: 'TIME_LIMIT' });
});

for (const measure of ['processBytes', 'containerFraction'] as const)
  test(`kills a process if ${measure} exceeds its limit`, async () => {
    const { clock, start } = createRunner();
    const { first, child } = start();
    clock.advance(100);
    assert.ok(!child.isKilled);
    child.usage[measure] *= 1.01;
    clock.advance(10);
    await assert.rejects(first, { code: 'MEMORY_LIMIT' });
  });

test('limits the queries of each owner and of all, until one is aborted or abandoned', async () => {
  const { start } = createRunner();
  const controller = new AbortController();
  const ann = start('ann', controller.signal);
  await assert.rejects(start('ann').first, { code: 'TOO_MANY_QUERIES' });
  const bob = start('bob');
  await assert.rejects(start('eve').first, { code: 'TOO_MANY_QUERIES' });
  controller.abort(new Error('canceled'));
  await assert.rejects(ann.first, /canceled/);
  bob.child.parent.onMessage(ROWS);
  await bob.events.return();
  for (const owner of ['ann', 'bob']) assert.ok(!start(owner).child.isKilled);
});

test('keeps the cause of a failed call', async () => {
  const { first, child } = createRunner().start();
  child.parent.onMessage({ type: 'call', id: 0, method: 'describeTopic', args: ['a'] });
  await setImmediate();
  assert.deepEqual(child.received, ['failure']);
  child.parent.onMessage({ type: 'error', code: 'ACCESS_DENIED', message: 'denied' });
  await assert.rejects(first, { code: 'ACCESS_DENIED', cause: 'the broker' });
});

test('calls no other method of the source', async () => {
  const { child } = createRunner().start();
  for (const method of ['notices', 'constructor'])
    child.parent.onMessage({ type: 'call', id: 0, method, args: ['a'] });
  await setImmediate();
  assert.deepEqual(child.received, ['failure', 'failure']);
});

test('kills a process that violates the protocol', async () => {
  const flood = Array.from({ length: 5000 }, (_, id) => ({
    type: 'call',
    id,
    method: 'listTopics',
    args: [],
  }));
  for (const messages of [[null], [{ type: 'event' }], [{ type: 'error' }], [ROWS, ROWS], flood]) {
    const { events, first, child } = createRunner().start();
    for (const message of messages) child.parent.onMessage(message);
    await assert.rejects(
      first.then(() => events.next()),
      { code: 'ENGINE_FAILED' },
    );
  }
});
