import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Connection } from '@moldau/runtime';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { ConnectionAccounts } from './connection-accounts.ts';
import { UnsentAnswers } from './unsent-answers.ts';

test('a pending reservation resolves to 0 when the connection closes', async () => {
  const clock = new SimulatedClock();
  const accounts = new ConnectionAccounts(clock, { requests: 1, answers: 1 });
  const connection = { unsent: 0 } as Connection;
  const [first, second] = [1, 2].map(() => new UnsentAnswers(connection, clock, accounts, () => {})) as [
    UnsentAnswers,
    UnsentAnswers,
  ];
  assert.equal(await first.room(1000), 1000);
  const waits = second.room(1000);
  second.close();
  assert.equal(await waits, 0);
});
