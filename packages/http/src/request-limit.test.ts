import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestLimit } from './request-limit.ts';

/** A request's first letter is its owner. A request with `?` waits for its client. */
function admitAll(...names: string[]): { aborted: string[]; rejected: string[] } {
  const limit = new RequestLimit(3);
  const [aborted, rejected]: [string[], string[]] = [[], []];
  for (const name of names)
    try {
      limit.admit(name[0]!, {
        isWaitingForClient: () => name.endsWith('?'),
        abort: () => void aborted.push(name),
      });
    } catch {
      rejected.push(name);
    }
  return { aborted, rejected };
}

test('takes a request from the owner with the most, preferably one that waits for its client', () => {
  assert.deepEqual(admitAll('a1', 'a2', 'a3', 'b1', 'b2', 'a4'), { aborted: ['a3'], rejected: ['b2', 'a4'] });
  assert.deepEqual(admitAll('b1?', 'a1?', 'a2', 'c1'), { aborted: ['a1?'], rejected: [] });
  assert.deepEqual(admitAll('a1', 'a2?', 'a3?', 'a4'), { aborted: ['a2?'], rejected: [] });
  assert.deepEqual(admitAll('a1', 'b1?', 'c1', 'd1', 'e1'), { aborted: ['b1?'], rejected: ['e1'] });
});

test('counts a request once if it is released after it was aborted', () => {
  const limit = new RequestLimit(1);
  const admit = (isWaiting: boolean) => limit.admit('a', { isWaitingForClient: () => isWaiting, abort() {} });
  const release = admit(true);
  admit(false);
  release();
  assert.throws(() => admit(false), { status: 429 });
});
