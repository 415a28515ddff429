import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { MemoryAccount, STALLED_MS, type Hold } from './memory-account.ts';

/** A client of a 1,000-byte pool. It releases its memory when evicted. */
class Client {
  readonly hold: Hold;
  moved: number | undefined = 0;
  gone = false;
  granted = false;

  constructor(account: MemoryAccount, bytes = 0) {
    this.hold = account.open({
      moved: () => this.moved,
      expel: () => {
        this.gone = true;
        this.hold.give(this.hold.bytes);
      },
    });
    this.hold.take(bytes);
  }

  ask(bytes: number): boolean {
    this.granted = this.hold.ask(bytes, () => (this.granted = true));
    return this.granted;
  }
}

function scene(): { clock: SimulatedClock; account: MemoryAccount } {
  const clock = new SimulatedClock();
  return { clock, account: new MemoryAccount(clock, 1000) };
}

test('reservations that do not fit wait in FIFO order', () => {
  const { account } = scene();
  const first = new Client(account, 900);
  first.moved = undefined;
  const [second, third] = [new Client(account), new Client(account)];
  assert.deepEqual([second.ask(200), third.ask(50)], [false, false]);
  first.hold.give(50);
  assert.deepEqual([second.granted, third.granted], [false, false]);
  first.hold.give(50);
  assert.deepEqual([second.granted, third.granted, account.used], [true, false, 1000]);
  second.hold.give(200);
  assert.deepEqual([third.granted, account.used], [true, 850]);
});

test('a reservation larger than the pool is granted when the pool is empty', () => {
  const { account } = scene();
  const [first, second] = [new Client(account), new Client(account)];
  assert.deepEqual([first.ask(5000), second.ask(1)], [true, false]);
  first.hold.give(5000);
  assert.equal(second.granted, true);
});

test('a cancelled reservation does not block later ones', () => {
  const { account } = scene();
  const first = new Client(account, 500);
  const [second, third] = [new Client(account), new Client(account)];
  assert.deepEqual([second.ask(600), third.ask(400)], [false, false]);
  second.hold.forget();
  assert.deepEqual([third.granted, first.gone], [true, false]);
});

test('no client is evicted while no reservation is waiting', () => {
  const { clock, account } = scene();
  const first = new Client(account, 1000);
  clock.advance(3_600_000);
  assert.deepEqual([first.gone, clock.pending], [false, 0]);
});

test('evicts the largest stalled client, treats trickling as stalled, and spares clients that wait for the broker', () => {
  const { clock, account } = scene();
  const works = new Client(account, 400);
  works.moved = undefined;
  const drips = new Client(account, 300);
  const [small, moves] = [new Client(account, 50), new Client(account, 250)];
  const asks = new Client(account);
  assert.equal(asks.ask(100), false);
  for (let ms = 0; ms <= STALLED_MS + 500; ms += 250) {
    drips.moved = (drips.moved as number) + 0.5;
    moves.moved = (moves.moved as number) + 5;
    clock.advance(250);
  }
  assert.deepEqual(
    [works, drips, small, moves].map(({ gone }) => gone),
    [false, true, false, false],
  );
  assert.deepEqual([asks.granted, account.used], [true, 800]);
});

test('forceReserve may exceed the limit, which evicts the largest client', () => {
  const { clock, account } = scene();
  const [first, second] = [new Client(account, 600), new Client(account, 700)];
  clock.advance(STALLED_MS + 500);
  assert.deepEqual([first.gone, second.gone, account.used], [false, true, 600]);
});
