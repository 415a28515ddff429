import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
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
