// Runs one test file in its own process, with a timeout, and captures its output.
import { join } from 'node:path';
import { CLEAN_EXIT, ProgramProcess } from '@moldau/runtime/test-support';
import { root } from '../../harness/install-cache.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import type { StartedCluster } from './clusters.ts';

/** The maximum number of output characters to show for a failed file. */
const MAX_OUTPUT_CHARS = 6000;

export interface FileResult {
  readonly ok: boolean;
  readonly passed: number;
  readonly skipped: number;
  /** Every failure is a timeout. A file that exceeds its limit has none, because it may wait for data. */
  readonly timedOut: boolean;
  /** The exit reason and output of a failed file. Empty on success. */
  readonly failureOutput: string;
}

/**
 * @param file the path relative to the repository root
 * @param cluster undefined if the file starts its own brokers
 */
export async function runFile(
  file: string,
  cluster: StartedCluster | undefined,
  limitMs: number,
): Promise<FileResult> {
  const clusterEnv =
    cluster === undefined ? {} : { MOLDAU_TEST_BROKERS: cluster.bootstrap, MOLDAU_TEST_KIND: cluster.kind };
  const reporters = ['spec', import.meta.resolve('./timeout-reporter.ts')];
  const options = [
    '--import=./tools/own-imports.ts',
    ...reporters.flatMap((name) => [`--test-reporter=${name}`, '--test-reporter-destination=stdout']),
  ];
  let output = '';
  const program = new ProgramProcess({
    name: file,
    command: [process.execPath, ...options, file],
    cwd: root,
    env: {
      ...process.env,
      NODE_COMPILE_CACHE: join(root, 'node_modules', '.cache', 'moldau-compile'),
      MOLDAU_POLL_TIMEOUT_MS: String(DEFAULT_TIMEOUT_MS),
      ...clusterEnv,
    },
    // Use a separate process group, so that we can also kill the child processes of the test.
    group: true,
    signalAtExit: 'SIGKILL',
    onOutput: (text) => (output += text),
  });
  const startMs = performance.now();
  const exit = await program.stop(limitMs);
  // End the processes that the test has left running.
  program.signal('SIGKILL');
  const hasHung = performance.now() - startMs >= limitMs;
  const passed = summaryCount(output, 'pass');
  const skipped = summaryCount(output, 'skipped');
  const ok = exit === CLEAN_EXIT && !hasHung && passed + skipped > 0;
  const reason = hasHung ? `did not end within ${limitMs / 1000} s` : exit;
  // A long assertion message can push the names of the failed tests out of the end of the output.
  const failedTests = new Set(output.match(/✖ .*/g));
  const lines = [reason, ...failedTests, output.trim().slice(-MAX_OUTPUT_CHARS)];
  const timeouts = summaryCount(output, 'timeouts');
  const timedOut = !hasHung && timeouts > 0 && timeouts === summaryCount(output, 'errors');
  return { ok, passed, skipped, timedOut, failureOutput: ok ? '' : lines.join('\n') };
}

/** Reads a count from the node:test summary, for example `ℹ pass 3`. */
function summaryCount(output: string, name: string): number {
  return Number(new RegExp(`^\\S+ ${name} (\\d+)$`, 'm').exec(output)?.[1] ?? 0);
}
