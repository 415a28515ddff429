import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AuthenticationLimiter, MAX_AUTHENTICATIONS_PER_ADDRESS } from './authentication-limiter.ts';

test('admits a new address while hundreds of others make all the attempts that they can', async () => {
  const limiter = new AuthenticationLimiter();
  const { promise } = Promise.withResolvers<void>();
  for (let address = 0; address < 200; address++)
    for (let i = 0; i < MAX_AUTHENTICATIONS_PER_ADDRESS; i++)
      limiter.run(String(address), () => promise).catch(() => {});
  assert.equal(await limiter.run('new', async () => 'ada'), 'ada');
});
