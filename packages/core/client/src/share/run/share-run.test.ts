import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { LazyHeaders } from '../../consumer/fetch/fetched-record.ts';
import { retryHeaders } from '../../consumer/retry-topic.ts';
import { KafkaError } from '../../errors/kafka-error.ts';
import { PermanentError } from '../../errors/permanent-error.ts';
import type { HeldRecord } from '../held-records.ts';
import { LastDelivery } from './last-delivery.ts';
import type { ShareJobContext, ShareRunLimits, ShareRunOptions } from './share-run-options.ts';
import { type AcquiredJob, ShareRun, type ShareRunContext } from './share-run.ts';

const RETRIES = '_retries.g';
const DELIVERY_LIMIT = 5;
const BACKOFF = { attempts: 3, backoff: { initial: 100, max: 100, jitter: 0 } };

interface Setup extends Partial<ShareRunLimits>, Pick<ShareRunOptions, 'retry' | 'onFailure'> {
  /** Runs a call. `wait` sleeps in simulated time. */
  readonly handler?: (offset: number, call: ShareJobContext, wait: (ms: number) => Promise<void>) => unknown;
}

/** Each event starts with its time in ms. */
function setUp(t: TestContext, { handler = () => {}, retry = BACKOFF, onFailure, ...limits }: Setup) {
  const simulation = SimulatedScheduler.fromSeed(1);
  const { clock, random } = simulation;
  t.mock.method(LastDelivery.prototype, 'prepare', async () => DELIVERY_LIMIT);
  t.mock.method(LastDelivery.prototype, 'createTopic', async () => {});
  const events: string[] = [];
  const note = (event: string): void => void events.push(`${clock.monotonic()} ${event}`);
  const buffered: AcquiredJob[] = [];
  const state = { demand: -1, sendErrors: [] as KafkaError[], hasWorkerSessions: false };
  const send = async (topic: string, { delay }: { delay?: number }): Promise<void> => {
    if (state.sendErrors.length > 0) throw state.sendErrors.shift()!;
    note(delay === undefined ? topic : `${topic} in ${delay}`);
  };
  const retries = {
    topic: RETRIES,
    reads: (topic: string) => topic === 'a',
    create: async () => {},
    prepare: async () => {},
    stop: () => {},
  };
  const logger = { info: () => {}, warn: () => {}, error: () => {} };
  const context = {
    cluster: { random },
    clock,
    group: 'g',
    owners: [],
    logger,
    deadLetters: () => ({ send }),
    prepare: async () => (Array.isArray(retry.backoff) ? retries : undefined),
  };
  const run = new ShareRun(
    {
      take: () => buffered.shift(),
      demand: (count) => (state.demand = count),
      finished: () => {},
      hasWorkerSessions: () => state.hasWorkerSessions,
      shed: () => {},
      flush: async () => {},
      acknowledge: ({ raw }, type) => note(`${type} ${raw.offset}`),
      stop: () => {},
    },
    {
      retry,
      ...(onFailure !== undefined && { onFailure }),
      handler: ({ offset }, call) => {
        note(`call ${offset}.${call.attempt}`);
        return handler(offset, call, (ms) => sleep(clock, ms));
      },
    },
    { concurrency: 1, timeout: Infinity, drainTimeout: 1000, maxJobs: 10, ...limits },
    context as unknown as ShareRunContext,
  );
  void run.run().then(
    () => note('ended'),
    (error: Error) => note(`threw ${error.message}`),
  );
  const acquire = (
    offset: number,
    { deliveryCount = 1, timestamp = 0, topic = 'a', headers = [] as ReturnType<typeof retryHeaders> } = {},
  ): HeldRecord => {
    const lazy = LazyHeaders.of(headers.map(([name, text]) => [name, Buffer.from(text as string)]));
    const raw = { offset, deliveryCount, timestamp, key: null, value: null, headers: lazy };
    const held = { topic, partition: { partition: 0 }, raw } as unknown as HeldRecord;
    buffered.push({ held, record: { ...raw, topic, partition: 0 } } as unknown as AcquiredJob);
    run.startJobs();
    return held;
  };
  /** Returns the events of the next `ms`. */
  const observe = async (ms: number): Promise<string> => {
    await simulation.runFor(ms);
    return events.splice(0).join(', ');
  };
  return { run, clock, state, acquire, observe };
}

