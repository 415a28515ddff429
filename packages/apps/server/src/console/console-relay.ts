// Runs the console in a child process and forwards HTTP requests to it, so that the console cannot delay or
// crash the broker.
//
//   browser ──> the broker's HTTP listener ──> forward() ──loopback──> console-process.ts ──Kafka──> brokers
//
// Invariant: the child runs only between a request and IDLE_TIMEOUT_MS without requests. A request restarts a
// dead one.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Timer } from '@moldau/runtime';
import { NodeRandom } from '@moldau/runtime/node';
import { Supervisor, type SupervisorPolicy } from '../supervisor/supervisor.ts';
import { ConsoleChild, type ConsoleChildOptions, consoleUnavailable } from './console-child.ts';

export const IDLE_TIMEOUT_MS = 15 * 60_000;
/** After a crash, requests fail for this long, so that a crash at startup cannot keep a core busy. */
export const RESTART_DELAY_MS = 1000;
/** A child is killed if it does not start, or does not respond to a probe, within this time. */
export const HANG_TIMEOUT_MS = 120_000;
const PROBE_INTERVAL_MS = 10_000;
/** A child that does not exit within this time is killed. */
const STOP_TIMEOUT_MS = 2000;
const POLICY: SupervisorPolicy = {
  restart: 'on-demand',
  // A person is waiting for the page, so the delay does not grow.
  backoff: { initial: RESTART_DELAY_MS, factor: 1, jitter: 0 },
  stableMs: 0,
  probeIntervalMs: PROBE_INTERVAL_MS,
  maxMissedProbes: HANG_TIMEOUT_MS / PROBE_INTERVAL_MS,
};

export class ConsoleRelay {
  readonly #options: ConsoleChildOptions;
  readonly #supervisor: Supervisor<ConsoleChild>;
  #requests = 0;
  #idleTimer: Timer | undefined;
  #isClosed = false;

  constructor(options: ConsoleChildOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#supervisor = new Supervisor({
      policy: POLICY,
      clock,
      random: new NodeRandom(),
      onCrash: ({ reason, output }) =>
        logger.error({ event: 'console.exited', reason, output }, 'console process exited unexpectedly'),
    });
  }

  /** @throws HttpError 503 if the child fails before it responds */
  async forward(request: IncomingMessage, response: ServerResponse, clientAddress: string): Promise<void> {
    const supervisor = this.#supervisor;
    this.#requests += 1;
    this.#idleTimer?.cancel();
    try {
      if (supervisor.state === 'stopping') await supervisor.exited;
      if (this.#isClosed || supervisor.isBackingOff) throw consoleUnavailable();
      const child =
        supervisor.process ?? supervisor.start((events) => new ConsoleChild(this.#options, events));
      await child.forward(request, response, clientAddress);
    } finally {
      if (--this.#requests === 0 && !this.#isClosed)
        this.#idleTimer = this.#options.clock.setTimer(IDLE_TIMEOUT_MS, () =>
          supervisor.stop(STOP_TIMEOUT_MS),
        );
    }
  }

  /** Resolves when the child has ended its streaming responses and exited. Later requests fail. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#idleTimer?.cancel();
    this.#supervisor.stop(STOP_TIMEOUT_MS);
    return this.#supervisor.exited;
  }
}
