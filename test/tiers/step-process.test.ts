// Tier: ci, because it needs Linux.
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { getPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { waitUntil } from '@moldau/runtime/test-support';
import { runStepProcess, type StepProcessOptions } from './step-process.ts';

function start(t: TestContext, script: string, options: Partial<StepProcessOptions> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-step-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'step');
  const env = { NODE: process.execPath, SCRIPT: script, STEP: path };
  const defaults = { path, env, maxSilenceMs: 600_000, yields: AbortSignal.abort() };
  return { path, result: runStepProcess('"$NODE" -e "$SCRIPT"', { ...defaults, ...options }) };
}

describe('runStepProcess', { skip: process.platform !== 'linux' }, () => {
  test("returns the status, the output, the CPU time and the suite's report", async (t) => {
    const script = `while (process.cpuUsage().user < 200_000);
      fs.writeFileSync(process.env.MOLDAU_SUITE_REPORT, '{"cases":[]}');
      console.log('out');
      process.exitCode = 3;`;
    const { failure, log, cpuMs, report } = await start(t, script).result;
    assert.deepEqual([failure, readFileSync(log, 'utf8'), report], ['status 3', 'out\n', { cases: [] }]);
    assert.ok(cpuMs >= 190, `${cpuMs} ms`);
  });

  test('kills a command that prints nothing', async (t) => {
    const { result } = start(t, 'setInterval(() => {}, 1000)', { maxSilenceMs: 1 });
    assert.equal((await result).failure, 'no output for 0.001 s');
  });

  test('restores the low priority of a running command', { skip: process.getuid?.() !== 0 }, async (t) => {
    const yields = new AbortController();
    const script = `fs.writeFileSync(process.env.STEP, String(process.pid));
      setInterval(() => fs.existsSync(process.env.STEP + '.end') && process.exit(), 10);`;
    const { path, result } = start(t, script, { yields: yields.signal });
    const pid = await waitUntil(() => existsSync(path) && (Number(readFileSync(path, 'utf8')) || undefined));
    const low = getPriority(pid);
    yields.abort();
    const restored = getPriority(pid);
    writeFileSync(`${path}.end`, '');
    await result;
    assert.deepEqual([low, restored], [10, 0]);
  });
});