const fail = (): never => {
  throw new Error('failed');
};

test('asks for one job at first, then for its free slots, and runs at most `concurrency` calls', async (t) => {
  const { state, acquire, observe } = setUp(t, {
    concurrency: 2,
    handler: (_offset, _call, wait) => wait(10),
  });
  assert.equal(state.demand, 0);
  await observe(0);
  assert.equal(state.demand, 1);
  for (const offset of [1, 2, 3]) acquire(offset);
  assert.equal(state.demand, 0);
  assert.equal(
    await observe(50),
    '0 call 1.1, 0 call 2.1, 10 accept 1, 10 call 3.1, 10 accept 2, 20 accept 3',
  );
  assert.equal(state.demand, 2);
});

test('retries a job before it starts a new one, and sends a dead letter after the last attempt', async (t) => {
  const { acquire, observe } = setUp(t, {
    handler: (offset, _call, wait) => (offset === 1 ? fail() : wait(150)),
  });
  for (const offset of [1, 2, 3]) acquire(offset);
  assert.equal(
    await observe(1000),
    '0 call 1.1, 0 call 2.1, 150 accept 2, 150 call 1.2, 150 call 3.1, 300 accept 3, 300 call 1.3, 300 dlq.g, 300 accept 1',
  );
});

for (const [onFailure, expected] of [
  ['skip', '0 reject 1'],
  ['stop', '0 release 1, 0 threw permanent'],
] as const)
  test(`applies onFailure: ${onFailure} at once after a permanent error`, async (t) => {
    const { acquire, observe } = setUp(t, {
      onFailure,
      handler: () => Promise.reject(new PermanentError('permanent')),
    });
    acquire(1);
    assert.equal(await observe(1000), `0 call 1.1, ${expected}`);
  });

test('a call that times out frees its slot and counts as failed, even if it returns later', async (t) => {
  const calls: ShareJobContext[] = [];
  const { acquire, observe } = setUp(t, {
    timeout: 50,
    handler: (_offset, call, wait) => wait(calls.push(call) === 1 ? 120 : 49),
  });
  for (const offset of [1, 2]) acquire(offset);
  assert.equal(await observe(1000), '0 call 1.1, 50 call 2.1, 99 accept 2, 150 call 1.2, 199 accept 1');
  assert.deepEqual(
    calls.map(({ signal }) => signal.aborted),
    [true, false, false],
  );
  assert.match(calls[2]!.lastError!, /within 50 ms/);
});

test('a job whose lock is lost is neither acknowledged nor retried, and its call keeps the slot', async (t) => {
  let signal: AbortSignal | undefined;
  const { acquire, observe } = setUp(t, {
    handler: async (offset, call, wait) => {
      if (offset === 2) signal = call.signal;
      await wait(10);
      if (offset < 4) fail();
    },
  });
  const held = [1, 2, 3, 4].map((offset) => acquire(offset));
  await observe(15);
  for (const each of held.slice(0, 2)) each.onLost!();
  await observe(10);
  held[2]!.onLost!();
  assert.deepEqual([signal!.aborted, await observe(1000)], [true, '30 call 4.1, 40 accept 4']);
});

