import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { RunReport } from './run-report.ts';
import type { Step } from './tiers.ts';

const STEP: Step = { suite: 'crash', tier: 'ci', command: 'crash', seconds: 1, installs: [] };

/** Returns the summary of a run whose only step has first failed with this log. */
function summarize(
  t: TestContext,
  output: string,
  repeated: readonly string[],
  before: readonly string[] = [],
) {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-report-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const printed: string[] = [];
  const report = new RunReport(directory, (text) => printed.push(text));
  const log = `${report.start(STEP.suite, STEP.command)}.log`;
  writeFileSync(log, output);
  const result = { command: STEP.command, ms: 0, cpuMs: 0, failure: 'status 1', log };
  const repeats = repeated.map((command) => ({ command, ms: 0, cpuMs: 0, log: 'second.log' }));
  report.add({ step: STEP, hasPassed: repeats.length > 0, result, repeats }, before);
  return { hasPassed: report.finish(), text: printed.join('\n') };
}

test('ends with the failures and the last lines of a failed step', (t) => {
  const { hasPassed, text } = summarize(t, `FAILED seed 7\n${'noise\n'.repeat(99)}end`, []);
  assert.equal(hasPassed, false);
  assert.match(text, /\n0 passed, 1 failed\n[^]*\nFAILED seed 7\n(?:noise\n){5}end$/);
});

test('reports a repeated case with its first log, although the run passes', (t) => {
  const { hasPassed, text } = summarize(t, 'FAILED kill: no READY', ['crash --only kill']);
  assert.equal(hasPassed, true);
  assert.match(
    text,
    /FAILED kill: no READY\nTIMED OUT, then passed alone: crash --only kill \(second.log\)$/,
  );
});

test('calls the second report of a case a bug', (t) => {
  assert.match(summarize(t, '', ['kill'], ['kill']).text, /timed out before, so it has a bug/);
});
