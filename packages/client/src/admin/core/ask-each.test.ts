import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { ErrorCode } from '@moldau/protocol';
import type { Cluster, Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { askEach, type Job, type Outcome } from './ask-each.ts';
import { AdminDoor } from './door.ts';
import { ItemErrors, oneOrMany, Results } from './results.ts';

/**
 * Creates a fake cluster with only a clock, a random source and metadata refreshes. Timers fire without real
 * delay.
 */
function world(): { door: AdminDoor; refreshes: string[]; now: () => number; close: () => void } {
  let now = 0;
  const refreshes: string[] = [];
  const closing = new AbortController();
  const cluster = {
    requestTimeout: 1_000,
    retryBackoff: { initial: 100, max: 1_000 },
    closed: closing.signal,
    random: { integer: () => 200, bytes: (count: number) => new Uint8Array(count) },
    clock: {
      now: () => now,
      monotonic: () => now,
      setTimer: (delay: number, callback: () => void) => {
        let cancelled = false;
        queueMicrotask(() => {
          if (cancelled) return;
          now += delay;
          callback();
        });
        return { cancel: () => (cancelled = true) };
      },
    },
    refreshMetadata: (reason: string) => {
      refreshes.push(reason);
      return Promise.resolve();
    },
  } as unknown as Cluster;
  return { door: new AdminDoor(cluster), refreshes, now: () => now, close: () => closing.abort() };
}

/**
 * Creates an operation that records each request in `requests`. `responses` holds the outcomes of each
 * request.
 */
function job(
  items: readonly string[],
  asked: string[],
  answers: (Outcome<string>[] | Error)[],
  extra: Partial<Job<string, string>> = {},
): Job<string, string> {
  return {
    what: 'testing',
    items,
    send: (target: Target, some: readonly string[]) => {
      asked.push(`${JSON.stringify(target)}: ${some.join()}`);
      const answer = answers.shift() ?? new Error('too many requests');
      return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
    },
    ...extra,
  };
}

test('sends one request per target and retries only retriable items', async () => {
  const { door, refreshes } = world();
  const asked: string[] = [];
  let leader = 1;
  const results = await askEach(
    door,
    job(
      ['a', 'b', 'c'],
      asked,
      [
        [{ value: 'A' }, { errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER }],
        [{ errorCode: ErrorCode.INVALID_TOPIC_EXCEPTION, message: 'why' }],
        [{ value: 'B' }],
      ],
      {
        route: (some) => Promise.resolve(some.map((item) => ({ target: item === 'c' ? 9 : leader++ && 1 }))),
        place: (item) => ({ topic: item }),
      },
    ),
  );
  assert.deepEqual(asked, ['1: a,b', '9: c', '1: b']);
  assert.deepEqual(refreshes, ['testing']);
  assert.deepEqual(results.values, ['A', 'B']);
  assert.equal(results.get('c')?.error?.message, 'INVALID_TOPIC_EXCEPTION: why (topic c)');
});

test('retries a lost connection until the timeout and then reports it', async () => {
  const { door, now } = world();
  const asked: string[] = [];
  const lost = clientError('CONNECTION_FAILED', 'lost', { retriable: true });
  const answers = Array.from({ length: 100 }, () => lost);
  const results = await askEach(door, job(['a'], asked, answers), { timeout: 2_000 });
  assert.equal(results.errors[0]?.code, 'CONNECTION_FAILED');
  assert.ok(asked.length > 3 && asked.length < 10, `${asked.length} attempts`);
  assert.ok(now() <= 2_000);
});

test('strips the internal request dump from an error message', async () => {
  const insides = 'Request Request(processor=3, session=Session@2428a962, buffer=null, envelope=None)';
  const codes = [ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED];
  const answers = [`${insides} needs DESCRIBE permission.`, 'Not now, Request Request(1) needs it.'];
  const refusals = codes.map((errorCode, index) => ({ errorCode, message: answers[index]! }));
  const results = await askEach(world().door, job(['a', 'b'], [], [refusals]));
  assert.deepEqual(
    results.errors.map(({ message }) => message.replace(/^\w+: /, '')),
    ['The request needs DESCRIBE permission.', 'Not now, Request Request(1) needs it.'],
  );
});

test('fails the entire call on an error that affects all items', async () => {
  const { door, close } = world();
  const old = clientError('UNSUPPORTED_BY_BROKER', 'too old');
  await assert.rejects(askEach(door, job(['a', 'b'], [], [old])), { code: 'UNSUPPORTED_BY_BROKER' });
  const again: Outcome<string>[] = [{ errorCode: ErrorCode.NOT_CONTROLLER }];
  close();
  await assert.rejects(askEach(door, job(['a'], [], [again, again])), { code: 'CLOSED' });
  const signal = AbortSignal.abort(new Error('enough'));
  await assert.rejects(askEach(world().door, job(['a'], [], [again, again]), { signal }), {
    code: 'ABORTED',
  });
});

test('returns or throws for a single item and returns Results for an array', async () => {
  const ask = oneOrMany((items: readonly string[]) =>
    Promise.resolve(
      new Results(
        items.map((item) =>
          item === 'good' ? { item, value: 1 } : { item, error: clientError('TIMED_OUT', `${item} is late`) },
        ),
      ),
    ),
  );
  assert.equal(await ask('good'), 1);
  await assert.rejects(ask('bad'), { code: 'TIMED_OUT' });
  const results = await ask(['bad', 'good', 'worse']);
  assert.deepEqual(results.values, [1]);
  assert.match(inspect(results), /^Results \[.*item: 'bad'.*bad is late.*item: 'good', value: 1/s);
  assert.deepEqual(JSON.parse(JSON.stringify(results)), [
    { item: 'bad', error: { code: 'TIMED_OUT', message: 'TIMED_OUT: bad is late' } },
    { item: 'good', value: 1 },
    { item: 'worse', error: { code: 'TIMED_OUT', message: 'TIMED_OUT: worse is late' } },
  ]);
  assert.throws(
    () => results.orThrow(),
    (error: ItemErrors) =>
      error instanceof ItemErrors && error.code === 'TIMED_OUT' && error.errors.length === 2,
  );
});