test('a stop releases the jobs that wait, and gives the running ones until the drain timeout', async (t) => {
  const { run, acquire, observe } = setUp(t, {
    concurrency: 3,
    handler: async (offset, call, wait) => {
      if (offset === 1) fail();
      await wait(offset === 3 ? 5000 : 50);
      if (offset === 4) call.stopSignal.throwIfAborted();
    },
  });
  for (const offset of [1, 2, 3, 4, 5]) acquire(offset);
  await observe(10);
  run.stop();
  assert.equal(
    await observe(9000),
    '10 return 5, 10 return 1, 50 accept 2, 50 return 4, 1010 return 3, 1010 ended',
  );
});

test('a stopping run ends with its last job, and does not retry it', async (t) => {
  const { run, acquire, observe } = setUp(t, {
    drainTimeout: Infinity,
    handler: (_offset, _call, wait) => wait(50).then(fail),
  });
  acquire(1);
  run.stop();
  assert.equal(await observe(1000), '0 call 1.1, 50 return 1, 50 ended');
});

test('a suspect first job runs alone, and a last delivery becomes a dead letter even during a stop', async (t) => {
  const { run, state, acquire, observe } = setUp(t, {
    concurrency: 3,
    handler: (_offset, _call, wait) => wait(10),
  });
  acquire(1, { deliveryCount: DELIVERY_LIMIT - 1 });
  assert.deepEqual([await observe(5), state.demand], ['0 call 1.1', 0]);
  assert.deepEqual([await observe(5), state.demand], ['10 accept 1', 3]);
  acquire(2, { deliveryCount: DELIVERY_LIMIT });
  acquire(3, { deliveryCount: 3 });
  run.stop();
  assert.equal(await observe(10), '10 return 3, 10 dlq.g, 10 accept 2, 10 ended');
});

test('schedules a retry with the delay of its attempt, passes on a foreign one, and skips a probe', async (t) => {
  const { acquire, observe } = setUp(t, { retry: { backoff: [1000, 2000] }, handler: fail });
  await observe(0);
  const retry = (topic: string, attempts: number) => ({
    topic: RETRIES,
    headers: retryHeaders({ topic, partition: 0, offset: 7, timestamp: 0 }, attempts, 'failed'),
  });
  for (const [fields, expected] of [
    [{}, `0 call 1.1, 0 ${RETRIES} in 1000, 0 accept 1`],
    [retry('a', 1), `0 call 7.2, 0 ${RETRIES} in 2000, 0 accept 1`],
    [retry('a', 2), '0 call 7.3, 0 dlq.g, 0 accept 1'],
    [retry('other', 2), `0 call 7.3, 0 ${RETRIES} in 1000, 0 accept 1`],
    [{ topic: RETRIES }, '0 accept 1'],
  ] as const) {
    acquire(1, fields);
    assert.equal(await observe(0), expected);
  }
});

test('is stalled while a dead letter fails transiently, and stops at a permanent error', async (t) => {
  const { run, state, acquire, observe } = setUp(t, { retry: { ...BACKOFF, attempts: 1 }, handler: fail });
  state.sendErrors.push(new KafkaError('TIMED_OUT', { retriable: true }));
  acquire(1);
  await observe(50);
  assert.match(run.stallReason!, /cannot be sent to dlq.g/);
  assert.deepEqual([await observe(50), run.stallReason], ['100 dlq.g, 100 accept 1', undefined]);
  state.sendErrors.push(new KafkaError('TOPIC_AUTHORIZATION_FAILED'));
  acquire(2);
  assert.match(await observe(50), /100 return 2, 100 threw TOPIC_AUTHORIZATION_FAILED/);
});

test('is stalled once all the jobs that it may acquire wait for a retry', async (t) => {
  const { run, acquire, observe } = setUp(t, { maxJobs: 2, handler: fail });
  const reasons = [];
  for (const offset of [1, 2]) {
    acquire(offset);
    await observe(10);
    reasons.push(run.stallReason);
  }
  assert.deepEqual(reasons, [undefined, 'all 2 acquired jobs have failed and wait for a retry: failed']);
});

