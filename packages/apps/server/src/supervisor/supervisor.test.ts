import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import {
  type ProcessEvents,
  type SupervisedProcess,
  Supervisor,
  type SupervisorPolicy,
} from './supervisor.ts';

/** Returns a supervisor whose process has started. */
function setUp(restart: SupervisorPolicy['restart']) {
  const clock = new SimulatedClock();
  const actions: string[] = [];
  const child = { hangs: false, events: undefined as unknown as ProcessEvents };
  const launch = (events: ProcessEvents): SupervisedProcess => {
    actions.push('launch');
    child.events = events;
    return {
      probe: () => void (child.hangs || events.onResponse()),
      stop: () => void actions.push('stop'),
      kill: (reason) => void actions.push(`kill: ${reason}`),
    };
  };
  const backoff = { initial: 100, max: 400, jitter: 0 };
  const supervisor = new Supervisor({
    policy: { restart, backoff, stableMs: 5000, probeIntervalMs: 1000, maxMissedProbes: 3 },
    clock,
    random: { integer: () => 0 },
    onReady: () => actions.push('ready'),
    onCrash: ({ count, reason, wasReady }) =>
      actions.push(`crash ${count}${wasReady ? '' : ' early'}: ${reason}`),
    onStopped: (failure) => actions.push(`stopped: ${failure}`),
    onUnresponsive: () => actions.push('unresponsive'),
    onStopTimeout: () => actions.push('timeout'),
  });
  /** Advances the clock, and returns the actions since the previous call. */
  const after = (ms = 0): string[] => {
    clock.advance(ms);
    return actions.splice(0);
  };
  supervisor.start(launch);
  after();
  return { supervisor, clock, child, after };
}

test('restarts with a growing backoff, and forgets the crashes after a stable period', () => {
  const { supervisor, child, after } = setUp('automatic');
  for (const [i, delayMs] of [100, 200, 400, 400].entries()) {
    child.events.onExit('SIGKILL');
    assert.deepEqual([after(delayMs - 1), after(1)], [[`crash ${i + 1} early: SIGKILL`], ['launch']]);
  }
  child.events.onReady();
  after(4999);
  assert.equal(supervisor.crash?.count, 4);
  after(1);
  child.events.onExit(undefined);
  assert.deepEqual(after(100), ['crash 1: exit code 0', 'launch']);
  assert.equal(supervisor.restarts, 5);
});

test('leaves the restart to the owner on demand, and reports the backoff', () => {
  const { supervisor, clock, child, after } = setUp('on-demand');
  child.events.onExit('exit code 1', 'a stack trace');
  assert.deepEqual([supervisor.state, supervisor.crash?.output, clock.pending], ['down', 'a stack trace', 0]);
  after(99);
  assert.equal(supervisor.isBackingOff, true);
  assert.deepEqual([after(1), supervisor.isBackingOff], [[], false]);
});

test('kills a process once if it misses its probes in a row, even before it is ready', () => {
  const { child, after } = setUp('on-demand');
  child.hangs = true;
  assert.deepEqual(after(2000), []);
  child.hangs = false;
  after(1000);
  child.hangs = true;
  assert.deepEqual(after(3000), []);
  assert.deepEqual(after(1000), ['unresponsive', 'kill: it stopped responding']);
  assert.deepEqual(after(60_000), []);
});

test('kills a process that does not stop in time, and does not count that as a crash', async () => {
  const { supervisor, clock, child, after } = setUp('automatic');
  child.hangs = true;
  supervisor.stop(10_000);
  supervisor.stop(1);
  child.events.onReady();
  assert.deepEqual([after(9999), after(1)], [['stop'], ['timeout', 'kill: it did not stop in time']]);
  child.events.onExit('it did not stop in time');
  await supervisor.exited;
  assert.deepEqual(
    [after(), supervisor.crash, clock.pending],
    [['stopped: it did not stop in time'], undefined, 0],
  );
});

test('cancels a pending restart when it is stopped', () => {
  const { supervisor, child, after } = setUp('automatic');
  child.events.onExit('SIGKILL');
  supervisor.stop(1000);
  assert.deepEqual(after(60_000), ['crash 1 early: SIGKILL']);
});
