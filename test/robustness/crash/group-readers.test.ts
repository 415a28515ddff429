import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DeliveryTracker } from './group-readers.ts';

test('reports a record that is accepted twice or redelivered, except shortly after a fault', async () => {
  const tracker = new DeliveryTracker('share');
  assert.equal(tracker.record('GOT 1000 0:1 0:2'), 2);
  tracker.record('DONE 1010 0:1');
  assert.equal(tracker.record('GOT 1020 0:1 0:2'), 0);
  await tracker.trackFault(Promise.resolve());
  tracker.record(`GOT ${Date.now() + 500} 0:1`);
  tracker.record(`DONE ${Date.now() + 600} 0:1`);
  assert.deepEqual(tracker.violations, [
    '0:1 was delivered 10 ms after it was acknowledged',
    '0:1 was accepted twice',
  ]);
});

test('a consumer group may commit the same offset twice', () => {
  const tracker = new DeliveryTracker('consumer');
  for (const line of ['GOT 1 0:1', 'DONE 2 0:1', 'DONE 3 0:1']) tracker.record(line);
  assert.deepEqual(tracker.violations, []);
});
