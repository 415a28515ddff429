// Runs a Java server as a child process and detects its startup from its log.
import { spawn, type ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { ChangeNotifier, until } from '../deadline.ts';

/** Number of log characters kept for error messages. */
const MAX_LOG_CHARS = 2000;
/** Generous, because a JVM starts slowly on a busy machine. */
const START_TIMEOUT_MS = 120_000;

export class JavaServer {
  readonly #child: ChildProcess;
  readonly #exited: Promise<void>;

  private constructor(child: ChildProcess, exited: Promise<void>) {
    this.#child = child;
    this.#exited = exited;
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
    const changes = new ChangeNotifier();
    let isRunning = false;
    let log = '';
    createInterface({ input: child.stderr }).on('line', (line) => {
      log = `${log}\n${line}`.slice(-MAX_LOG_CHARS);
      isRunning ||= line.includes(started);
      changes.notify();
    });
    const exited = new Promise<void>((resolve) => {
      child.on('close', () => {
        changes.fail(new Error(`${name} exited: ${log}`));
        resolve();
      });
    });
    const server = new JavaServer(child, exited);
    try {
      await until(
        [changes],
        `${name} to start`,
        () => isRunning,
        () => log,
        START_TIMEOUT_MS,
      );
    } catch (error) {
      await server.stop('SIGKILL');
      throw error;
    }
    return server;
  }

  /** Stops the server: gracefully with SIGTERM, or abruptly with SIGKILL. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#child.kill(signal);
    await this.#exited;
  }
}
