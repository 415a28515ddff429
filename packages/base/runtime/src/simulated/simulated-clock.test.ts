import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import fc from 'fast-check';

import { SimulatedClock } from './simulated-clock.ts';

describe('SimulatedClock', () => {
  it('changes only on advance() and jump()', () => {
    const clock = new SimulatedClock({ startMs: 1000 });
    assert.deepEqual([clock.now(), clock.monotonic()], [1000, 0]);
    clock.advance(2.5);
    assert.deepEqual([clock.now(), clock.monotonic()], [1002, 2.5]);
    clock.jump(-500);
    assert.deepEqual([clock.now(), clock.monotonic()], [502, 2.5]);
  });

  it('runs timers by due time and creation order, followed by deferred callbacks', () => {
    const clock = new SimulatedClock();
    const log: string[] = [];
    const record = (name: string) => () => log.push(`${name}@${clock.monotonic()}`);
    clock.setTimer(5, record('a'));
    clock.setTimer(3, record('b'));
    clock.setTimer(5, record('c'));
    clock.defer(record('d'));
    clock.setTimer(0, record('e'));
    clock.setTimer(-1, record('f'));
    clock.setTimer(6, record('late'));
    clock.advance(5);
    assert.deepEqual(log, ['e@0', 'f@0', 'd@0', 'b@3', 'a@5', 'c@5']);
    assert.equal(clock.nextDue, 6);
  });

  it('runs callbacks that are added and become due during an advance', () => {
    const clock = new SimulatedClock();
    const log: string[] = [];
    clock.setTimer(1, () => {
      log.push('first');
      clock.setTimer(1, () => log.push(`second@${clock.monotonic()}`));
      clock.defer(() => log.push(`deferred@${clock.monotonic()}`));
    });
    clock.advance(10);
    assert.deepEqual(log, ['first', 'deferred@1', 'second@2']);
    assert.equal(clock.monotonic(), 10);
    assert.equal(clock.pending, 0);
  });

  it('does not run cancelled timers', () => {
    const clock = new SimulatedClock();
    const log: string[] = [];
    const timer = clock.setTimer(2, () => log.push('cancelled'));
    clock.setTimer(1, () => timer.cancel());
    assert.equal(clock.pending, 2);
    clock.advance(1);
    assert.equal(clock.pending, 0);
    assert.equal(clock.nextDue, undefined);
    clock.advance(5);
    timer.cancel();
    assert.deepEqual(log, []);
  });

  it('drops only the timers of a killed process', () => {
    const clock = new SimulatedClock();
    const killed = clock.forProcess();
    const survivor = clock.forProcess();
    const log: string[] = [];
    killed.setTimer(1, () => log.push('one'));
    killed.defer(() => log.push('one deferred'));
    survivor.setTimer(1, () => log.push('other'));
    killed.kill();
    clock.advance(2);
    assert.deepEqual(log, ['other']);
    assert.deepEqual([killed.now(), killed.monotonic()], [clock.now(), clock.monotonic()]);
  });

  it('runs timers in the same order as a sorted list', () =>
    fc.assert(
      fc.property(fc.array(fc.record({ delay: fc.nat(20), cancelled: fc.boolean() })), (timers) => {
        const clock = new SimulatedClock();
        const log: number[] = [];
        const set = timers.map(({ delay }, index) => clock.setTimer(delay, () => log.push(index)));
        timers.forEach(({ cancelled }, index) => cancelled && set[index]?.cancel());
        clock.advance(20);
        const expected = timers
          .map((timer, index) => ({ ...timer, index }))
          .filter((timer) => !timer.cancelled)
          .sort((a, b) => a.delay - b.delay || a.index - b.index)
          .map((timer) => timer.index);
        assert.deepEqual(log, expected);
      }),
    ));
});

it('advances time for an arbitrarily small positive delay', () => {
  const clock = new SimulatedClock();
  clock.advance(8802.56);
  const deadline = clock.monotonic() + 1.8e-12;
  let polls = 0;
  const poll = (): void => {
    polls += 1;
    if (clock.monotonic() < deadline) clock.setTimer(deadline - clock.monotonic(), poll);
  };
  poll();
  clock.advance(1);
  assert.equal(polls, 2);
});

it('skip() runs short timers first, and then the long timers that are due', () => {
  const clock = new SimulatedClock({ startMs: 0 });
  const fired: [number, number][] = [];
  for (const delay of [2000, 500, 45, 5]) clock.setTimer(delay, () => fired.push([delay, clock.now()]));
  clock.skip(1000, 10);
  assert.equal(clock.monotonic(), 1000);
  clock.advance(1000);
  assert.deepEqual(fired, [
    [5, 1005],
    [45, 1010],
    [500, 1010],
    [2000, 2000],
  ]);
});
