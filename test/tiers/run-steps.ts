// Runs the steps of a tier as child processes, and reports their results.
//
//   DIRECTORY/NN-SUITE.log    the output of one step
//   DIRECTORY/report.json     the status, duration, CPU time, command and cases of each step
//
// Invariants:
// - Every step runs, even if another has failed.
// - A step that hangs is killed with its process group, and fails.
// - The outputs of concurrent steps do not interleave.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { signalGroup } from '@moldau/runtime/test-support';
import type { Measurement } from '../../tools/coverage/measurement.ts';
import { reapedSeconds } from '../harness/process-tree.ts';
import type { Step } from './tiers.ts';

/** Two steps leave a core idle at times. With four, their background loads run longer, which costs CPU. */
const CONCURRENCY = 3;
/** If all steps mostly wait, one more starts: once this many cores have been idle for IDLE_SAMPLE_MS. */
const MIN_IDLE_CORES = 0.5;
const IDLE_SAMPLE_MS = 8000;
/** Shared by all failed steps. */
const MAX_SUMMARY_LINES = 60;
const KILL_AFTER_MS = 30_000;

export interface RunStepsOptions {
  /** The program that gets each step's arguments, with its own first arguments. */
  readonly command: readonly [string, ...string[]];
  /** Receives the logs and the report. It is emptied first. */
  readonly directory: string;
  /** The number of steps that run at a time. Default: CONCURRENCY. */
  readonly concurrency?: number;
  /** Resolves to whether there is CPU time for one more step. Default: measures the machine. */
  readonly hasIdleCpu?: () => Promise<boolean>;
  /** The steps whose coverage is measured. */
  readonly measurements?: ReadonlyMap<Step, Measurement>;
  readonly timeoutMs: (step: Step) => number;
  readonly print: (text: string) => void;
}

interface StepResult {
  readonly suite: string;
  readonly replay: string;
  readonly ms: number;
  /** Omits the processes that no parent waits for, such as services and browser tabs. 0 except on Linux. */
  readonly cpuMs: number;
  /** Why the step failed. Absent if it passed. */
  readonly failure?: string;
  readonly log: string;
  /** The suite's own report. See suite.ts. */
  readonly report?: unknown;
}

/** Returns true if all steps passed. */
export async function runSteps(steps: readonly Step[], options: RunStepsOptions): Promise<boolean> {
  const { directory, print } = options;
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  const startMs = performance.now();
  const startBusyMs = readBusyMs();
  const elapsed = (): string => formatSeconds(performance.now() - startMs);
  const results: StepResult[] = [];
  const run = async (step: Step): Promise<void> => {
    print(`${elapsed()}: starting npm ${step.args.join(' ')}`);
    const number = String(steps.indexOf(step) + 1).padStart(2, '0');
    const result = await runStep(step, join(directory, `${number}-${step.suite}`), options);
    results.push(result);
    print(`\n=== ${result.replay}\n${readFileSync(result.log, 'utf8')}${formatResult(result)}`);
    writeFileSync(join(directory, 'report.json'), `${JSON.stringify({ steps: results }, undefined, 2)}\n`);
  };
  await schedule(steps, run, options);

  const failed = results.filter(({ failure }) => failure !== undefined);
  const total = `${elapsed()}  ${formatSeconds(readBusyMs() - startBusyMs)} CPU  on the whole machine`;
  print(`\n${results.map(formatResult).join('\n')}\ntotal   ${total}`);
  print(`${results.length - failed.length} passed, ${failed.length} failed`);
  for (const { replay, log } of failed) {
    const summary = summarizeFailure(readFileSync(log, 'utf8'), MAX_SUMMARY_LINES / failed.length);
    print(`\n=== ${replay}, from ${log}\n${summary.join('\n')}`);
  }
  return failed.length === 0;
}

async function schedule(
  steps: readonly Step[],
  run: (step: Step) => Promise<void>,
  { concurrency = CONCURRENCY, hasIdleCpu = measureIdleCpu }: RunStepsOptions,
): Promise<void> {
  const running = new Set<Promise<false>>();
  for (const step of steps) {
    for (let isIdle = false; !isIdle && running.size >= concurrency;)
      isIdle = await Promise.race([...running, ...(running.size === concurrency ? [hasIdleCpu()] : [])]);
    const ended = run(step).then((): false => {
      running.delete(ended);
      return false;
    });
    running.add(ended);
  }
  await Promise.all(running);
}

