import assert from 'node:assert/strict';
import test from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { OwnLease } from './own-lease.ts';

const LEASE_MS = 6000;

function granted(): { clock: SimulatedClock; lease: OwnLease; told: boolean[] } {
  const clock = new SimulatedClock();
  const lease = new OwnLease(clock, LEASE_MS);
  const told: boolean[] = [];
  lease.onSilence = (silent) => told.push(silent);
  lease.runsFrom(clock.monotonic());
  return { clock, lease, told };
}

test('a lease is over when its time is, before any timer has run', () => {
  const { clock, lease, told } = granted();
  assert.equal(lease.isHeld, true);
  lease.runsFrom(clock.monotonic() - LEASE_MS);
  assert.deepEqual([lease.isHeld, told], [false, []]);
});

test('a lease that was over is held again once it is renewed and the news have come', () => {
  const { clock, lease, told } = granted();
  clock.advance(LEASE_MS);
  lease.runsFrom(clock.monotonic());
  assert.equal(lease.isHeld, false);
  lease.heardAgain();
  assert.deepEqual([lease.isHeld, told], [true, [true, false]]);
});

test('news that took longer than a lease do not end the silence', () => {
  const { clock, lease, told } = granted();
  clock.advance(LEASE_MS);
  lease.runsFrom(clock.monotonic());
  clock.advance(LEASE_MS);
  lease.heardAgain();
  assert.deepEqual([lease.isHeld, told], [false, [true]]);
});
