import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { runSteps } from './run-steps.ts';

const HANG = 'setInterval(() => {}, 1000)';

/** Runs each script as a step. */
async function run(t: TestContext, scripts: readonly string[], isIdle = false) {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-steps-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const printed: string[] = [];
  const passed = await runSteps(
    scripts.map((script) => ({ suite: 'x', args: [script], seconds: 1 })),
    {
      command: [process.execPath, '-e'],
      directory,
      concurrency: 1,
      hasIdleCpu: () => (isIdle ? Promise.resolve(true) : new Promise(() => {})),
      timeoutMs: ({ args }) => (args[0] === HANG ? 1 : 600_000),
      print: (text) => printed.push(text),
    },
  );
  const { steps } = JSON.parse(readFileSync(join(directory, 'report.json'), 'utf8')) as {
    steps: { failure?: string; cpuMs: number; report?: unknown }[];
  };
  return { passed, steps, printed };
}

test("passes if every step passes, and includes each suite's report", async (t) => {
  const { passed, steps } = await run(t, ['fs.writeFileSync(process.env.MOLDAU_SUITE_REPORT, "[1]")']);
  assert.equal(passed, true);
  assert.deepEqual(steps[0]!.report, [1]);
});

test("reports a step's CPU time", { skip: process.platform !== 'linux' }, async (t) => {
  const { steps } = await run(t, ['0', 'while (process.cpuUsage().user < 200_000);']);
  assert.ok(steps[1]!.cpuMs >= 190, `${steps[1]!.cpuMs} ms`);
});

test('starts only one more step, and only if a core is idle', async (t) => {
  for (const isIdle of [false, true]) {
    const { printed } = await run(t, ['0', '0', '0'], isIdle);
    const startsBeforeFirstEnd = printed.findIndex((text) => text.includes('==='));
    assert.equal(startsBeforeFirstEnd, isIdle ? 2 : 1);
  }
});

test('runs the remaining steps after one has hung or failed, and summarizes the failure', async (t) => {
  const fail = String.raw`console.log("FAILED seed 7\n" + "noise\n".repeat(99) + "end"); process.exitCode = 3`;
  const { passed, steps, printed } = await run(t, [HANG, fail, '0']);
  assert.equal(passed, false);
  assert.deepEqual(
    steps.map(({ failure }) => failure),
    ['timed out after 0.001 s', 'status 3', undefined],
  );
  assert.match(printed.at(-1)!, /\nFAILED seed 7\n(?:noise\n){5}end$/);
});
