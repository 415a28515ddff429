import assert from 'node:assert/strict';
import test from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { LocalLease } from './local-lease.ts';

const LEASE_MS = 6000;

function createGrantedLease(): { clock: SimulatedClock; lease: LocalLease; events: boolean[] } {
  const clock = new SimulatedClock();
  const lease = new LocalLease(clock, LEASE_MS);
  const events: boolean[] = [];
  lease.onLapseChange = (lapsed) => events.push(lapsed);
  lease.extendFrom(clock.monotonic());
  return { clock, lease, events };
}

test('a lease expires by the clock, even before its timer fires', () => {
  const { clock, lease, events } = createGrantedLease();
  assert.equal(lease.isHeld, true);
  lease.extendFrom(clock.monotonic() - LEASE_MS);
  assert.deepEqual([lease.isHeld, events], [false, []]);
});

test('a lapsed lease is held again only after renewal and metadata catch-up', () => {
  const { clock, lease, events } = createGrantedLease();
  clock.advance(LEASE_MS);
  lease.extendFrom(clock.monotonic());
  assert.equal(lease.isHeld, false);
  lease.markCaughtUp();
  assert.deepEqual([lease.isHeld, events], [true, [true, false]]);
});

test('a catch-up that takes longer than the lease does not restore it', () => {
  const { clock, lease, events } = createGrantedLease();
  clock.advance(LEASE_MS);
  lease.extendFrom(clock.monotonic());
  clock.advance(LEASE_MS);
  lease.markCaughtUp();
  assert.deepEqual([lease.isHeld, events], [false, [true]]);
});
