// Runs one test file in its own process, with a timeout, and captures its output.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { root } from '../harness/install-cache.ts';
import type { StartedCluster } from './clusters.ts';

/** The maximum number of output characters to show for a failed file. */
const MAX_OUTPUT_CHARS = 6000;

export interface FileResult {
  readonly ok: boolean;
  readonly passed: number;
  readonly skipped: number;
  /** The exit reason and output of a failed file. Empty on success. */
  readonly failureOutput: string;
}

/**
 * @param file the path relative to the repository root
 * @param cluster undefined if the file starts its own brokers
 */
export function runFile(
  file: string,
  cluster: StartedCluster | undefined,
  limitMs: number,
): Promise<FileResult> {
  const clusterEnv =
    cluster === undefined ? {} : { MOLDAU_TEST_BROKERS: cluster.bootstrap, MOLDAU_TEST_KIND: cluster.kind };
  const options = ['--import=./tools/own-imports.ts', '--expose-gc', '--test', '--test-reporter=spec'];
  const child = spawn(process.execPath, [...options, file], {
    cwd: root,
    env: {
      ...process.env,
      NODE_COMPILE_CACHE: join(root, 'node_modules', '.cache', 'moldau-compile'),
      ...clusterEnv,
    },
    stdio: ['ignore', 'pipe', 'pipe'],
    // Use a separate process group, so that we can also kill the child processes of the test.
    detached: true,
  });
  let output = '';
  const capture = (bytes: Buffer): void => {
    output += bytes.toString();
  };
  child.stdout.on('data', capture);
  child.stderr.on('data', capture);
  let timedOut = false;
  const killGroup = (): void => {
    try {
      process.kill(-(child.pid ?? 0), 'SIGKILL');
    } catch {
      // The process group has already exited.
    }
  };
  const timer = setTimeout(() => {
    timedOut = true;
    killGroup();
  }, limitMs);
  process.once('exit', killGroup);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      process.off('exit', killGroup);
      const passed = summaryCount(output, 'pass');
      const skipped = summaryCount(output, 'skipped');
      const ok = code === 0 && !timedOut && passed + skipped > 0;
      const exitReason = timedOut
        ? `timed out after ${limitMs / 1000} s`
        : `exited with ${signal ?? `status ${code}`}`;
      resolve({
        ok,
        passed,
        skipped,
        failureOutput: ok ? '' : `${exitReason}\n${output.trim().slice(-MAX_OUTPUT_CHARS)}`,
      });
    });
  });
}

/** Reads a count from the node:test summary, for example `ℹ pass 3`. */
function summaryCount(output: string, name: string): number {
  return Number(new RegExp(`^\\S+ ${name} (\\d+)$`, 'm').exec(output)?.[1] ?? 0);
}
