// The `moldau` command as a child process, with its output, its complaints and how it ended.

import { spawn } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const MAIN = fileURLToPath(new URL('../../../packages/cli/bin/moldau.mjs', import.meta.url));
/** A command that takes longer has hung, in ms. */
const TIME_LIMIT_MS = 60_000;

export interface Ended {
  readonly status: number | null;
  readonly out: string;
  readonly err: string;
}

export interface CommandOptions {
  readonly input?: string | Uint8Array;
  /** Ends the command as Ctrl-C does. */
  readonly interrupt?: AbortSignal;
  /** Called with everything it has written, whenever there is more. */
  readonly onOutput?: (out: string, err: string) => void;
}

/** A runner of commands against these brokers, with profiles of its own. */
export function commandFor(
  brokers: readonly string[],
): (args: readonly string[], options?: CommandOptions) => Promise<Ended> {
  const configuration = mkdtempSync(join(tmpdir(), 'moldau-profiles-'));
  const { MOLDAU_PROFILE: _profile, ...environment } = process.env;
  const env = {
    ...environment,
    MOLDAU_BROKERS: brokers.join(','),
    XDG_CONFIG_HOME: configuration,
    NO_COLOR: '1',
  };
  return (args, options = {}) =>
    new Promise((resolve, reject) => {
      const child = spawn(process.execPath, [MAIN, ...args], {
        env,
        stdio: ['pipe', 'pipe', 'pipe'],
        timeout: TIME_LIMIT_MS,
      });
      const chunks: { out: Buffer[]; err: Buffer[] } = { out: [], err: [] };
      const text = (which: 'out' | 'err'): string => Buffer.concat(chunks[which]).toString();
      for (const which of ['out', 'err'] as const) {
        child[which === 'out' ? 'stdout' : 'stderr'].on('data', (chunk: Buffer) => {
          chunks[which].push(chunk);
          options.onOutput?.(text('out'), text('err'));
        });
      }
      options.interrupt?.addEventListener('abort', () => child.kill('SIGINT'));
      child.once('error', reject);
      child.once('close', (status) => resolve({ status, out: text('out'), err: text('err') }));
      // A command that ended early does not read its input.
      child.stdin.on('error', () => {});
      child.stdin.end(options.input ?? '');
    });
}
