// A JVM that runs Kafka's tools sequentially. See ToolRunner.java.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { DeadlineError, DEFAULT_TIMEOUT_MS } from '../deadline.ts';

interface ToolResult {
  readonly status: number;
  readonly output: string;
}

export class ToolRunner {
  readonly #child: ChildProcessWithoutNullStreams;
  /** Pending runs, in request order. */
  readonly #pending: { resolve(result: ToolResult): void; reject(error: Error): void }[] = [];
  readonly #exited: Promise<void>;
  #stderr = '';

  constructor(java: string, args: readonly string[]) {
    const child = spawn(java, [...args, 'ToolRunner'], { stdio: 'pipe' });
    this.#child = child;
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.#pending.shift()?.resolve(JSON.parse(line) as ToolResult);
    });
    child.stderr.on('data', (bytes: Buffer) => {
      this.#stderr = (this.#stderr + bytes.toString()).slice(-2000);
    });
    child.stdin.on('error', () => {}); // the 'close' event reports the exit
    this.#exited = new Promise((resolve) => {
      const onExit = (exit: string): void => {
        for (const pending of this.#pending.splice(0))
          pending.reject(new Error(`the tools' JVM ${exit}: ${this.#stderr}`));
        resolve();
      };
      child.on('error', (error) => onExit(`failed to start (${error.message})`));
      child.on('close', (code, signal) => onExit(`ended with ${signal ?? `status ${code}`}`));
    });
  }

  /** Runs the tool with this class name and returns its output. Rejects if the tool fails or times out. */
  async run(tool: string, args: readonly string[], input: string): Promise<string> {
    const { status, output } = await new Promise<ToolResult>((resolve, reject) => {
      const timer = setTimeout(() => {
        // A late response would be matched to the next request, so the JVM cannot be reused.
        this.#child.kill('SIGKILL');
        reject(new DeadlineError(`${tool} ${args.join(' ')}: timed out after ${DEFAULT_TIMEOUT_MS / 1000} s`));
      }, DEFAULT_TIMEOUT_MS);
      const withTimerCleared = <T>(settle: (value: T) => void) => {
        return (value: T): void => {
          clearTimeout(timer);
          settle(value);
        };
      };
      this.#pending.push({ resolve: withTimerCleared(resolve), reject: withTimerCleared(reject) });
      this.#child.stdin.write(`${JSON.stringify({ tool, args, input })}\n`);
    });
    if (status !== 0) {
      throw new Error(`${tool} ${args.join(' ')} ended with status ${status}: ${output.trim().slice(-2000)}`);
    }
    return output;
  }

  async close(): Promise<void> {
    this.#child.stdin.end();
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), 5000);
    await this.#exited;
    clearTimeout(timer);
  }
}
