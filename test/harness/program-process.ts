// Runs a test program as a child process and forwards its stdout line by line.
//
// The program must exit when its stdin closes. Stdin also closes if this process dies, so no program is
// orphaned.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createWriteStream, type WriteStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

export interface ProgramOptions {
  readonly name: string;
  readonly command: readonly string[];
  readonly onLine?: (line: string) => void;
  /** Called if the program exits unexpectedly. */
  readonly onFailure?: (error: Error) => void;
  /** A file that receives the program's stderr. The last 8,000 characters are also kept in memory. */
  readonly logFile?: string;
  readonly cwd?: string;
}

export class ProgramProcess {
  readonly name: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #exited: Promise<string>;
  readonly #logFile: WriteStream | undefined;
  #stopRequested = false;
  #log = '';
  #lastLine = '';

  constructor(options: ProgramOptions) {
    this.name = options.name;
    const [command = '', ...args] = options.command;
    const child = spawn(command, args, {
      stdio: 'pipe',
      ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
    });
    this.#child = child;
    this.#logFile =
      options.logFile === undefined ? undefined : createWriteStream(options.logFile, { flags: 'a' });
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.#lastLine = line;
      options.onLine?.(line);
    });
    child.stderr.on('data', (bytes: Buffer) => {
      this.#log = (this.#log + bytes.toString()).slice(-8000);
      this.#logFile?.write(bytes);
    });
    child.stdin.on('error', () => {}); // the 'close' event reports the exit
    this.#exited = new Promise((resolve) => {
      const end = (exit: string): void => {
        this.#logFile?.end();
        resolve(exit);
        if (!this.#stopRequested)
          options.onFailure?.(new Error(`${this.name} ${exit}: ${this.#log.slice(-2000)}`));
      };
      child.on('error', (error) => end(`failed to start (${error.message})`));
      child.on('close', (code, signal) =>
        end(signal === null ? `ended with status ${code}` : `ended by ${signal}`),
      );
    });
  }

  /** The last 8,000 characters of stderr. */
  get log(): string {
    return this.#log;
  }

  /** The last line on stdout, where test programs print their summary. */
  get lastLine(): string {
    return this.#lastLine;
  }

  /** Writes a line to the program's stdin. */
  writeLine(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  /** Sends SIGSTOP, and SIGCONT after `ms`. */
  async pause(ms: number): Promise<void> {
    this.#child.kill('SIGSTOP');
    await delay(ms);
    this.#child.kill('SIGCONT');
  }

  /** Sends SIGKILL and waits for the program to exit. */
  async kill(): Promise<void> {
    this.#stopRequested = true;
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  /** Closes stdin, and sends SIGKILL after `timeoutMs`. Resolves to a description of the exit. */
  async stop(timeoutMs = 60_000): Promise<string> {
    this.#stopRequested = true;
    this.#child.stdin.end();
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), timeoutMs);
    const exit = await this.#exited;
    clearTimeout(timer);
    return exit;
  }
}
