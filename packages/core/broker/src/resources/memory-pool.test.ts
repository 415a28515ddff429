import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { MemoryPool, STALLED_MS, type MemoryReservation } from './memory-pool.ts';

/** A client of a 1,000-byte pool. It releases its memory when evicted. */
class Client {
  readonly reservation: MemoryReservation;
  transferredBytes: number | undefined = 0;
  evicted = false;
  granted = false;

  constructor(pool: MemoryPool, bytes = 0) {
    this.reservation = pool.createReservation({
      transferredBytes: () => this.transferredBytes,
      evict: () => {
        this.evicted = true;
        this.reservation.release(this.reservation.bytes);
      },
    });
    this.reservation.forceReserve(bytes);
  }

  reserve(bytes: number): boolean {
    this.granted = this.reservation.reserve(bytes, () => (this.granted = true));
    return this.granted;
  }
}

function setUp(): { clock: SimulatedClock; pool: MemoryPool } {
  const clock = new SimulatedClock();
  return { clock, pool: new MemoryPool(clock, 1000) };
}

test('reservations that do not fit wait in FIFO order', () => {
  const { pool } = setUp();
  const first = new Client(pool, 900);
  first.transferredBytes = undefined;
  const [second, third] = [new Client(pool), new Client(pool)];
  assert.deepEqual([second.reserve(200), third.reserve(50)], [false, false]);
  first.reservation.release(50);
  assert.deepEqual([second.granted, third.granted], [false, false]);
  first.reservation.release(50);
  assert.deepEqual([second.granted, third.granted, pool.used], [true, false, 1000]);
  second.reservation.release(200);
  assert.deepEqual([third.granted, pool.used], [true, 850]);
});

test('a reservation larger than the pool is granted when the pool is empty', () => {
  const { pool } = setUp();
  const [first, second] = [new Client(pool), new Client(pool)];
  assert.deepEqual([first.reserve(5000), second.reserve(1)], [true, false]);
  first.reservation.release(5000);
  assert.equal(second.granted, true);
});

test('a cancelled reservation does not block later ones', () => {
  const { pool } = setUp();
  const first = new Client(pool, 500);
  const [second, third] = [new Client(pool), new Client(pool)];
  assert.deepEqual([second.reserve(600), third.reserve(400)], [false, false]);
  second.reservation.cancelPending();
  assert.deepEqual([third.granted, first.evicted], [true, false]);
});

test('no client is evicted while no reservation is waiting', () => {
  const { clock, pool } = setUp();
  const first = new Client(pool, 1000);
  clock.advance(3_600_000);
  assert.deepEqual([first.evicted, clock.pending], [false, 0]);
});

test('evicts the largest stalled client, treats trickling as stalled, and spares clients that wait for the broker', () => {
  const { clock, pool } = setUp();
  const waitingForBroker = new Client(pool, 400);
  waitingForBroker.transferredBytes = undefined;
  const trickling = new Client(pool, 300);
  const [small, active] = [new Client(pool, 50), new Client(pool, 250)];
  const waiter = new Client(pool);
  assert.equal(waiter.reserve(100), false);
  for (let ms = 0; ms <= STALLED_MS + 500; ms += 250) {
    trickling.transferredBytes = (trickling.transferredBytes as number) + 0.5;
    active.transferredBytes = (active.transferredBytes as number) + 5;
    clock.advance(250);
  }
  assert.deepEqual(
    [waitingForBroker, trickling, small, active].map(({ evicted }) => evicted),
    [false, true, false, false],
  );
  assert.deepEqual([waiter.granted, pool.used], [true, 800]);
});

test('forceReserve may exceed the limit, which evicts the largest client', () => {
  const { clock, pool } = setUp();
  const [first, second] = [new Client(pool, 600), new Client(pool, 700)];
  clock.advance(STALLED_MS + 500);
  assert.deepEqual([first.evicted, second.evicted, pool.used], [false, true, 600]);
});
