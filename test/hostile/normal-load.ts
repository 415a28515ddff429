// A normal producer and consumer that run during the attacks. They must not be affected.
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

/**
 * `poll` returns the current counts. `check` also stops the producer and verifies every acknowledged record.
 */
export type Request = 'poll' | 'check';

export interface Report {
  readonly acknowledged: number;
  /** Acknowledged records that the group has not read. Must be 0 after `check`. */
  readonly unread: number;
  /** Acknowledged records that are not stored. */
  readonly lost: number;
  /** The first error that the application saw since the previous report. */
  readonly firstError: string | undefined;
}

export class NormalLoad {
  readonly #process: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#process = child;
  }

  /** Resolves once the first record is acknowledged. */
  static async start(port: number): Promise<NormalLoad> {
    const child = fork(join(import.meta.dirname, 'normal-load-process.ts'), [String(port)]);
    await once(child, 'message');
    return new NormalLoad(child);
  }

  async query(request: Request): Promise<Report> {
    this.#process.send(request);
    const [report] = (await once(this.#process, 'message')) as [Report];
    return report;
  }

  stop(): void {
    this.#process.kill('SIGKILL');
  }
}
