// Starts a Moldau process for a test run, on a free port and with a temporary data directory.
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startClusterAsMoldau } from '../cluster/start-cluster.ts';
import { freePorts } from '../crash/free-ports.ts';
import { root } from './cache-folder.ts';
import { ChangeNotifier, until } from './deadline.ts';

export interface MoldauProcess {
  /** The `host:port[,host:port...]` list from the READY line. */
  readonly bootstrap: string;
  readonly pid: number;
  /** Time from spawn to READY. */
  readonly readyMs: number;
  /** Returns the last 8,000 characters of stderr. */
  log(): string;
  /** Returns a description of the exit, or undefined while the process is running. */
  exited(): string | undefined;
  /** Sends SIGTERM, then SIGKILL after 10 s, and removes the data. Resolves to a description of the exit. */
  stop(): Promise<string>;
}

/**
 * Starts Moldau with additional `serve` flags, such as `['--brokers', '3']`.
 * @param cluster start three processes on PostgreSQL and an S3 store, each with the flags
 */
export async function startMoldau(flags: readonly string[] = [], cluster = false): Promise<MoldauProcess> {
  if (cluster) return await startClusterAsMoldau(flags);
  const data = await mkdtemp(join(tmpdir(), 'moldau-test-'));
  const brokers = flags.includes('--brokers') ? Number(flags[flags.indexOf('--brokers') + 1]) : 1;
  const listen = `127.0.0.1:${await freePorts(brokers)}`;
  const started = performance.now();
  const child = spawn(
    process.execPath,
    [
      join(root, 'tools', 'run.mjs'),
      'packages/cli/src/main.ts',
      'serve',
      '--listen',
      listen,
      '--data',
      data,
      ...flags,
    ],
    { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] },
  );
  const changes = new ChangeNotifier();
  let bootstrap = '';
  let log = '';
  let exited: string | undefined;
  createInterface({ input: child.stdout }).on('line', (line) => {
    const ready = /^READY (\S+)/.exec(line);
    if (ready?.[1] === undefined) return;
    bootstrap = ready[1];
    changes.notify();
  });
  child.stderr.on('data', (bytes: Buffer) => {
    log = (log + bytes.toString()).slice(-8000);
  });
  const ended = new Promise<string>((resolve) => {
    const end = (exit: string): void => {
      exited ??= exit;
      changes.fail(new Error(`moldau ${exit}: ${log}`));
      resolve(exited);
    };
    child.on('error', (error) => end(`failed to start (${error.message})`));
    child.on('close', (code, signal) =>
      end(signal === null ? `ended with status ${code}` : `ended by ${signal}`),
    );
  });
  const stop = async (): Promise<string> => {
    child.kill('SIGTERM');
    const timer = setTimeout(() => child.kill('SIGKILL'), 10_000);
    const exit = await ended;
    clearTimeout(timer);
    await rm(data, { recursive: true, force: true });
    return exit;
  };
  try {
    await until([changes], 'moldau to be ready', () => bootstrap !== '');
  } catch (error) {
    await stop();
    throw error;
  }
  const readyMs = performance.now() - started;
  return { bootstrap, pid: child.pid ?? 0, readyMs, log: () => log, exited: () => exited, stop };
}

/** Allocates one port outside the ephemeral range. */
export function freePort(): Promise<number> {
  return freePorts(1);
}
