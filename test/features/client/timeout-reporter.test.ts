import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { TimeoutError } from '@moldau/runtime/test-support';
import timeoutReporter from './timeout-reporter.ts';

function fail(failureType: string, cause: unknown) {
  const error = Object.assign(new Error('a test has failed', { cause }), { failureType });
  return { type: 'test:fail', data: { details: { error } } };
}

test('counts the failures and the timeouts among them, but not the suites that contain them', async () => {
  const events = Readable.from([
    { type: 'test:pass', data: {} },
    fail('testCodeFailure', new TimeoutError('not ready')),
    fail('testCodeFailure', new Error('a record is missing')),
    fail('subtestsFailed', '2 subtests failed'),
  ]);
  assert.deepEqual(await Readable.from(timeoutReporter(events)).toArray(), ['\nℹ errors 2\nℹ timeouts 1\n']);
});
