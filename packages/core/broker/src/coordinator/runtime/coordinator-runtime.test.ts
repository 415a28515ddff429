// Tests the runtime with a minimal state machine: stored counters, and one request that waits to be woken.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { MemoryCoordinatorLog } from '../../../test-support/coordinator/memory-coordinator-log.ts';
import { CoordinatorError } from './coordinator-error.ts';
import type { CoordinatorRecord } from './coordinator-log.ts';
import {
  CoordinatorRuntime,
  type CoordinatorState,
  type Decision,
  type DecisionContext,
  type ReplyId,
} from './coordinator-runtime.ts';
import { type UndoLog, UndoMap } from './undo-log.ts';

interface Change {
  readonly waiter?: ReplyId | 'none';
  readonly deadlineMs?: number;
}

class Counters implements CoordinatorState<Change> {
  readonly values: UndoMap<string, number>;
  readonly waiter: UndoMap<'waiter', ReplyId>;
  deadlineMs: number | undefined;

  constructor(undo: UndoLog) {
    this.values = new UndoMap(undo);
    this.waiter = new UndoMap(undo);
  }

  apply(record: CoordinatorRecord): void {
    assert(record.value !== null);
    this.values.set(String(record.key[0]), record.value[0] ?? 0);
  }

  applyChange({ waiter, deadlineMs }: Change): void {
    if (waiter === 'none') this.waiter.delete('waiter');
    else if (waiter !== undefined) this.waiter.set('waiter', waiter);
    if (deadlineMs !== undefined) this.deadlineMs = deadlineMs;
  }

  onLoaded(): Decision<Change> {
    return { records: [], changes: [], replies: [] };
  }

  onRollback(): void {}

  nextDeadline(): number | undefined {
    return this.deadlineMs;
  }

  expire(context: DecisionContext): Decision<Change> {
    return {
      records: [record(9, 9)],
      changes: [{ deadlineMs: context.monotonicMs + 1_000_000 }],
      replies: [],
    };
  }
}

const record = (key: number, value: number): CoordinatorRecord => ({
  key: Uint8Array.of(key),
  value: Uint8Array.of(value),
});

function start(log = new MemoryCoordinatorLog(), loadWaitMs = 0) {
  const clock = new SimulatedClock();
  const errors: unknown[] = [];
  const shard = new CoordinatorRuntime(
    {
      log,
      clock,
      random: new SeededRandom(1),
      maxPendingRequests: 3,
      retryDelayMs: 100,
      loadWaitMs,
      onError: (error) => errors.push(error),
    },
    (undo) => new Counters(undo),
  );
  const responses: string[] = [];
  const watch = (name: string, response: Promise<unknown>): void => {
    void response.then(
      (value) => responses.push(`${name}: ${String(value)}`),
      (error: unknown) =>
        responses.push(`${name}: ${error instanceof CoordinatorError ? error.code : String(error)}`),
    );
  };
  /** Stores a value and responds with the previous one. */
  const put = (name: string, key: number, value: number): void =>
    watch(
      name,
      shard.request((state, context) => ({
        records: [record(key, value)],
        changes: [],
        replies: [{ to: context.reply, response: state.values.get(String(key)) }],
      })),
    );
  const read = (name: string, key: number): void =>
    watch(
      name,
      shard.request((state, context) => ({
        records: [],
        changes: [],
        replies: [{ to: context.reply, response: state.values.get(String(key)) }],
      })),
    );
  const wait = (name: string): void =>
    watch(
      name,
      shard.request((_state, context) => ({
        records: [],
        changes: [{ waiter: context.reply }],
        replies: [],
      })),
    );
  /** Replies to the waiting request, if any. */
  const wake = (name: string): void =>
    watch(
      name,
      shard.request((state, context) => {
        const waiter = state.waiter.get('waiter');
        const woken = waiter === undefined ? [] : [{ to: waiter, response: 'woken' }];
        return {
          records: [record(8, 8)],
          changes: [{ waiter: 'none' }],
          replies: [...woken, { to: context.reply, response: woken.length }],
        };
      }),
    );
  /** Returns the responses received since the last call. */
  const takeResponses = async (): Promise<string[]> => {
    await setImmediate();
    return responses.splice(0);
  };
  return { shard, log, clock, errors, watch, put, read, wait, wake, takeResponses };
}

void test('decides on the latest state and holds all responses, including reads, until that state is durable', async () => {
  const { shard, log, put, read, takeResponses } = start();
  await shard.load();
  read('before', 1);
  assert.deepEqual(
    await takeResponses(),
    ['before: undefined'],
    'responds immediately when no append is pending',
  );
  put('first', 1, 10);
  put('second', 1, 20);
  read('read', 1);
  assert.deepEqual(await takeResponses(), []);
  log.flush(1);
  assert.deepEqual(await takeResponses(), ['first: undefined']);
  log.flush(1);
  assert.deepEqual(await takeResponses(), ['second: 10', 'read: 20']);
});

void test('a discarded append rolls back all later decisions and fails all later requests', async () => {
  const { shard, log, put, read, wait, wake, takeResponses } = start();
  await shard.load();
  put('durable', 1, 10);
  log.flush();
  wait('waiting');
  put('lost', 1, 20);
  wake('waking');
  await takeResponses();
  log.discard();
  assert.deepEqual(await takeResponses(), ['lost: UNAVAILABLE', 'waking: UNAVAILABLE']);
  read('read', 1);
  assert.deepEqual(await takeResponses(), ['read: 10'], 'only durable state remains');
  wake('again');
  log.flush();
  assert.deepEqual(
    await takeResponses(),
    ['waiting: woken', 'again: 1'],
    'an earlier pending request keeps waiting',
  );
});

