import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { ErrorCode } from '@moldau/protocol';
import type { Cluster, Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { executeBatch, type BatchOperation, type Outcome } from './executor.ts';
import { AdminContext } from './admin-context.ts';
import { ItemErrors, oneOrMany, Results } from './results.ts';

/**
 * Creates a fake cluster with only a clock, a random source and metadata refreshes. Timers fire without real
 * delay.
 */
function createFixture(): {
  context: AdminContext;
  refreshes: number[];
  now: () => number;
  close: () => void;
} {
  let now = 0;
  const refreshes: number[] = [];
  const closing = new AbortController();
  const cluster = {
    requestTimeout: 1_000,
    retryBackoff: { initial: 100, max: 1_000 },
    closed: closing.signal,
    random: { integer: (bound: number) => bound / 2, bytes: (count: number) => new Uint8Array(count) },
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
    refreshMetadata: () => {
      refreshes.push(now);
      return Promise.resolve();
    },
  } as unknown as Cluster;
  return { context: new AdminContext(cluster), refreshes, now: () => now, close: () => closing.abort() };
}

/**
 * Creates an operation that records each request in `requests`. `responses` holds the outcomes of each
 * request.
 */
function createOperation(
  items: readonly string[],
  requests: string[],
  responses: (Outcome<string>[] | Error)[],
  extra: Partial<BatchOperation<string, string>> = {},
): BatchOperation<string, string> {
  return {
    description: 'testing',
    items,
    send: (target: Target, batch: readonly string[]) => {
      requests.push(`${JSON.stringify(target)}: ${batch.join()}`);
      const response = responses.shift() ?? new Error('too many requests');
      return response instanceof Error ? Promise.reject(response) : Promise.resolve(response);
    },
    ...extra,
  };
}

test('sends one request per target and retries only retriable items', async () => {
  const { context, refreshes } = createFixture();
  const requests: string[] = [];
  let leader = 1;
  const results = await executeBatch(
    context,
    createOperation(
      ['a', 'b', 'c'],
      requests,
      [
        [{ value: 'A' }, { errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER }],
        [{ errorCode: ErrorCode.INVALID_TOPIC_EXCEPTION, message: 'why' }],
        [{ value: 'B' }],
      ],
      {
        route: (batch) =>
          Promise.resolve(batch.map((item) => ({ target: item === 'c' ? 9 : leader++ && 1 }))),
        errorDetails: (item) => ({ topic: item }),
      },
    ),
  );
  assert.deepEqual(requests, ['1: a,b', '9: c', '1: b']);
  assert.equal(refreshes.length, 1);
  assert.deepEqual(results.values, ['A', 'B']);
  assert.equal(results.get('c')?.error?.message, 'INVALID_TOPIC_EXCEPTION: why (topic c)');
});

test('retries a lost connection until the timeout and then reports it', async () => {
  const { context, now } = createFixture();
  const requests: string[] = [];
  const lost = clientError('CONNECTION_FAILED', 'lost', { retriable: true });
  const responses = Array.from({ length: 100 }, () => lost);
  const results = await executeBatch(context, createOperation(['a'], requests, responses), {
    timeout: 2_000,
  });
  assert.equal(results.errors[0]?.code, 'CONNECTION_FAILED');
  assert.ok(requests.length > 3 && requests.length < 10, `${requests.length} attempts`);
  assert.ok(now() <= 2_000);
});

test('strips the internal request dump from an error message', async () => {
  const requestDump = 'Request Request(processor=3, session=Session@2428a962, buffer=null, envelope=None)';
  const codes = [ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED];
  const responses = [`${requestDump} needs DESCRIBE permission.`, 'Not now, Request Request(1) needs it.'];
  const failures = codes.map((errorCode, index) => ({ errorCode, message: responses[index]! }));
  const results = await executeBatch(createFixture().context, createOperation(['a', 'b'], [], [failures]));
  assert.deepEqual(
    results.errors.map(({ message }) => message.replace(/^\w+: /, '')),
    ['The request needs DESCRIBE permission.', 'Not now, Request Request(1) needs it.'],
  );
});

test('fails the entire call on an error that affects all items', async () => {
  const { context, close } = createFixture();
  const unsupported = clientError('UNSUPPORTED_BY_BROKER', 'too old');
  await assert.rejects(executeBatch(context, createOperation(['a', 'b'], [], [unsupported])), {
    code: 'UNSUPPORTED_BY_BROKER',
  });
  const retriable: Outcome<string>[] = [{ errorCode: ErrorCode.NOT_CONTROLLER }];
  close();
  await assert.rejects(executeBatch(context, createOperation(['a'], [], [retriable, retriable])), {
    code: 'CLOSED',
  });
  const signal = AbortSignal.abort(new Error('enough'));
  await assert.rejects(
    executeBatch(createFixture().context, createOperation(['a'], [], [retriable, retriable]), { signal }),
    {
      code: 'ABORTED',
    },
  );
});

test('returns or throws for a single item and returns Results for an array', async () => {
  const call = oneOrMany((items: readonly string[]) =>
    Promise.resolve(
      new Results(
        items.map((item) =>
          item === 'good' ? { item, value: 1 } : { item, error: clientError('TIMED_OUT', `${item} is late`) },
        ),
      ),
    ),
  );
  assert.equal(await call('good'), 1);
  await assert.rejects(call('bad'), { code: 'TIMED_OUT' });
  const results = await call(['bad', 'good', 'worse']);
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

test('finds the coordinator again after a request to it has timed out', async () => {
  const { context } = createFixture();
  const requests: string[] = [];
  context.cluster.invalidateCoordinator = (type, key) => void requests.push(`invalidate ${type} ${key}`);
  const timeout = clientError('TIMED_OUT', 'no response', { retriable: true });
  const route = () => Promise.resolve([{ target: { coordinator: 'group', key: 'g' } } as const]);
  await executeBatch(context, createOperation(['g'], requests, [timeout, [{ value: 'G' }]], { route }));
  assert.equal(requests[1], 'invalidate group g');
});

test('retries an unknown topic only if this client has just created it', async () => {
  const { context, now } = createFixture();
  context.markTopicAsNew('late');
  context.markTopicAsNew('deleted');
  const results = await executeBatch<string, string>(context, {
    description: 'testing',
    items: ['late', 'missing', 'deleted'],
    send: async (_, batch) =>
      batch.map((topic) =>
        topic !== 'deleted' && now() > 0
          ? { value: topic }
          : { errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION },
      ),
    errorDetails: (topic) => ({ topic }),
  });
  assert.deepEqual(results.values, ['late']);
  assert.deepEqual(
    results.errors.map(({ code }) => code),
    ['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_OR_PARTITION'],
  );
  assert(now() >= 10_000 && now() <= 11_000, 'the retries end within one backoff of the grace period');
});
