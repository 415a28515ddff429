// Runs test files on a few reusable worker processes (test-process.ts).
//
// A file that exits its process or hangs fails, and the remaining files continue in a new process.
// `x.isolated.test.ts` gets its own process, because it tests what a process does for the first time.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { GC_FLAGS } from './gc-flags.ts';
import type { FileReport } from './test-reporter.ts';

/** Many tests wait for a child process or a socket, so even one core gets two processes. */
const PROCESSES = Math.max(2, availableParallelism());

/** How often a file that is still running is named, so that a hang is visible long before its timeout. */
const PROGRESS_INTERVAL_MS = 60_000;

/** The simulated processes of earlier files stay in memory, so a process is replaced at this size. */
const MAX_RESIDENT_BYTES = 1.25 * 2 ** 30;

export interface TestRun {
  /** Absolute, or relative to the repository root. */
  readonly files: readonly string[];
  /** The test timeout. A test that exceeds it reports its own failure. */
  readonly timeoutMs: number;
  /** If a file has not reported this long after the timeout, its process is killed. */
  readonly graceMs: number;
  /** Whether a file runs with the clock of test-time.ts. Default: no file does. */
  readonly usesTestTime?: (file: string) => boolean;
  readonly onReport: (file: string, report: FileReport) => void;
}

const root = join(import.meta.dirname, '..', '..');

export async function runTestFiles(run: TestRun): Promise<void> {
  const isIsolated = (file: string): boolean => file.endsWith('.isolated.test.ts');
  const queues = run.files.filter(isIsolated).map((file) => [file]);
  const shared = run.files.filter((file) => !isIsolated(file));
  queues.push(...Map.groupBy(shared, (file) => run.usesTestTime?.(file)).values());
  const worker = async (): Promise<void> => {
    for (;;) {
      const queue = queues.find(({ length }) => length > 0);
      if (queue === undefined) return;
      await runQueue(queue, run);
    }
  };
  await Promise.all(Array.from({ length: PROCESSES }, worker));
}

/** Runs files in one process, until the queue is empty, or the process exits or is too large. */
async function runQueue(
  queue: string[],
  { timeoutMs, graceMs, usesTestTime, onReport }: TestRun,
): Promise<void> {
  const options = [
    ...GC_FLAGS,
    '--import=./tools/own-imports.ts',
    '--import=./tools/test-runner/test-tracking.ts',
    '--test-reporter=./tools/test-runner/test-reporter.ts',
    // Many tests cause failures on purpose.
    '--disable-warning=MoldauWarning',
  ];
  const program = [join(import.meta.dirname, 'test-process.ts'), String(timeoutMs)];
  // These variables would make the child report to an enclosing `node --test` or to a tier's run.
  const env: NodeJS.ProcessEnv = {
    ...process.env,
    NODE_TEST_CONTEXT: undefined,
    MOLDAU_SUITE_REPORT: undefined,
  };
  // The programs that a test starts inherit this variable.
  if (usesTestTime?.(queue[0]!))
    env['NODE_OPTIONS'] = `${env['NODE_OPTIONS'] ?? ''} --import=${import.meta.resolve('./test-time.ts')}`;
  const child = spawn(process.execPath, [...options, '--test-reporter-destination=stdout', ...program], {
    cwd: root,
    env,
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit') as Promise<[number | null, string | null]>;
  let startedAt = 0;
  let file: string | undefined;
  let timer: NodeJS.Timeout | undefined;
  const progress = setInterval(
    () => process.stderr.write(`still running: ${file ?? `process ${child.pid}, after its last file`}\n`),
    PROGRESS_INTERVAL_MS,
  );
  const next = (residentBytes = 0): void => {
    progress.refresh();
    clearTimeout(timer);
    timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs + graceMs);
    startedAt = performance.now();
    file = residentBytes > MAX_RESIDENT_BYTES ? undefined : queue.shift();
    if (file === undefined) child.disconnect();
    else child.send(file);
  };
  child.on('message', (report: FileReport) => {
    onReport(file!, report);
    next(report.residentBytes);
  });
  next();
  const [status, signal] = await exited;
  clearInterval(progress);
  clearTimeout(timer);
  if (file === undefined) return;
  const failure = `✖ ${file}: its process exited with ${signal ?? `status ${status}`}\n`;
  onReport(file, { ms: performance.now() - startedAt, passed: 0, skipped: 0, failures: [failure] });
}