test('a running job takes over its redelivery instead of running twice', async (t) => {
  const { acquire, observe } = setUp(t, { concurrency: 2, handler: (_offset, _call, wait) => wait(50) });
  const held = acquire(1);
  await observe(10);
  held.onLost!();
  acquire(1, { deliveryCount: 2 });
  assert.equal(await observe(1000), '50 accept 1');
});

test('a retry waits for the call that has timed out, and fails if that call does not end', async (t) => {
  const { acquire, observe } = setUp(t, {
    timeout: 50,
    handler: (_offset, { attempt }, wait) => attempt === 1 && wait(320),
  });
  acquire(1);
  assert.equal(await observe(1000), '0 call 1.1, 320 call 1.3, 320 accept 1');
});

test('lets the event loop turn between handlers that block it', async (t) => {
  const order: string[] = [];
  let blockedMs = 0;
  const { clock, acquire, observe } = setUp(t, {
    concurrency: 2,
    handler(offset) {
      blockedMs += 250;
      order.push(`job ${offset}`);
    },
  });
  t.mock.method(clock, 'monotonic', () => blockedMs);
  const turns: (() => void)[] = [];
  t.mock.method(clock, 'defer', (callback: () => void) => void turns.push(callback));
  for (const offset of [1, 2, 3]) acquire(offset);
  for (let turn = 0; turn < 3; turn++) {
    await observe(0);
    order.push('turn');
    turns.shift()?.();
  }
  assert.equal(order.join(', '), 'job 1, turn, job 2, turn, job 3, turn');
});

for (const [condition, hasWorkerSessions, readsSignal, expected] of [
  ['is accepted in a worker session', true, false, '50 accept 1'],
  ['is not acknowledged without a worker session', false, false, ''],
  ['is not accepted if its handler has seen the abort', true, true, ''],
] as const)
  test(`a job that returns after its lock was lost ${condition}`, async (t) => {
    const { state, acquire, observe } = setUp(t, {
      handler: (_offset, call, wait) => wait(50).then(() => readsSignal && call.signal.aborted),
    });
    state.hasWorkerSessions = hasWorkerSessions;
    const held = acquire(1);
    await observe(10);
    held.onLost!();
    assert.equal(await observe(1000), expected);
  });

test('does not call the handler for a job that loses its lock before its turn', async (t) => {
  const { acquire, observe } = setUp(t, {});
  acquire(1).onLost!();
  assert.equal(await observe(1000), '');
});

test('runs another record at the offset of a lost job, as after a restore', async (t) => {
  const { acquire, observe } = setUp(t, { concurrency: 2, handler: (_offset, _call, wait) => wait(50) });
  const held = acquire(1);
  await observe(10);
  held.onLost!();
  acquire(1, { timestamp: 5 });
  assert.equal(await observe(1000), '10 call 1.1, 60 accept 1');
});

test('is stalled at twice `concurrency` calls that have timed out and not ended', async (t) => {
  const { run, acquire, observe } = setUp(t, {
    timeout: 50,
    retry: { ...BACKOFF, attempts: 1 },
    onFailure: 'skip',
    handler: (_offset, _call, wait) => wait(5000),
  });
  for (const offset of [1, 2, 3]) acquire(offset);
  assert.deepEqual((await observe(1000)).match(/call \d/g), ['call 1', 'call 2']);
  assert.match(run.stallReason!, /^2 handler calls have timed out/);
});

test('a suspect job waits for the running jobs, and the next job waits for it', async (t) => {
  const { acquire, observe } = setUp(t, { concurrency: 3, handler: (_offset, _call, wait) => wait(10) });
  for (const offset of [1, 2, 3]) acquire(offset, { deliveryCount: offset === 2 ? 3 : 1 });
  assert.equal(
    await observe(1000),
    '0 call 1.1, 10 accept 1, 10 call 2.1, 20 accept 2, 20 call 3.1, 30 accept 3',
  );
});
