import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isTimeout, TimeoutError } from './timeout-error.ts';

const timeout = new TimeoutError('not ready');
const loss = new Error('a record is missing');
const clientError = (fields: object): Error => Object.assign(new Error(), { code: 'TIMED_OUT', ...fields });

test('recognizes a timeout, also as a cause', () => {
  for (const error of [
    timeout,
    new Error('outer', { cause: new Error('inner', { cause: timeout }) }),
    new AggregateError([timeout, timeout]),
    new SuppressedError(timeout, timeout),
    clientError({ broker: 'broker 1' }),
    clientError({ waitedMs: 30_000 }),
  ])
    assert.ok(isTimeout(error), String(error));
});

test('rejects every failure that can mean wrong data, also beside a timeout', () => {
  for (const error of [
    loss,
    'TimeoutError',
    new DOMException('a consumer has waited for records', 'TimeoutError'),
    new AggregateError([timeout, loss]),
    new AggregateError([]),
    new SuppressedError(timeout, loss),
    new SuppressedError(loss, timeout),
    clientError({ broker: undefined }),
    clientError({ broker: 'broker 1', offset: 7 }),
    clientError({ code: 'CORRUPT_MESSAGE', broker: 'broker 1' }),
  ])
    assert.ok(!isTimeout(error), String(error));
});
