// Runs a broker, a client or another test program as a child process, and captures its output.
//
// Invariants:
// - `exited` never rejects, and resolves only after all output has been delivered.
// - The program's stdin closes if this process dies. A program that exits at the end of its input is
//   therefore never orphaned.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { TimeoutError } from './timeout-error.ts';

/** The description of an exit with status 0. */
export const CLEAN_EXIT = 'ended with status 0';

/** Matches the line that `moldau serve` prints, and captures its `host:port[,host:port...]` list. */
export const READY_LINE = /^READY (\S+)/;

/** Includes recovery. It is generous because a busy machine starves the process of CPU. */
const START_TIMEOUT_MS = 300_000;

/** The running programs. A client whose brokers are gone might otherwise never exit. */
const signalsAtExit = new Map<ProgramProcess, NodeJS.Signals>();
process.once('exit', () => {
  for (const [program, signal] of signalsAtExit) program.signal(signal);
});

export interface ProgramOptions {
  /** The program's name in error messages. */
  readonly name: string;
  readonly command: readonly string[];
  readonly cwd?: string | undefined;
  /** Default: the environment of this process. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** Starts a new process group, so that signals also reach the program's descendants. */
  readonly group?: boolean;
  /** Sent to the program when this process exits, unless it is killed by a signal. Default: SIGTERM. */
  readonly signalAtExit?: NodeJS.Signals;
  /** Matches the line on stdout or stderr that `ready` waits for. */
  readonly readyPattern?: RegExp;
  /** Receives each line of stdout. */
  readonly onLine?: (line: string) => void;
  /** Receives each line of stderr. */
  readonly onErrorLine?: (line: string) => void;
  /** Receives all output as it arrives. */
  readonly onOutput?: (text: string, stream: 'stdout' | 'stderr') => void;
  /** Called if the program exits before `stop`, `terminate` or `kill` was called. */
  readonly onFailure?: (error: Error) => void;
  /** A file to which the program's stderr is appended. */
  readonly logFile?: string | undefined;
}

export class ProgramProcess {
  readonly name: string;
  readonly child: ChildProcessWithoutNullStreams;
  /** Resolves to a description of the exit, such as `ended by SIGKILL`. */
  readonly exited: Promise<string>;
  readonly #isGroup: boolean;
  readonly #ready = Promise.withResolvers<string | undefined>();
  #exit: string | undefined;
  #stopRequested = false;
  #log = '';
  #lastLine = '';

  constructor(options: ProgramOptions) {
    const { name, cwd, env, group = false, readyPattern, onErrorLine, logFile } = options;
    const [command = '', ...args] = options.command;
    const child = spawn(command, args, { cwd, env, detached: group });
    this.name = name;
    this.child = child;
    this.#isGroup = group;
    signalsAtExit.set(this, options.signalAtExit ?? 'SIGTERM');
    for (const stream of ['stdout', 'stderr'] as const) {
      child[stream].setEncoding('utf8').on('data', (text: string) => {
        if (stream === 'stderr') this.#log = (this.#log + text).slice(-8000);
        options.onOutput?.(text, stream);
      });
    }
    if (logFile !== undefined) child.stderr.pipe(createWriteStream(logFile, { flags: 'a' }));
    const checkReady = (line: string): void => {
      const match = readyPattern?.exec(line);
      if (match) this.#ready.resolve(match[1] ?? line);
    };
    forEachLine(child.stdout, (line) => {
      this.#lastLine = line;
      checkReady(line);
      options.onLine?.(line);
    });
    forEachLine(child.stderr, (line) => {
      checkReady(line);
      onErrorLine?.(line);
    });
    child.stdin.on('error', () => {}); // the 'close' event reports the exit
    this.exited = new Promise((resolve) => {
      const end = (exit: string): void => {
        if (this.#exit !== undefined) return;
        this.#exit = exit;
        signalsAtExit.delete(this);
        this.#ready.resolve(undefined);
        resolve(exit);
        if (!this.#stopRequested)
          options.onFailure?.(new Error(`${name} ${exit}: ${this.#log.slice(-2000)}`));
      };
      child.on('error', (error) => end(`failed to start (${error.message})`));
      child.on('close', (code, signal) =>
        end(signal === null ? `ended with status ${code}` : `ended by ${signal}`),
      );
    });
  }

  /** A description of the exit, or undefined while the program is running. */
  get exit(): string | undefined {
    return this.#exit;
  }

  /** The last 8,000 characters of stderr. */
  get log(): string {
    return this.#log;
  }

  /** The last line on stdout, where test programs print their summary. */
  get lastLine(): string {
    return this.#lastLine;
  }

  /**
   * Resolves to the first capture group of `readyPattern`, or to the whole line if it has none. Rejects if
   * the program exits first. Kills the program if it is not ready within five minutes.
   * @throws TimeoutError in the latter case
   */
  async ready(): Promise<string> {
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      void this.kill();
    }, START_TIMEOUT_MS);
    const result = await this.#ready.promise;
    clearTimeout(timer);
    if (result !== undefined) return result;
    const message = `${this.name} did not become ready and ${this.#exit}:\n${this.#log}`;
    throw timedOut ? new TimeoutError(message) : new Error(message);
  }

  /** Writes a line to the program's stdin. */
  writeLine(line: string): void {
    this.child.stdin.write(`${line}\n`);
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#isGroup && this.child.pid !== undefined) signalGroup(this.child.pid, signal);
    else this.child.kill(signal);
  }

  /** Sends SIGSTOP, and SIGCONT after `ms`. */
  async pause(ms: number): Promise<void> {
    this.signal('SIGSTOP');
    await delay(ms);
    this.signal('SIGCONT');
  }

  /** Sends SIGKILL and waits for the program to exit. */
  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.#waitForExit();
  }

  /** Sends SIGTERM, and SIGKILL after `timeoutMs` if given. Resolves to a description of the exit. */
  terminate(timeoutMs?: number): Promise<string> {
    this.signal('SIGTERM');
    return this.#waitForExit(timeoutMs);
  }

  /** Closes stdin, and sends `signal` after `timeoutMs`. Resolves to a description of the exit. */
  stop(timeoutMs = 60_000, signal?: NodeJS.Signals): Promise<string> {
    this.child.stdin.end();
    return this.#waitForExit(timeoutMs, signal);
  }

  async #waitForExit(timeoutMs?: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<string> {
    this.#stopRequested = true;
    const timer = timeoutMs === undefined ? undefined : setTimeout(() => this.signal(signal), timeoutMs);
    const exit = await this.exited;
    clearTimeout(timer);
    return exit;
  }
}

/** Sends a signal to the process group that `pid` leads, if any of its processes remains. */
export function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    // Windows has no process groups, but ends the children of a process with it.
    process.kill(process.platform === 'win32' ? pid : -pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** node:readline would also end a line at U+2028, which a log line in JSON can contain. */
function forEachLine(text: Readable, onLine: (line: string) => void): void {
  let unfinished = '';
  text.on('data', (chunk: string) => {
    const lines = (unfinished + chunk).split(/\r?\n|\r(?!$)/);
    unfinished = lines.pop()!;
    for (const line of lines) onLine(line);
  });
  text.on('end', () => {
    if (unfinished !== '') onLine(unfinished.replace(/\r$/, ''));
  });
}
