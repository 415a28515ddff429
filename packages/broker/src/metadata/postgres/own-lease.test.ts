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

test('a lease expires by the clock, even before its timer fires', () => {
  const { clock, lease, told } = granted();
  assert.equal(lease.isHeld, true);
  lease.runsFrom(clock.monotonic() - LEASE_MS);
  assert.deepEqual([lease.isHeld, told], [false, []]);
});

test('a lapsed lease is held again only after renewal and metadata catch-up', () => {
  const { clock, lease, told } = granted();
  clock.advance(LEASE_MS);
  lease.runsFrom(clock.monotonic());
  assert.equal(lease.isHeld, false);
  lease.heardAgain();
  assert.deepEqual([lease.isHeld, told], [true, [true, false]]);
});

test('a catch-up that takes longer than the lease does not restore it', () => {
  const { clock, lease, told } = granted();
  clock.advance(LEASE_MS);
  lease.runsFrom(clock.monotonic());
  clock.advance(LEASE_MS);
  lease.heardAgain();
  assert.deepEqual([lease.isHeld, told], [false, [true]]);
});
