import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { SHARED_OUTAGE_BACKOFF_MS, StorageFailover } from './storage-failover.ts';

const PERIOD_MS = 6000;

function createFixture() {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const state = {
    works: true,
    hasFailed: false,
    successors: [2] as readonly number[],
    onQuestion: (): void => {},
    hasOtherBrokers: true,
    isWithdrawn: false,
    probes: 0,
    questions: 0,
  };
  const failover = new StorageFailover({
    clock: scheduler.clock,
    periodMs: PERIOD_MS,
    hasFailed: () => state.hasFailed,
    async probe() {
      state.probes += 1;
      state.hasFailed = !state.works;
      return state.works;
    },
    async findSuccessors() {
      state.questions += 1;
      state.onQuestion();
      return state.successors;
    },
    isWithdrawn: () => state.isWithdrawn,
    hasBrokers: () => state.hasOtherBrokers || !state.isWithdrawn,
    withdraw: () => void (state.isWithdrawn = true),
    rejoin: () => void (state.isWithdrawn = false),
  });
  const fail = (): void => void Object.assign(state, { works: false, hasFailed: true });
  return { state, failover, fail, runFor: (ms: number) => scheduler.runFor(ms) };
}

test('sends no probe while requests succeed', async () => {
  const { state, runFor } = createFixture();
  await runFor(60_000);
  assert.equal(state.probes, 0);
});

test('withdraws after failing for one period, and returns after working for one period', async () => {
  const { state, fail, runFor } = createFixture();
  fail();
  await runFor(PERIOD_MS + 500);
  assert.equal(state.isWithdrawn, false);
  await runFor(1000);
  assert.equal(state.isWithdrawn, true);
  await runFor(60_000);
  state.works = true;
  await runFor(PERIOD_MS);
  assert.equal(state.isWithdrawn, true);
  await runFor(1000);
  assert.equal(state.isWithdrawn, false);
});

for (const isWithdrawn of [false, true])
  test(`stays ${isWithdrawn ? 'withdrawn' : 'leading'} while short failures recur`, async () => {
    const { state, fail, runFor } = createFixture();
    state.isWithdrawn = isWithdrawn;
    for (let round = 0; round < 5; round++) {
      fail();
      await runFor(PERIOD_MS - 2000);
      state.works = true;
      await runFor(PERIOD_MS - 2000);
      assert.equal(state.isWithdrawn, isWithdrawn);
    }
  });

test('keeps leading during a shared outage, and withdraws once another process has recovered', async () => {
  const { state, fail, runFor } = createFixture();
  state.successors = [];
  fail();
  await runFor(PERIOD_MS + 2 * SHARED_OUTAGE_BACKOFF_MS);
  assert.deepEqual([state.isWithdrawn, state.questions], [false, 2]);
  state.successors = [2];
  await runFor(SHARED_OUTAGE_BACKOFF_MS);
  assert.equal(state.isWithdrawn, true);
});

test('keeps leading if a shared outage ends while it asks the other processes', async () => {
  const { state, fail, runFor } = createFixture();
  state.onQuestion = () => void (state.works = true);
  fail();
  await runFor(PERIOD_MS + 1500);
  assert.deepEqual([state.isWithdrawn, state.questions], [false, 1]);
});

test('returns without object storage when the last other broker has left', async () => {
  const { state, fail, runFor } = createFixture();
  fail();
  await runFor(2 * PERIOD_MS);
  assert.equal(state.isWithdrawn, true);
  Object.assign(state, { hasOtherBrokers: false, successors: [] });
  await runFor(1500);
  assert.equal(state.isWithdrawn, false);
});

test('does nothing after it is closed', async () => {
  const { state, failover, fail, runFor } = createFixture();
  fail();
  failover.close();
  await runFor(60_000);
  assert.equal(state.probes, 0);
});
