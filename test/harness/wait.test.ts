import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isTimeout } from '@moldau/runtime/test-support';
import { ChangeNotifier, DeadlineError, until } from './wait.ts';

test('until outlasts its timeout while records arrive, and a missing record is no timeout', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval', 'Date'] });
  t.mock.method(performance, 'now', () => Date.now());
  const changes = new ChangeNotifier();
  let count = 0;
  const awaitRecords = (total: number): Promise<void> =>
    until(
      [changes],
      `${total} records`,
      () => count >= total,
      () => `${count} have arrived`,
      10_000,
    );
  const [all, tooMany] = [awaitRecords(30), awaitRecords(31)];
  for (let second = 0; second < 45; second++) {
    t.mock.timers.tick(1000);
    if (count < 30) count++;
    changes.notify();
  }
  const error = await tooMany.catch((reason: unknown) => reason);
  await all;
  assert.ok(error instanceof DeadlineError && !isTimeout(error));
  assert.equal(error.message, '31 records: no progress for 10 s. 30 have arrived');
});
