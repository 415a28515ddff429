import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { CaseResult } from '../harness/suite.ts';
import { type Outcome, runSteps } from './run-steps.ts';
import type { StepResult } from './step-process.ts';
import type { Step, Tier } from './tiers.ts';

const step = (command: string, tier: Tier, seconds = 1): Step => ({
  suite: '',
  tier,
  command,
  seconds,
  installs: [],
});
const wrong = (replay: string): CaseResult => ({ name: replay, status: 'failed', ms: 0, replay });
const timedOut = (replay: string): CaseResult => ({ ...wrong(replay), timedOut: true });
const failing = (...cases: CaseResult[]): Partial<StepResult> => ({
  failure: 'status 1',
  report: { suite: '', cases },
});

/** Returns when each command ran, as "COMMAND START-END" in seconds, and the outcomes. */
async function run(
  steps: readonly Step[],
  results: Record<string, Partial<StepResult>> = {},
  install?: Step,
) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const seconds = (): number => scheduler.clock.monotonic() / 1000;
  const timeline: string[] = [];
  const outcomes: Outcome[] = [];
  await scheduler.run(
    runSteps(steps, {
      install,
      async run({ seconds: duration }, command, yields) {
        const index = timeline.push(`${command} ${seconds()}-`) - 1;
        const wasLow = !yields.aborted;
        await sleep(scheduler.clock, 1000 * duration);
        timeline[index] += `${seconds()}${wasLow ? (yields.aborted ? ' raised' : ' low') : ''}`;
        return { command, ms: 0, cpuMs: 0, log: '', ...results[command] };
      },
      onOutcome: (outcome) => outcomes.push(outcome),
    }),
  );
  const passed = outcomes.filter(({ hasPassed }) => hasPassed).map((outcome) => outcome.step.command);
  return { timeline, passed };
}

test('installs first, runs two real-time steps at once, and fills the cores at a low priority', async () => {
  const realTime = [step('a', 'ci', 9), step('b', 'wide', 4), step('c', 'ci', 3)];
  const deterministic = [step('quick', 'quick', 2), step('x', 'slow', 6), step('y', 'slow', 20)];
  const { timeline } = await run([...realTime, ...deterministic], {}, step('install', 'ci', 2));
  assert.deepEqual(timeline, [
    'install 0-2',
    'x 0-6 low',
    'a 2-11',
    'b 2-6',
    'y 6-26 raised',
    'c 6-9',
    'quick 11-13',
  ]);
});

test('a deterministic step waits for the installation if it needs one', async () => {
  const quick: Step = { ...step('quick', 'quick'), installs: ['postgres'] };
  assert.deepEqual((await run([quick], {}, step('install', 'ci', 2))).timeline, ['install 0-2', 'quick 2-3']);
});

test('lowers no priority if no step needs real time', async () => {
  assert.deepEqual((await run([step('x', 'slow')])).timeline, ['x 0-1']);
});

test('repeats each case that timed out once, alone, after all steps', async () => {
  const steps = [step('a', 'ci'), step('b', 'ci'), step('c', 'ci', 5)];
  const { timeline, passed } = await run(steps, {
    a: failing(timedOut('a1'), timedOut('a2')),
    b: failing(timedOut('b1')),
    b1: failing(timedOut('b1')),
  });
  assert.deepEqual(timeline.slice(2), ['c 1-6', 'a1 6-7', 'a2 7-8', 'b1 8-9']);
  assert.deepEqual(passed, ['c', 'a']);
});

for (const [failure, result] of Object.entries({
  'a wrong result': failing(wrong('a1')),
  'a timeout beside a wrong result': failing(timedOut('a1'), wrong('a2')),
  'a failure without a case': failing(),
  'a timeout in a step that then hung': { ...failing(timedOut('a1')), failure: 'no output for 1 s' },
  'four timeouts': failing(...['a1', 'a2', 'a3', 'a4'].map(timedOut)),
}))
  test(`does not repeat ${failure}, and still runs the other steps`, async () => {
    const { timeline, passed } = await run([step('a', 'slow'), step('b', 'slow')], { a: result });
    assert.deepEqual({ commands: timeline.length, passed }, { commands: 2, passed: ['b'] });
  });
