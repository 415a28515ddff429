import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '@moldau/broker/logger';
import { SimulatedClock } from '@moldau/runtime/simulated';
import type { ProcessEvents } from '../supervisor/supervisor.ts';
import { ProcessGroup } from './process-group.ts';

function setUp(count: number) {
  const clock = new SimulatedClock();
  const actions: string[] = [];
  const events: ProcessEvents[] = [];
  const hung = new Set<number>();
  const group = new ProcessGroup({
    count,
    launch: (index, processEvents) => {
      actions.push(`launch ${index}`);
      events[index] = processEvents;
      return {
        pid: index,
        probe: () => void (hung.has(index) || processEvents.onResponse()),
        stop: () => void actions.push(`stop ${index}`),
        kill: () => void actions.push(`kill ${index}`),
      };
    },
    onAllFailed: (reason) => actions.push(`all failed: ${reason}`),
    clock,
    // The middle of the range means no jitter.
    random: { integer: (bound) => bound / 2 },
    logger: silentLogger(),
  });
  const started = track(group.start());
  /** Advances the clock, and returns the actions since the previous call. */
  const after = (ms = 0): string[] => {
    clock.advance(ms);
    return actions.splice(0);
  };
  return { group, clock, events, hung, started, after };
}

function setUpRunning(count: number) {
  const fixture = setUp(count);
  for (let index = 0; index < count; index++) fixture.events[index]!.onReady();
  fixture.after();
  return fixture;
}

/** Returns a function that resolves to the promise's current state. */
function track(promise: Promise<void>): () => Promise<string> {
  let state = 'pending';
  promise.then(
    () => (state = 'done'),
    (error: Error) => (state = error.message),
  );
  return () => setImmediate().then(() => state);
}

test('starts process 0 before the others, and has started once all are ready', async () => {
  const { events, started, after } = setUp(3);
  assert.deepEqual(after(), ['launch 0']);
  events[0]!.onReady();
  assert.deepEqual(after(), ['launch 1', 'launch 2']);
  events[2]!.onReady();
  assert.equal(await started(), 'pending');
  events[1]!.onReady();
  assert.equal(await started(), 'done');
});

test('fails the startup with the first error, after it has stopped or killed the other processes', async () => {
  const { events, started, after, clock } = setUp(3);
  events[0]!.onReady();
  after();
  events[1]!.onExit('port in use');
  assert.deepEqual(after(), ['stop 0', 'stop 2']);
  events[0]!.onExit(undefined);
  assert.deepEqual(after(5000), ['kill 2']);
  assert.equal(await started(), 'pending');
  events[2]!.onExit('SIGKILL');
  assert.equal(await started(), 'process 1: port in use');
  assert.deepEqual(after(100_000), []);
  assert.equal(clock.pending, 0);
});

test('doubles the restart delay up to 30 s, and resets it after a stable minute', () => {
  const { group, events, after } = setUpRunning(2);
  const assertRestart = (delayMs: number): void => {
    events[1]!.onExit('SIGKILL');
    assert.deepEqual([after(delayMs - 1), after(1)], [[], ['launch 1']]);
    events[1]!.onReady();
  };
  for (const delayMs of [250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]) assertRestart(delayMs);
  after(60_000);
  assertRestart(250);
  assert.deepEqual(
    group.slots.map(({ restarts }) => restarts),
    [0, 10],
  );
});

test('reports a fatal error only when every process has failed to restart', () => {
  const { events, after } = setUpRunning(2);
  for (const each of events) each.onExit('exit code 1');
  assert.deepEqual(after(250), ['launch 0', 'launch 1']);
  events[0]!.onExit('data was lost');
  assert.deepEqual(after(), []);
  events[1]!.onExit('data was lost');
  assert.deepEqual(after(), ['all failed: data was lost']);
});

test('kills a process that misses 60 probes in a row', () => {
  const { hung, after } = setUpRunning(2);
  hung.add(1);
  assert.deepEqual(after(59_000), []);
  hung.delete(1);
  after(1000);
  hung.add(1);
  assert.deepEqual([after(60_000), after(1000)], [[], ['kill 1']]);
});

test('stops one process at a time, and ignores a second request to stop', async () => {
  const { group, events, after } = setUpRunning(3);
  const stopped = track(group.stop());
  void group.stop();
  for (const index of [2, 1, 0]) {
    assert.deepEqual(after(100), [`stop ${index}`]);
    assert.equal(await stopped(), 'pending');
    events[index]!.onExit(undefined);
  }
  assert.equal(await stopped(), 'done');
});

test('has asked all of 16 slow processes to stop within 10 s', () => {
  const { group, after } = setUpRunning(16);
  void group.stop();
  assert.deepEqual(after(624), ['stop 15']);
  assert.equal(after(10_000 - 624).length, 15);
});

test('restarts nothing during shutdown, and reports a process that fails to stop', async () => {
  const { group, events, after } = setUpRunning(4);
  events[1]!.onExit('SIGKILL');
  assert.deepEqual(after(250), ['launch 1']);
  events[2]!.onExit('SIGKILL');
  const stopped = track(group.stop());
  assert.deepEqual(after(1000), ['stop 1', 'stop 3']);
  events[1]!.onReady();
  events[1]!.onExit(undefined);
  assert.deepEqual(after(), []);
  events[3]!.onExit('flush failed');
  assert.deepEqual(after(), ['stop 0']);
  events[0]!.onExit(undefined);
  assert.equal(await stopped(), 'process 3: flush failed');
});

test('does not restart a process that crashes while it waits for its turn to stop', async () => {
  const { group, events, after, clock } = setUpRunning(2);
  const stopped = track(group.stop());
  events[0]!.onExit('SIGKILL');
  assert.deepEqual(after(1000), ['stop 1']);
  events[1]!.onExit(undefined);
  assert.equal(await stopped(), 'process 0: SIGKILL');
  assert.equal(clock.pending, 0);
});