void test('durable appends survive when later ones are discarded', async () => {
  const { shard, log, put, read, takeResponses } = start();
  await shard.load();
  put('kept', 1, 10);
  put('lost', 1, 20);
  log.flush(1);
  log.discard();
  assert.deepEqual(await takeResponses(), ['kept: undefined', 'lost: UNAVAILABLE']);
  read('read', 1);
  assert.deepEqual(await takeResponses(), ['read: 10']);
});

void test('a rejected append leaves the state unchanged', async () => {
  const { shard, log, put, read, takeResponses } = start();
  await shard.load();
  log.appendError = new Error('full');
  put('refused', 1, 10);
  log.appendError = undefined;
  read('read', 1);
  assert.deepEqual(await takeResponses(), ['refused: UNAVAILABLE', 'read: undefined']);
});

void test('rejects requests while loading, after a failed load and after close', async () => {
  const { shard, read, takeResponses, wait } = start();
  read('early', 1);
  await shard.load();
  wait('waiting');
  shard.close();
  read('late', 1);
  assert.deepEqual(await takeResponses(), [
    'early: LOADING',
    'waiting: NOT_COORDINATOR',
    'late: NOT_COORDINATOR',
  ]);

  const broken = new MemoryCoordinatorLog();
  broken.load = () => Promise.reject(new Error('corrupt'));
  const failed = start(broken);
  await assert.rejects(failed.shard.load(), /corrupt/);
  failed.read('read', 1);
  assert.deepEqual(await failed.takeResponses(), ['read: NOT_COORDINATOR']);
});

void test('holds requests during loading and rejects them only if loading exceeds loadWaitMs', async () => {
  const log = new MemoryCoordinatorLog();
  let read = (): void => {};
  log.load = () => new Promise((resolve) => (read = resolve));
  const waiting = start(log, 500);
  const loading = waiting.shard.load();
  waiting.read('first', 1);
  waiting.read('second', 1);
  assert.deepEqual(await waiting.takeResponses(), []);
  read();
  await loading;
  assert.deepEqual(await waiting.takeResponses(), ['first: undefined', 'second: undefined']);

  const slow = start(log, 500);
  void slow.shard.load();
  for (const name of ['a', 'b', 'c', 'too many']) slow.read(name, 1);
  assert.deepEqual(await slow.takeResponses(), ['too many: LOADING']);
  slow.clock.advance(500);
  assert.deepEqual(await slow.takeResponses(), ['a: LOADING', 'b: LOADING', 'c: LOADING']);
  slow.read('late', 1);
  slow.clock.advance(499);
  assert.deepEqual(await slow.takeResponses(), []);
  slow.clock.advance(1);
  assert.deepEqual(await slow.takeResponses(), ['late: LOADING']);

  const closed = start(log, 500);
  void closed.shard.load();
  closed.read('early', 1);
  closed.shard.close();
  assert.deepEqual(await closed.takeResponses(), ['early: NOT_COORDINATOR']);
});

void test('a restart loads only the durable records', async () => {
  const { shard, log, put } = start();
  await shard.load();
  put('durable', 1, 10);
  log.flush();
  put('open', 1, 20);
  shard.close();
  const next = start(log.restarted());
  await next.shard.load();
  next.read('read', 1);
  assert.deepEqual(await next.takeResponses(), ['read: 10']);
});

void test('rejects atomic records that exceed the batch size and splits splittable ones', async () => {
  const { shard, log, watch, takeResponses } = start();
  await shard.load();
  log.maxBatchBytes = 61 + 3 * 34;
  const records = [1, 2, 3, 4, 5, 6, 7].map((key) => record(key, key));
  const put = (splittable: boolean) =>
    shard.request((_state, context) => ({
      records,
      changes: [],
      replies: [{ to: context.reply, response: 'ok' }],
      splittable,
    }));
  watch('atomic', put(false));
  assert.deepEqual(await takeResponses(), ['atomic: TOO_LARGE']);
  watch('split', put(true));
  assert.deepEqual(log.batchSizes, [3, 3, 1]);
  log.flush(2);
  assert.deepEqual(await takeResponses(), [], 'waits for the last batch');
  log.flush(1);
  assert.deepEqual(await takeResponses(), ['split: ok']);
});

void test('rejects requests beyond maxPendingRequests', async () => {
  const { shard, wait, takeResponses } = start();
  await shard.load();
  for (const name of ['1', '2', '3', '4']) wait(name);
  assert.deepEqual(await takeResponses(), ['4: UNAVAILABLE']);
  assert.equal(shard.pendingRequests, 3);
});

void test('writes the records of an expired deadline and retries after a failed append', async () => {
  const { shard, log, clock, errors } = start();
  await shard.load();
  void shard.request((_state, context) => ({
    records: [],
    changes: [{ deadlineMs: 1_000 }],
    replies: [{ to: context.reply, response: '' }],
  }));
  log.appendError = new Error('full');
  clock.advance(1_000);
  assert.equal(errors.length, 1);
  log.appendError = undefined;
  clock.advance(99);
  assert.deepEqual(log.records, []);
  clock.advance(1);
  assert.deepEqual(log.records, [record(9, 9)]);
});

void test('an exception in a decision rejects its request and leaves the state unchanged', async () => {
  const { shard, watch, takeResponses, read } = start();
  await shard.load();
  watch(
    'broken',
    shard.request(() => {
      throw new Error('defect');
    }),
  );
  read('next', 1);
  assert.deepEqual(await takeResponses(), ['broken: Error: defect', 'next: undefined']);
  assert.equal(shard.pendingRequests, 0);
});
