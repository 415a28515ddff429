import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { ConnectWorker } from '../worker/worker.ts';
import { createRestApp, createRestAuthenticator } from './rest-app.ts';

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

test('forwards a change at most twice if no worker believes that it is the leader', async (t) => {
  const worker = {
    isLeader: async () => false,
    connectors: { leader: 'other' },
    options: { worker: 'self' },
    clock: SimulatedScheduler.fromSeed(1).clock,
  };
  const app = createRestApp(
    worker as unknown as ConnectWorker,
    [{ method: 'DELETE', path: '/a', leaderOnly: true, handle: () => ({ status: 204 }) }],
    { scheme: 'http', credentials: undefined },
  );
  let requests = 0;
  const send = async (url: string, init: RequestInit): Promise<Response> =>
    ++requests > 5 ? Response.error() : app.fetch(new Request(url, init));
  t.mock.method(globalThis, 'fetch', send);
  assert.deepEqual([(await send('http://self/a', { method: 'DELETE' })).status, requests], [409, 3]);
});
