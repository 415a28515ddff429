import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { HedgedObjectStore } from './hedged-object-store.ts';

const BODY = [Uint8Array.of(1, 2, 3, 4)];
const RANGE = { start: 1, length: 8 };

/** Returns a store that has seen ten PUTs and ten GETs of 50 ms each. */
async function warmStore() {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const simulated = new SimulatedObjectStore({ scheduler });
  simulated.faults.setLatencies({ put: { minMs: 50, maxMs: 50 }, get: { minMs: 50, maxMs: 50 } });
  simulated.bytesPerSecond = Infinity;
  const store = new HedgedObjectStore(simulated, scheduler.clock);
  for (let i = 0; i < 10; i++) await scheduler.run(store.put('a', BODY).then(() => store.get('a', RANGE)));
  /** Starts an operation whose first request takes 500 ms. */
  const slowly = <T>(operation: () => Promise<T>): Promise<T> => {
    simulated.faults.slowDown(10);
    const result = operation();
    simulated.faults.slowDown(1);
    return result;
  };
  const durationMs = async (work: Promise<unknown>): Promise<number> => {
    const startMs = scheduler.clock.monotonic();
    await scheduler.run(work);
    return scheduler.clock.monotonic() - startMs;
  };
  return { scheduler, simulated, store, slowly, durationMs };
}

describe('HedgedObjectStore', () => {
  it('completes a slow PUT with a hedge after 1.5 times the median latency', async () => {
    const { simulated, store, slowly, durationMs } = await warmStore();
    assert.equal(await durationMs(slowly(() => store.put('b', BODY))), 75 + 50);
    assert.deepEqual([simulated.requests.put, store.hedges.put], [12, { won: 1, lost: 0, skipped: 0 }]);
  });

  it("returns a hedged GET in the caller's buffer, which the cancelled request leaves alone", async () => {
    const { scheduler, store, slowly } = await warmStore();
    const into = new Uint8Array(RANGE.length);
    const bytes = await scheduler.run(slowly(() => store.get('a', { ...RANGE, into })));
    assert.deepEqual([[...bytes], bytes.buffer === into.buffer, store.hedges.get.won], [[2, 3, 4], true, 1]);
    into.fill(0);
    await scheduler.runUntilIdle();
    assert.deepEqual(into, new Uint8Array(RANGE.length));
  });

  it('waits for the first request if the hedge fails', async () => {
    const { simulated, store, slowly, durationMs } = await warmStore();
    simulated.faults.fail({ operation: 'put', after: 1 });
    assert.equal(await durationMs(slowly(() => store.put('b', BODY))), 500);
    assert.equal(store.hedges.put.lost, 1);
  });

  it('cancels both requests when the caller cancels', async () => {
    const { scheduler, store, slowly, durationMs } = await warmStore();
    const caller = new AbortController();
    scheduler.clock.setTimer(100, () => caller.abort());
    const read = slowly(() => store.get('a', RANGE, { signal: caller.signal }));
    assert.equal(await durationMs(assert.rejects(read, { code: 'CANCELLED' })), 100);
  });

  it('does not hedge a conditional write, or a request that is larger than all earlier ones', async () => {
    const { store, slowly, durationMs } = await warmStore();
    assert.equal(await durationMs(slowly(() => store.put('b', BODY, { ifAbsent: true }))), 500);
    assert.equal(await durationMs(slowly(() => store.put('c', [new Uint8Array(2 ** 19)]))), 500);
  });

  it('adds at most 5 % and one burst of requests while the store keeps getting slower', async () => {
    const { scheduler, simulated, store } = await warmStore();
    for (let i = 1; i <= 200; i++) {
      simulated.faults.slowDown(2 * 1.03 ** i);
      await scheduler.run(store.put('b', BODY));
    }
    assert.ok(simulated.requests.put <= 10 + 200 * 1.05 + 8, `${simulated.requests.put} requests`);
    assert.ok(store.hedges.put.skipped > 100);
  });

  it('sends few hedges when all concurrent PUTs suddenly become slow', async () => {
    const { scheduler, simulated, store } = await warmStore();
    const putSeries = async (): Promise<void> => {
      for (let i = 0; i < 3; i++) await store.put('b', BODY);
    };
    simulated.faults.slowDown(20);
    await scheduler.run(Promise.all(Array.from({ length: 8 }, putSeries)));
    assert.ok(simulated.requests.put <= 10 + 24 + 3, `${simulated.requests.put} requests`);
  });

  it('stops hedging when the store is down, and resumes after a success', async () => {
    const { scheduler, simulated, store, slowly, durationMs } = await warmStore();
    simulated.faults.fail({ operation: 'put', code: 'LOST', times: Infinity });
    for (let i = 0; i < 5; i++)
      await assert.rejects(scheduler.run(store.put('b', BODY)), { code: 'UNAVAILABLE' });
    assert.equal(simulated.requests.put, 10 + 5 + 1);
    simulated.faults.clear();
    await scheduler.run(store.put('b', BODY));
    assert.equal(await durationMs(slowly(() => store.put('b', BODY))), 125);
  });
});
