import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { type LoopOptions, SupervisedLoop } from './supervised-loop.ts';

/** Runs one step for each outcome, and records the time and the status that each step sees. */
async function runSteps(outcomes: readonly string[], options: Partial<LoopOptions> = {}, intervalMs = 0) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock, random } = scheduler;
  const startMs = clock.monotonic();
  const stop = new AbortController();
  const steps: string[] = [];
  const reports: string[] = [];
  const loop = new SupervisedLoop({
    clock,
    random,
    signal: stop.signal,
    backoff: { initial: 100, max: 300, jitter: 0 },
    onStalled: (reason) => reports.push(`stalled: ${reason}`),
    onRecovered: () => reports.push('recovered'),
    ...options,
  });
  const step = async (): Promise<void> => {
    const outcome = outcomes[steps.length];
    steps.push(`${clock.monotonic() - startMs} ${loop.status.reason ?? loop.status.state}`);
    if (outcome === undefined) stop.abort();
    if (outcome !== 'ok') throw new Error(outcome ?? 'aborted');
  };
  await scheduler.run(loop.repeat(step, intervalMs));
  return { steps, reports };
}

test('backs off while a step fails, and starts over after a success', async () => {
  const { steps } = await runSteps(['a', 'a', 'b', 'ok', 'c'], {}, 1000);
  assert.deepEqual(steps, ['0 starting', '100 a', '300 a', '600 b', '1600 running', '1700 c']);
});

test('reports each reason of a stall once, and not the error that an abort causes', async () => {
  const { reports } = await runSteps(['ok', 'a', 'a', 'b', 'ok', 'ok', 'b']);
  assert.deepEqual(reports, ['stalled: a', 'stalled: b', 'recovered', 'stalled: b']);
});

test('reports neither a short stall nor its end', async () => {
  const { reports } = await runSteps(['a', 'a', 'ok', 'b', 'b', 'b', 'ok'], { reportAfter: 3 });
  assert.deepEqual(reports, ['stalled: b', 'recovered']);
});

test('ends with the first error that must not be retried', async () => {
  const retryIf = (error: unknown): boolean => (error as Error).message !== 'fatal';
  await assert.rejects(runSteps(['a', 'fatal', 'ok'], { retryIf }), /fatal/);
});

test('gives up when beforeRetry throws', async () => {
  const beforeRetry = (_error: unknown, delayMs: number, failures: number): void => {
    if (failures === 2) throw new Error(`gave up before ${delayMs} ms`);
  };
  await assert.rejects(runSteps(['a', 'ok', 'a', 'a'], { beforeRetry }), /gave up before 200 ms/);
});

test('returns the result of an attempt that succeeds after the abort', async () => {
  const { clock, random } = SimulatedScheduler.fromSeed(1);
  const stop = new AbortController();
  const open = async (): Promise<string> => {
    stop.abort();
    return 'writer';
  };
  assert.equal(await new SupervisedLoop({ clock, random, signal: stop.signal }).retry(open), 'writer');
});
