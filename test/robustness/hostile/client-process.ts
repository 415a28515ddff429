// A well-behaved client in a forked process, so that the attacker's work does not delay it. The process sends
// a message when it is ready, and then responds to each request with a report.
import { fork, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';

export class ClientProcess<Request extends string, Report> {
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#child = child;
  }

  static async start<Request extends string, Report>(
    file: string,
    ...args: readonly number[]
  ): Promise<ClientProcess<Request, Report>> {
    const client = new ClientProcess<Request, Report>(
      fork(join(import.meta.dirname, file), args.map(String)),
    );
    await client.#nextMessage();
    return client;
  }

  query(request: Request): Promise<Report> {
    this.#child.send(request);
    return this.#nextMessage();
  }

  stop(): void {
    this.#child.kill('SIGKILL');
  }

  /** Rejects if the process exits first. */
  #nextMessage(): Promise<Report> {
    return new Promise((resolve, reject) => {
      const onExit = (): void => reject(new Error(`${this.#child.spawnargs.join(' ')} has exited`));
      this.#child.once('exit', onExit).once('message', (report) => {
        this.#child.off('exit', onExit);
        resolve(report as Report);
      });
    });
  }
}
