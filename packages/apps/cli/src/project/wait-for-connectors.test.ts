import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitForConnectors } from './wait-for-connectors.ts';

const RUNNING = { state: 'RUNNING', worker_id: 'w' };
const FAILED = { ...RUNNING, state: 'FAILED', trace: 'Denied.\n    at open' };
const STALLED = { ...RUNNING, condition: 'stalled', trace: 'Refused.' };
const withTasks = (...tasks: object[]) => ({ connector: RUNNING, tasks });

/** Each case has the successive statuses, of which the last one repeats, and the outcome. */
const CASES: Readonly<Record<string, readonly [readonly object[], string, string?]>> = {
  'its worker restarts first': [[new Error('Unreachable.'), withTasks(RUNNING)], 'running'],
  'the first status is that of its previous config': [[withTasks(FAILED), withTasks(RUNNING)], 'running'],
  'a task fails just after its start': [
    [withTasks(RUNNING), withTasks(RUNNING, FAILED)],
    'failed',
    'Denied. (worker w)',
  ],
  'it never gets a task': [[withTasks()], 'starting'],
  'it never reaches its input': [
    [withTasks({ ...STALLED, starting: true })],
    'starting',
    'Refused. (worker w)',
  ],
  'it retries an error after its start': [[withTasks(STALLED)], 'stalled', 'Refused. (worker w)'],
  'an operator has stopped it': [[{ connector: { state: 'STOPPED' }, tasks: [] }], 'stopped'],
};

for (const [condition, [statuses, state, reason]] of Object.entries(CASES))
  test(`a changed connector is ${state} if ${condition}`, async () => {
    let nowMs = 0;
    let polls = 0;
    const call = async (): Promise<unknown> => {
      const status = statuses[polls++] ?? statuses.at(-1);
      if (status instanceof Error) throw status;
      return status;
    };
    const [outcome] = await waitForConnectors({
      worker: { call },
      names: ['shop'],
      changed: new Set(['shop']),
      timeoutMs: 60_000,
      monotonic: () => nowMs,
      sleep: async (ms) => void (nowMs += ms),
      onDelay: () => {},
    });
    assert.deepEqual([outcome?.state, outcome?.reason], [state, reason]);
  });
