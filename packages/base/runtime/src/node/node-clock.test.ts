import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { NodeClock } from './node-clock.ts';

describe('NodeClock', () => {
  const clock = new NodeClock();

  it('returns wall-clock and monotonic time', () => {
    assert.ok(Math.abs(clock.now() - Date.now()) < 60_000);
    const before = clock.monotonic();
    assert.ok(clock.monotonic() >= before);
  });

  it('runs timers and deferred callbacks, but not cancelled timers', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'setImmediate'] });
    const log: string[] = [];
    clock.setTimer(10, () => log.push('ten'));
    clock.setTimer(5, () => log.push('cancelled')).cancel();
    clock.defer(() => log.push('deferred'));
    t.mock.timers.tick(9);
    assert.deepEqual(log, ['deferred']);
    t.mock.timers.tick(1);
    assert.deepEqual(log, ['deferred', 'ten']);
  });

  it('does not run a timer before the monotonic clock has reached its time', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    let nowMs = 0;
    t.mock.method(performance, 'now', () => nowMs);
    const firedAt: number[] = [];
    clock.setTimer(10, () => firedAt.push(nowMs));
    for (const elapsedMs of [9.5, 1]) {
      nowMs += elapsedMs;
      t.mock.timers.tick(Math.ceil(elapsedMs));
    }
    assert.deepEqual(firedAt, [10.5]);
  });

  it('passes no negative delay to setTimeout', (t) => {
    const setTimeout = t.mock.method(globalThis, 'setTimeout');
    clock.setTimer(-3, () => {}).cancel();
    assert.equal(setTimeout.mock.calls[0]!.arguments[1], 0);
  });

  it('supports delays above the setTimeout limit', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    let fired = false;
    clock.setTimer(2 ** 31 + 1000, () => {
      fired = true;
    });
    t.mock.timers.tick(2 ** 31 - 1);
    t.mock.timers.tick(1000);
    assert.equal(fired, false);
    t.mock.timers.tick(1);
    assert.equal(fired, true);
  });
});
