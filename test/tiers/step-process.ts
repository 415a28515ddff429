// Runs one command of a step as a process group, with its output in a file.
//
// Invariant: a command that has printed nothing for too long is killed with its process group, and fails.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readFileSync, watch, writeFileSync } from 'node:fs';
import { signalGroup } from '@moldau/runtime/test-support';
import { reapedSeconds } from '../harness/process-tree.ts';
import type { SuiteReport } from '../harness/suite.ts';

const KILL_AFTER_MS = 30_000;
/** Such a process gets a tenth of a core that another one wants. */
const LOW_PRIORITY = 10;

export interface StepProcessOptions {
  /** The log is PATH.log, and the suite's report PATH.json. */
  readonly path: string;
  /** Added to the environment of this process. */
  readonly env: NodeJS.ProcessEnv;
  readonly maxSilenceMs: number;
  /** While this signal is not aborted, the command has a low priority. */
  readonly yields: AbortSignal;
}

export interface StepResult {
  readonly command: string;
  readonly ms: number;
  /** Omits the processes that no parent waits for, such as services and browser tabs. 0 except on Linux. */
  readonly cpuMs: number;
  /** Why the command failed. Absent if it passed. */
  readonly failure?: string;
  readonly log: string;
  readonly report?: SuiteReport;
}

/** @param command a shell command, whose arguments are already quoted */
export async function runStepProcess(command: string, options: StepProcessOptions): Promise<StepResult> {
  const { path, maxSilenceMs, yields } = options;
  const [log, reportFile] = [`${path}.log`, `${path}.json`];
  const startMs = performance.now();
  // A pipe would stay open as long as the services that the step has started.
  const output = openSync(log, 'w');
  const child = spawn('sh', ['-c', command], {
    detached: true,
    stdio: ['ignore', output, output],
    env: { ...process.env, ...options.env, MOLDAU_SUITE_REPORT: reportFile },
  });
  closeSync(output);
  const exited = once(child, 'exit') as Promise<[number | null, string | null]>;
  const stop = (): void => signalGroup(child.pid!, 'SIGTERM');
  process.once('exit', stop);
  // A step that kept its low priority would starve on a machine that is busy with other work.
  const restorePriority = (): void => setGroupPriority(child.pid!, 0);
  if (!yields.aborted) setGroupPriority(child.pid!, LOW_PRIORITY);
  yields.addEventListener('abort', restorePriority);
  let failure: string | undefined;
  const timer = setTimeout(() => {
    failure = `no output for ${maxSilenceMs / 1000} s`;
    stop();
    setTimeout(() => signalGroup(child.pid!, 'SIGKILL'), KILL_AFTER_MS).unref();
  }, maxSilenceMs);
  const watcher = watch(log, () => failure === undefined && timer.refresh());
  const [status, signal] = await exited;
  watcher.close();
  clearTimeout(timer);
  yields.removeEventListener('abort', restorePriority);
  process.off('exit', stop);
  if (status !== 0) failure ??= signal ?? `status ${status}`;
  return {
    command,
    ms: Math.round(performance.now() - startMs),
    cpuMs: takeReapedMs(),
    ...(failure !== undefined && { failure }),
    log,
    ...(existsSync(reportFile) && { report: JSON.parse(readFileSync(reportFile, 'utf8')) as SuiteReport }),
  };
}

/** A priority only saves time, so a failure is ignored. Only root may raise one. */
function setGroupPriority(pid: number, niceness: number): void {
  spawnSync('renice', [String(niceness), '-g', String(pid)], { stdio: 'ignore' });
  try {
    // Linux can divide the CPU among sessions first, and a detached process starts a session.
    writeFileSync(`/proc/${pid}/autogroup`, String(niceness));
  } catch {
    // The system has no such groups, or the process has exited.
  }
}

let reportedSeconds = 0;

/** Returns the CPU time of the child processes that have exited since the last call. */
function takeReapedMs(): number {
  const before = reportedSeconds;
  reportedSeconds = reapedSeconds([process.pid]);
  return Math.round(1000 * (reportedSeconds - before));
}
