// A control client that measures request latency. One runs against the attacked broker and one against an
// idle broker, which separates the attack's effect from machine load.
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { LatencyReport } from './control-client-process.ts';

export class ControlClient {
  readonly #process: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#process = child;
  }

  /** Resolves once the client has received its first response. */
  static async start(port: number, pid: number): Promise<ControlClient> {
    const child = fork(join(import.meta.dirname, 'control-client-process.ts'), [String(port), String(pid)]);
    await once(child, 'message');
    return new ControlClient(child);
  }

  /** Returns the latencies since the previous call. */
  async latencies(): Promise<LatencyReport> {
    this.#process.send('waits');
    const [latencies] = (await once(this.#process, 'message')) as [LatencyReport];
    return latencies;
  }

  stop(): void {
    this.#process.kill('SIGKILL');
  }
}
