// Tier: slow, because it takes many seconds.
// Compares the sessions of a standalone console with a model, after random logins, logouts and password
// changes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import fc from 'fast-check';
import { startTestConsole, type TestCaller } from '../../../test-support/test-console.ts';
import { SESSION_LIFETIME_MS } from './authenticator.ts';
import { VERIFY_INTERVAL_MS } from './client-pool.ts';

const passwords = fc.constantFrom('first', 'second');
const steps = fc.array(
  fc.oneof(
    fc.record({ action: fc.constant('log in') }),
    fc.record({ action: fc.constant('set passwords'), values: fc.array(passwords, { maxLength: 2 }) }),
    fc.record({ action: fc.constant('log out'), session: fc.nat() }),
    fc.record({ action: fc.constant('wait'), ms: fc.constantFrom(3_600_000, SESSION_LIFETIME_MS / 2) }),
  ),
  { minLength: 6, maxLength: 12 },
);

test('a session is valid exactly until its logout, its expiry or any change of the password', async () => {
  const clock = new SimulatedClock();
  const login = { mechanisms: ['SCRAM-SHA-256'] };
  await using api = await startTestConsole({ secure: true }, { clock, login });
  let users = 0;
  const property = fc.asyncProperty(steps, async (chosen) => {
    const user = `user-${users++}`;
    const sessions: { readonly browser: TestCaller; endMs: number }[] = [];
    let current = '';
    const setPassword = async (password: string): Promise<void> => {
      await api.kafka.admin.users.set({ user, password, mechanism: 'SCRAM-SHA-256' });
      current = password;
      for (const session of sessions) session.endMs = 0;
    };
    const logIn = async (): Promise<void> => {
      const headers = { 'content-type': 'application/json' };
      const body = JSON.stringify({ user, password: current });
      const response = await api.withHeaders(headers).fetch('/api/v1/login', { method: 'POST', body });
      assert.equal(response.status, 200);
      const cookie = response.headers.getSetCookie().map((line) => line.split(';')[0]);
      const browser = api.withHeaders({ cookie: cookie.join('; ') });
      sessions.push({ browser, endMs: clock.now() + SESSION_LIFETIME_MS });
    };
    await setPassword('first');
    await logIn();
    for (const step of chosen) {
      if (step.action === 'log in') await logIn();
      else if (step.action === 'wait') clock.advance(step.ms);
      else if (step.action === 'set passwords') for (const value of step.values) await setPassword(value);
      else {
        const session = sessions[step.session % sessions.length]!;
        await session.browser.request('POST', '/logout', {});
        session.endMs = 0;
      }
      clock.advance(VERIFY_INTERVAL_MS);
      for (const { browser, endMs } of sessions)
        assert.equal((await browser.request('GET', '/session')).status, clock.now() < endMs ? 200 : 401);
    }
  });
  await fc.assert(property, { numRuns: shortOrLong(6, 15) });
});
