import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { createRestAuthenticator } from './rest-app.ts';

test('delays the response to a wrong password, but not to the right one', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock } = scheduler;
  const authenticator = createRestAuthenticator({ user: 'admin', password: 'pencil' }, clock);
  const attempt = async (password: string): Promise<unknown[]> => {
    const startMs = clock.monotonic();
    const user = await scheduler.run(
      authenticator.authenticate({ scheme: 'basic', user: 'admin', password }, ''),
    );
    return [user, clock.monotonic() - startMs >= 1000];
  };
  assert.deepEqual(await attempt('pencil'), ['admin', false]);
  assert.deepEqual(await attempt('pen'), [undefined, true]);
});