async function measureIdleCpu(): Promise<boolean> {
  const readIdleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const beforeMs = readIdleMs();
  await delay(IDLE_SAMPLE_MS, undefined, { ref: false });
  return readIdleMs() - beforeMs >= MIN_IDLE_CORES * IDLE_SAMPLE_MS;
}

async function runStep(step: Step, path: string, options: RunStepsOptions): Promise<StepResult> {
  const [log, reportFile] = [`${path}.log`, `${path}.json`];
  const [program, ...args] = options.command;
  const measurement = options.measurements?.get(step);
  const startMs = performance.now();
  // A pipe would stay open as long as the services that the step has started.
  const output = openSync(log, 'w');
  const child = spawn(program, [...args, ...step.args], {
    detached: true,
    stdio: ['ignore', output, output],
    env: { ...process.env, ...measurement?.start(), MOLDAU_SUITE_REPORT: reportFile },
  });
  closeSync(output);
  const stop = (): void => signalGroup(child.pid!, 'SIGTERM');
  process.once('exit', stop);
  let failure: string | undefined;
  const timer = setTimeout(() => {
    failure = `timed out after ${options.timeoutMs(step) / 1000} s`;
    stop();
    setTimeout(() => signalGroup(child.pid!, 'SIGKILL'), KILL_AFTER_MS).unref();
  }, options.timeoutMs(step));
  const [status, signal] = (await once(child, 'exit')) as [number | null, string | null];
  clearTimeout(timer);
  process.off('exit', stop);
  if (status !== 0) failure ??= signal ?? `status ${status}`;
  try {
    measurement?.finish(failure === undefined);
  } catch (error) {
    options.print(`Cannot measure the coverage of npm ${step.args.join(' ')}: ${String(error)}`);
  }
  return {
    suite: step.suite,
    replay: `npm ${step.args.join(' ')}`,
    ms: Math.round(performance.now() - startMs),
    cpuMs: takeReapedMs(),
    ...(failure !== undefined && { failure }),
    log,
    report: existsSync(reportFile) ? JSON.parse(readFileSync(reportFile, 'utf8')) : undefined,
  };
}

const readBusyMs = (): number =>
  cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0);

let reportedSeconds = 0;

/** Returns the CPU time of the child processes that have exited since the last call. */
function takeReapedMs(): number {
  const before = reportedSeconds;
  reportedSeconds = reapedSeconds([process.pid]);
  return Math.round(1000 * (reportedSeconds - before));
}

const formatSeconds = (ms: number): string => `${(ms / 1000).toFixed(0).padStart(4)} s`;

function formatResult({ failure, ms, cpuMs, replay }: StepResult): string {
  const line = `${formatSeconds(ms)}  ${formatSeconds(cpuMs)} CPU  ${replay}`;
  return failure === undefined ? `ok      ${line}` : `FAILED  ${line} (${failure})`;
}

/**
 * Returns about `maxLines` lines of a log at most: those that mention a failure, an assertion's values, the
 * list of failed tests from node:test, and the last lines, where a suite reports why it stopped.
 */
function summarizeFailure(log: string, maxLines: number): string[] {
  const lines = log.split('\n').filter((line) => !/^\s*$|^\s+at .*[:(]/.test(line));
  const last = lines.splice(-Math.min(6, Math.ceil(maxLines / 2)));
  let isInList = false;
  const mentions = lines.filter((line) => {
    // The client suite prints one status line per file, followed by the file's output if it failed.
    if (/^(?:ok|skip|FAILED|===) /.test(line)) isInList = false;
    isInList ||= line.includes('✖ failing tests:') || /^FAILED .*Error.*:$/.test(line);
    return isInList || /^(?:FAIL|fail|DIFFERENT|NO LONGER DIFFERENT) |FAILED|[a-z]Error[: ]/.test(line);
  });
  const omitted = mentions.splice(Math.max(0, maxLines - last.length)).length;
  return [...mentions, ...(omitted > 0 ? [`[${omitted} more lines]`] : []), ...last].map((line) =>
    line.slice(0, 500),
  );
}
