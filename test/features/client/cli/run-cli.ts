// Runs the `moldau` CLI as a child process and captures its output and exit status.

import { spawn } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CLI } from '../../../harness/serve-command.ts';

/** A command that runs longer than this is considered hung. */
const TIMEOUT_MS = 300_000;

export interface CommandResult {
  readonly status: number | null;
  readonly out: string;
  readonly err: string;
}

export interface CommandOptions {
  readonly input?: string | Uint8Array;
  /** Sends SIGINT when aborted, like Ctrl-C. */
  readonly interrupt?: AbortSignal;
  /** Called with all output so far, whenever more arrives. */
  readonly onOutput?: (out: string, err: string) => void;
}

/** Returns a function that runs CLI commands against these brokers, with an isolated profile directory. */
export function createCli(
  brokers: readonly string[],
): (args: readonly string[], options?: CommandOptions) => Promise<CommandResult> {
  const configuration = mkdtempDisposableSync(join(tmpdir(), 'moldau-profiles-'));
  process.once('exit', () => configuration.remove());
  const { MOLDAU_PROFILE: _profile, ...environment } = process.env;
  const env = {
    ...environment,
    MOLDAU_BROKERS: brokers.join(','),
    XDG_CONFIG_HOME: configuration.path,
    NO_COLOR: '1',
  };
  return (args, options = {}) =>
    new Promise((resolve, reject) => {
      const child = spawn(process.execPath, [CLI, ...args], {
        env,
        stdio: ['pipe', 'pipe', 'pipe'],
        timeout: TIMEOUT_MS,
      });
      const chunks: { out: Buffer[]; err: Buffer[] } = { out: [], err: [] };
      const text = (stream: 'out' | 'err'): string => Buffer.concat(chunks[stream]).toString();
      for (const stream of ['out', 'err'] as const) {
        child[stream === 'out' ? 'stdout' : 'stderr'].on('data', (chunk: Buffer) => {
          chunks[stream].push(chunk);
          options.onOutput?.(text('out'), text('err'));
        });
      }
      options.interrupt?.addEventListener('abort', () => child.kill('SIGINT'));
      child.once('error', reject);
      child.once('close', (status) => resolve({ status, out: text('out'), err: text('err') }));
      // Ignore EPIPE from a command that exits without reading its input.
      child.stdin.on('error', () => {});
      child.stdin.end(options.input ?? '');
    });
}
