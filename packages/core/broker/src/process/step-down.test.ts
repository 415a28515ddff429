import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock, SimulatedScheduler } from '@moldau/runtime/simulated';
import { silentLogger } from '../instrumentation/logger.ts';
import { StepDown } from './step-down.ts';

it('closes the old connections after an outage only if the process has rejoined', () => {
  const session = { id: 'first' };
  let disconnections = 0;
  const broker = {
    open: () => {},
    suspend: () => {},
    disconnectAll: () => void (disconnections += 1),
    // The process can reach no other broker either.
    isRemovedFromCluster: async () => false,
  };
  const stepDown = new StepDown([broker], session, SimulatedScheduler.fromSeed(1).clock, silentLogger());
  const counts = ['first', 'second', 'second'].map((id) => {
    stepDown.setUnreachable(true);
    session.id = id;
    stepDown.setUnreachable(false);
    return disconnections;
  });
  assert.deepEqual(counts, [0, 1, 1]);
});

/** Starts an outage. `respond` gives the other brokers' response to the last poll, and waits for the next. */
function startOutage() {
  const clock = new SimulatedClock();
  const calls: string[] = [];
  let poll = Promise.withResolvers<boolean>();
  const brokers = [0, 1].map((id) => ({
    open: () => void calls.push(`open ${id}`),
    suspend: () => void calls.push(`suspend ${id}`),
    disconnectAll: () => {},
    isRemovedFromCluster: () => (poll = Promise.withResolvers<boolean>()).promise,
  }));
  const stepDown = new StepDown(brokers, { id: 'session' }, clock, silentLogger());
  stepDown.setUnreachable(true);
  const respond = async (isRemoved: boolean): Promise<void> => {
    poll.resolve(isRemoved);
    await setImmediate();
    clock.advance(1000);
  };
  return { stepDown, calls, respond };
}

it('serves until another broker reports the removal, and again once PostgreSQL is reachable', async () => {
  const { stepDown, calls, respond } = startOutage();
  await respond(false);
  assert.deepEqual(calls, []);
  await respond(true);
  assert.equal(stepDown.isSuspended, true);
  stepDown.setUnreachable(false);
  assert.deepEqual([stepDown.isSuspended, calls], [false, ['suspend 0', 'suspend 1', 'open 0', 'open 1']]);
});

it('ignores a report of the removal that arrives after the outage', async () => {
  const { stepDown, calls, respond } = startOutage();
  stepDown.setUnreachable(false);
  await respond(true);
  assert.deepEqual(calls, []);
});
