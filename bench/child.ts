// Starts the benchmark's child processes: servers, load generators and build steps. Each leads a new process
// group, so that stopping it also stops its descendants (npm starts node, and the Kafka script starts a JVM).
//
// Invariants:
// - No child outlives the benchmark. `killAll` is synchronous and runs on every exit path, including Ctrl-C.
// - Every wait has a timeout.
import { rmSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { ProgramProcess } from '@moldau/runtime/test-support';

/** A process's exit code, or the signal that terminated it. */
interface Exit {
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
  /** Requires `keepStdin`. */
  writeLine(line: string): void;
  /** Sends SIGTERM to the group, then SIGKILL after `graceMs`. Resolves when the process has exited. */
  stop(graceMs?: number): Promise<void>;
}

export interface SpawnOptions {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  readonly onStdout?: (text: string) => void;
  /** Receives each line of stdout. */
  readonly onLine?: (line: string) => void;
  /** Leaves the process's stdin open. */
  readonly keepStdin?: boolean;
  /** The signal from `killAll`. Use SIGTERM for a process that has to stop daemons. Default: SIGKILL. */
  readonly killSignal?: NodeJS.Signals;
}

const TAIL_BYTES = 4_000;
const STOP_GRACE_MS = 15_000;
const groups = new Map<ProgramProcess, NodeJS.Signals>();

/** Starts a process. If the spawn fails, `exited` rejects. */
export function startChild(command: readonly string[], options: SpawnOptions = {}): Child {
  const [file] = command;
  if (file === undefined) throw new CommandFailed('an empty command cannot be started');
  const spawnedAt = performance.now();
  let tail = '';
  const program = new ProgramProcess({
    name: file,
    command,
    cwd: options.cwd,
    env: options.env,
    group: true,
    onLine: (line) => options.onLine?.(line),
    onOutput(text, stream) {
      tail = (tail + text).slice(-TAIL_BYTES);
      if (stream === 'stdout') options.onStdout?.(text);
    },
  });
  const { child } = program;
  if (options.keepStdin !== true) child.stdin.end();
  groups.set(program, options.killSignal ?? 'SIGKILL');
  const exited = program.exited.then((exit) => {
    if (child.pid === undefined) throw new CommandFailed(`${file} ${exit}`);
    return { code: child.exitCode, signal: child.signalCode };
  });
  exited.catch(() => {});
  return {
    pid: child.pid ?? -1,
    spawnedAt,
    exited,
    tail: () => tail.trim(),
    writeLine: (line) => program.writeLine(line),
    async stop(graceMs = STOP_GRACE_MS) {
      await program.terminate(graceMs);
      // A descendant may have outlived the program.
      program.signal('SIGKILL');
      groups.delete(program);
    },
  };
}

/** A command failed or timed out. The message includes the end of its output. */
export class CommandFailed extends Error {
  override readonly name = 'CommandFailed';
  readonly code = 'COMMAND_FAILED';
}

/** Kills all remaining process groups. It is synchronous, so an exit handler can call it. */
function killAll(): void {
  for (const [program, signal] of groups) program.signal(signal);
  groups.clear();
}

/**
 * Runs a command to completion and returns its stdout. Rejects on a non-zero exit status or after
 * `timeoutMs`. Aborting `signal` kills the command.
 */
export async function run(
  command: readonly string[],
  options: SpawnOptions & { readonly timeoutMs: number; readonly signal?: AbortSignal },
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
    void child.stop(0);
  }, options.timeoutMs);
  const abort = (): void => void child.stop(0);
  options.signal?.addEventListener('abort', abort);
  try {
    const { code, signal } = await child.exited;
    if (timedOut)
      throw new CommandFailed(failureMessage(command, `took more than ${options.timeoutMs / 1000} s`, child));
    if (code !== 0)
      throw new CommandFailed(failureMessage(command, `ended with ${signal ?? `exit code ${code}`}`, child));
    return stdout;
  } finally {
    clearTimeout(timer);
    options.signal?.removeEventListener('abort', abort);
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

/** Makes this process kill its children and remove the data directory at exit, also after a signal. */
export function cleanUpAtExit(dataDir: string): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.once(signal, () => {
      process.stderr.write('\nbench: interrupted; stopping servers and load generators\n');
      process.exit(128 + constants.signals[signal]);
    });
  process.on('exit', () => {
    killAll();
    rmSync(dataDir, { recursive: true, force: true });
  });
}
