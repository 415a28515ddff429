// Starts the benchmark's child processes: servers, load generators and build steps. Each leads a new process
// group, so that stopping it also stops its descendants (npm starts node, and the Kafka script starts a JVM).
//
// Invariants:
// - No child outlives the benchmark. `killAll` is synchronous and runs on every exit path, including Ctrl-C.
// - Every wait has a timeout.
import { spawn } from 'node:child_process';
import { basename } from 'node:path';

/** A process's exit code, or the signal that terminated it. */
export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A running process and its process group. */
export interface Child {
  readonly pid: number;
  /** The `performance.now()` time of the spawn. */
  readonly spawnedAt: number;
  readonly exited: Promise<Exit>;
  /** Returns the end of its stdout and stderr, for error messages. */
  tail(): string;
  /** Sends SIGTERM to the group, then SIGKILL after `graceMs`. Resolves when the process has exited. */
  stop(graceMs?: number): Promise<void>;
}

/** A command failed or timed out. The message includes the end of its output. */
export class CommandFailed extends Error {
  override readonly name = 'CommandFailed';
  readonly code = 'COMMAND_FAILED';
}

export interface SpawnOptions {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly onStdout?: (text: string) => void;
}

const TAIL_BYTES = 4_000;
const STOP_GRACE_MS = 15_000;
const groups = new Set<number>();

function killGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal);
  } catch (error) {
    // ESRCH means that the whole group has already exited.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** Kills all remaining process groups. It is synchronous, so an exit handler can call it. */
export function killAll(): void {
  for (const pid of groups) killGroup(pid, 'SIGKILL');
  groups.clear();
}

/** Starts a process. If the spawn fails, `exited` rejects. */
export function startChild(command: readonly string[], options: SpawnOptions = {}): Child {
  const [file, ...args] = command;
  if (file === undefined) throw new CommandFailed('an empty command cannot be started');
  const spawnedAt = performance.now();
  const child = spawn(file, args, {
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
    ...(options.env === undefined ? {} : { env: options.env }),
  });
  let tail = '';
  const appendTail = (text: string) => {
    tail = (tail + text).slice(-TAIL_BYTES);
  };
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    appendTail(text);
    options.onStdout?.(text);
  });
  child.stderr.setEncoding('utf8').on('data', appendTail);
  const exited = new Promise<Exit>((resolve, reject) => {
    child.once('error', (cause) =>
      reject(new CommandFailed(`cannot start ${file}: ${cause.message}`, { cause })),
    );
    // Use 'close' instead of 'exit', so that all output has been read.
    child.once('close', (code, signal) => resolve({ code, signal }));
  });
  exited.catch(() => {});
  const pid = child.pid ?? -1;
  if (pid > 0) groups.add(pid);
  const hasExited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  return {
    pid,
    spawnedAt,
    exited,
    tail: () => tail.trim(),
    async stop(graceMs = STOP_GRACE_MS) {
      if (pid < 0) return;
      if (child.exitCode === null && child.signalCode === null) {
        killGroup(pid, 'SIGTERM');
        const killTimer = setTimeout(() => killGroup(pid, 'SIGKILL'), graceMs);
        await hasExited;
        clearTimeout(killTimer);
      }
      killGroup(pid, 'SIGKILL');
      groups.delete(pid);
    },
  };
}

/**
 * Runs a command to completion and returns its stdout. Rejects on a non-zero exit status or after
 * `timeoutMs`.
 */
export async function run(
  command: readonly string[],
  options: SpawnOptions & { readonly timeoutMs: number },
): Promise<string> {
  let stdout = '';
  const child = startChild(command, {
    ...options,
    onStdout(text) {
      stdout += text;
      options.onStdout?.(text);
    },
  });
  let timedOut = false;
  const timer = setTimeout(() => {
    timedOut = true;
    killGroup(child.pid, 'SIGKILL');
  }, options.timeoutMs);
  try {
    const { code, signal } = await child.exited;
    if (timedOut)
      throw new CommandFailed(failureMessage(command, `took more than ${options.timeoutMs / 1000} s`, child));
    if (code !== 0)
      throw new CommandFailed(failureMessage(command, `ended with ${signal ?? `exit code ${code}`}`, child));
    return stdout;
  } finally {
    clearTimeout(timer);
    await child.stop(0);
  }
}

/** Returns a command's short name, skipping `taskset` and naming the tool class for a JVM. */
function programName(command: readonly string[]): string {
  const words = command[0] === 'taskset' ? command.slice(3) : command;
  const tool = words.find((word) => word.startsWith('org.apache.kafka.tools.'));
  return tool?.split('.').at(-1) ?? basename(words[0] ?? '');
}

function failureMessage(command: readonly string[], problem: string, child: Child): string {
  // The first line goes into the published report, so it must not contain local paths.
  return `${programName(command)} ${problem}.\n${command.join(' ')}\nThe end of its output:\n${child.tail()}`;
}
