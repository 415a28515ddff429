// Runs a Java server as a child process and detects its startup from its log.
import { spawn, type ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { Changing, until } from '../deadline.ts';

/** Number of log characters kept for error messages. */
const KEPT = 2000;
/** Generous, because a JVM starts slowly on a busy machine. */
const START_MS = 120_000;

export class JavaServer {
  readonly #child: ChildProcess;
  readonly #ended: Promise<void>;

  private constructor(child: ChildProcess, ended: Promise<void>) {
    this.#child = child;
    this.#ended = ended;
  }

  /**
   * Resolves when a line on stderr contains `started`. Rejects if the server exits first.
   * @param name the server's name in error messages
   */
  static async start(
    name: string,
    java: string,
    args: readonly string[],
    started: string,
  ): Promise<JavaServer> {
    const child = spawn(java, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    const changing = new Changing();
    let runs = false;
    let log = '';
    createInterface({ input: child.stderr }).on('line', (line) => {
      log = `${log}\n${line}`.slice(-KEPT);
      runs ||= line.includes(started);
      changing.changed();
    });
    const ended = new Promise<void>((resolve) => {
      child.on('close', () => {
        changing.fail(new Error(`${name} exited: ${log}`));
        resolve();
      });
    });
    const server = new JavaServer(child, ended);
    try {
      await until(
        [changing],
        `${name} to start`,
        () => runs,
        () => log,
        START_MS,
      );
    } catch (error) {
      await server.end('SIGKILL');
      throw error;
    }
    return server;
  }

  /** Stops the server: gracefully with SIGTERM, or abruptly with SIGKILL. */
  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#child.kill(signal);
    await this.#ended;
  }
}
