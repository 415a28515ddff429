import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { emptyImage } from '../../metadata-image/apply-change.ts';
import { MirrorHost, type MirrorHostOptions } from './mirror-host.ts';

test('loads no code and sets no timer while the cluster has no mirror', async (t) => {
  const clock = new SimulatedClock();
  const listeners: (() => void)[] = [];
  const subscribe = (listener: () => void) => {
    listeners.push(listener);
    return () => {};
  };
  const load = t.mock.fn();
  const context = { clock, metadata: { image: emptyImage(), subscribe } };
  const host = new MirrorHost({ context, load } as unknown as MirrorHostOptions);

  for (const listener of listeners) listener();

  assert.deepEqual([listeners.length, clock.pending], [1, 0]);
  await host.close();
  assert.equal(load.mock.callCount(), 0);
});
