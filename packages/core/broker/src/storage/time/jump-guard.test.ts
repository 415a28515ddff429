import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { expiryNow } from '@moldau/runtime';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { recordingLogger } from '../../../test-support/recording-logger.ts';
import { JumpGuard } from './jump-guard.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

function setUp(delayMs = DAY, clock = new SimulatedClock()) {
  const lines: string[] = [];
  const guard = new JumpGuard(clock, { thresholdMs: HOUR, delayMs }, recordingLogger(lines, 'info'));
  const events = (): string[] => lines.map((line) => (JSON.parse(line) as { event: string }).event);
  return { clock, guard, events, startMs: clock.now() };
}

describe('JumpGuard', () => {
  it('follows elapsed time and small steps', () => {
    const { clock, guard, events } = setUp();
    clock.advance(30 * DAY);
    clock.jump(HOUR);
    assert.equal(expiryNow(guard), clock.now());
    assert.deepEqual(events(), []);
  });

  it('ignores a forward jump for deletion until the delay has passed, but not for timestamps', () => {
    const { clock, guard, events, startMs } = setUp();
    clock.jump(8 * DAY);
    assert.deepEqual([expiryNow(guard), guard.now()], [startMs, startMs + 8 * DAY]);
    clock.advance(DAY - 1);
    assert.equal(expiryNow(guard), startMs + DAY - 1);
    clock.advance(1);
    assert.equal(expiryNow(guard), startMs + 9 * DAY);
    assert.deepEqual(events(), ['clock.jumped', 'clock.jump_accepted']);
  });

  it('cancels the hold when the clock is corrected', () => {
    const { clock, guard, events } = setUp();
    clock.jump(8 * DAY);
    guard.expiryLagMs();
    clock.jump(-8 * DAY + 300);
    assert.equal(expiryNow(guard), clock.now());
    assert.deepEqual(events(), ['clock.jumped', 'clock.jump_corrected']);
  });

  it('warns of a jump back, and delays deletion when the clock returns', () => {
    const { clock, guard, events } = setUp();
    clock.jump(-8 * DAY);
    assert.equal(guard.expiryLagMs(), 0);
    clock.jump(8 * DAY);
    assert.equal(guard.expiryLagMs(), 8 * DAY);
    assert.deepEqual(events(), ['clock.jumped_back', 'clock.jumped']);
  });

  it('does not extend an earlier hold because of a later jump', () => {
    const { clock, guard } = setUp();
    clock.jump(2 * DAY);
    guard.expiryLagMs();
    clock.advance(DAY / 2);
    clock.jump(5 * DAY);
    assert.equal(guard.expiryLagMs(), 7 * DAY);
    clock.advance(DAY / 2);
    assert.equal(guard.expiryLagMs(), 5 * DAY);
  });

  it('carries the rest of a hold across a restart', () => {
    const first = setUp();
    first.clock.jump(8 * DAY);
    first.guard.expiryLagMs();
    first.clock.advance(DAY - HOUR);
    const { clock, guard, events } = setUp(DAY, new SimulatedClock({ startMs: first.clock.now() + 1000 }));
    guard.resumeFrom(first.guard.checkpoint(), 'restart');
    assert.deepEqual([guard.expiryLagMs(), events()], [8 * DAY, ['clock.jumped']]);
    clock.advance(HOUR);
    assert.equal(guard.expiryLagMs(), 0);
  });

  it('trusts the clock if the delay is 0', () => {
    const { clock, guard } = setUp(0);
    clock.jump(8 * DAY);
    assert.equal(expiryNow(guard), clock.now());
  });
});
