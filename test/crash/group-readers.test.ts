import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Ledger } from './group-readers.ts';

test('reports a record that is accepted twice or redelivered, except shortly after a fault', async () => {
  const ledger = new Ledger('share');
  assert.equal(ledger.note('GOT 1000 0:1 0:2'), 2);
  ledger.note('DONE 1010 0:1');
  assert.equal(ledger.note('GOT 1020 0:1 0:2'), 0);
  await ledger.during(Promise.resolve());
  ledger.note(`GOT ${Date.now() + 500} 0:1`);
  ledger.note(`DONE ${Date.now() + 600} 0:1`);
  assert.deepEqual(ledger.violations, [
    '0:1 was delivered 10 ms after it was acknowledged',
    '0:1 was accepted twice',
  ]);
});

test('a consumer group may commit the same offset twice', () => {
  const ledger = new Ledger('consumer');
  for (const line of ['GOT 1 0:1', 'DONE 2 0:1', 'DONE 3 0:1']) ledger.note(line);
  assert.deepEqual(ledger.violations, []);
});
