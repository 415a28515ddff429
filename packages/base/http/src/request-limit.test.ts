import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { HttpError } from './http-error.ts';
import { RequestLimit } from './request-limit.ts';

/**
 * A request's first letter is its owner: a user in lower case, and an address in upper case. A request with
 * `?` waits for its client.
 */
function createLimit(maxRequests: number) {
  const limit = new RequestLimit(maxRequests);
  const [aborted, rejected]: [string[], string[]] = [[], []];
  const admit = (name: string): (() => void) | undefined => {
    try {
      return limit.admit(name[0]!, {
        isAuthenticated: /^[a-z]/.test(name),
        isWaitingForClient: () => name.endsWith('?'),
        abort: () => void aborted.push(name),
      });
    } catch (error) {
      assert.equal((error as HttpError).status, 429);
      return void rejected.push(name);
    }
  };
  return { admit, outcome: { aborted, rejected } };
}

function admitWithLimit(maxRequests: number, names: string): { aborted: string[]; rejected: string[] } {
  const { admit, outcome } = createLimit(maxRequests);
  for (const name of names.split(' ')) admit(name);
  return outcome;
}

const admitAll = (...names: string[]) => admitWithLimit(3, names.join(' '));

test('takes a request from the owner with the most, preferably one that waits for its client', () => {
  assert.deepEqual(admitAll('a1', 'a2', 'a3', 'b1', 'b2', 'a4'), { aborted: ['a3'], rejected: ['b2', 'a4'] });
  assert.deepEqual(admitAll('b1?', 'a1?', 'a2', 'c1'), { aborted: ['a1?'], rejected: [] });
  assert.deepEqual(admitAll('a1', 'a2?', 'a3?', 'a4'), { aborted: ['a2?'], rejected: [] });
  assert.deepEqual(admitAll('a1', 'b1?', 'c1', 'd1', 'e1'), { aborted: ['b1?'], rejected: ['e1'] });
});

test('evicts stalled anonymous requests first, however many addresses they have', () => {
  assert.deepEqual(admitWithLimit(5, 'a1 a2 A? B? C? D?'), { aborted: ['A?'], rejected: [] });
  assert.deepEqual(admitWithLimit(5, 'a1? a2? A? B? C? D?'), { aborted: ['A?'], rejected: [] });
  assert.deepEqual(admitWithLimit(5, 'a1 a2 A? B? C? a3'), { aborted: ['A?'], rejected: [] });
  assert.deepEqual(admitWithLimit(5, 'A? a1? a2? a3? a4? a5'), { aborted: ['a1?'], rejected: [] });
});

test("an anonymous request never aborts a user's running request", () => {
  assert.deepEqual(admitAll('a1', 'a2', 'a3', 'A'), { aborted: [], rejected: ['A'] });
});

test('an anonymous request aborts a running one only if its address has over a quarter of the limit', () => {
  assert.deepEqual(admitWithLimit(8, 'A1 A2 B C D E F G H'), { aborted: [], rejected: ['H'] });
  assert.deepEqual(admitWithLimit(8, 'A1 A2 A3 B C D E F G'), { aborted: ['A3'], rejected: [] });
});

test('users leave room for anonymous requests, such as those of the console', () => {
  assert.deepEqual(admitWithLimit(8, 'a1 a2 a3 a4 a5 a6 a7 a8 A b'), { aborted: ['a7'], rejected: ['a8'] });
});

test('an owner cannot replace an aborted request until its handler has finished', () => {
  const { admit, outcome } = createLimit(3);
  const [, , finish] = ['a1', 'a2', 'a3'].map(admit);
  admit('b1')!();
  admit('a4');
  finish!();
  admit('a5');
  assert.deepEqual(outcome, { aborted: ['a3'], rejected: ['a4'] });
});

test('limits the unfinished handlers of aborted requests across owners', () => {
  assert.deepEqual(admitWithLimit(2, 'A? B? C? D? E?'), { aborted: ['A?', 'B?'], rejected: ['E?'] });
});

test('counts a request once if it is released after it was aborted', () => {
  const { admit, outcome } = createLimit(1);
  const release = admit('a1?')!;
  admit('a2');
  release();
  admit('a3');
  assert.deepEqual(outcome, { aborted: ['a1?'], rejected: ['a3'] });
});
