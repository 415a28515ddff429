// Supervises one child process: it detects a crash or a hang, computes the restart backoff, and limits the
// time of a stop. It does no I/O, which is in forked-process.ts. Its owner decides when a process should run:
//
//   processes/process-group.ts       the brokers: always, with an order for startup and shutdown
//   connect/worker-controller.ts     the Connect worker: while there are connectors or requests
//   console/console-relay.ts         the console: while there are requests
//
//   down --start()--> starting --> ready --stop()--> stopping --exit--> down
//    ^                    |          |
//    +--------------------+----------+  any other exit is a crash, and begins a backoff
//
// Invariants:
// - At most one process exists.
// - A supervisor that is down has no timer, other than that of an automatic restart.
import { backoff, type BackoffPolicy, invariant, type JitterSource } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';

export interface SupervisorPolicy {
  /** With `automatic`, the process restarts when the backoff ends. Otherwise the owner starts it. */
  readonly restart: 'automatic' | 'on-demand';
  readonly backoff: BackoffPolicy;
  /** Crashes are forgotten if there is no other one for this long after the backoff. */
  readonly stableMs: number;
  readonly probeIntervalMs: number;
  /**
   * A process that misses this many probes in a row is killed. Counting probes instead of time keeps a pause
   * of the whole machine from killing any process.
   */
  readonly maxMissedProbes: number;
}

export interface SupervisedProcess {
  /** Sends a liveness probe. The response is reported through `onResponse`. */
  probe(): void;
  /** Asks the process to shut down gracefully. */
  stop(): void;
  /** @param reason becomes the failure of the exit */
  kill(reason: string): void;
}

/** A launcher must not call these synchronously. */
export interface ProcessEvents {
  readonly onReady: () => void;
  readonly onResponse: () => void;
  /**
   * Called once.
   * @param failure undefined if the process exited with status 0
   * @param output the end of its stderr
   */
  readonly onExit: (failure: string | undefined, output?: string) => void;
}

export type Launcher<Process> = (events: ProcessEvents) => Process;

export interface Crash {
  readonly reason: string;
  readonly output: string | undefined;
  readonly wasReady: boolean;
  /** The number of crashes since the process was last stable, including this one. */
  readonly count: number;
  /** A monotonic time. */
  readonly atMs: number;
  readonly backoffMs: number;
}

interface SupervisorOptions {
  readonly policy: SupervisorPolicy;
  readonly clock: Clock;
  readonly random: JitterSource;
  readonly onCrash: (crash: Crash) => void;
  readonly onReady?: () => void;
  /** Called when a process has exited after `stop()`. */
  readonly onStopped?: (failure: string | undefined) => void;
  /** Called before a process is killed because it has missed its probes. */
  readonly onUnresponsive?: () => void;
  /** Called before a process is killed because it has not stopped in time. */
  readonly onStopTimeout?: () => void;
}

export class Supervisor<Process extends SupervisedProcess> {
  state: 'down' | 'starting' | 'ready' | 'stopping' = 'down';
  /** Undefined while the state is `down`. */
  process: Process | undefined;
  missedProbes = 0;
  /** The number of automatic restarts. */
  restarts = 0;
  readonly #options: SupervisorOptions;
  #lastCrash: Crash | undefined;
  /** Each state has one timer: for the next probe, for the deadline of a stop, or for a restart. */
  #timer: Timer | undefined;
  #exited: Promise<void> = Promise.resolve();

  constructor(options: SupervisorOptions) {
    this.#options = options;
  }

  /** The latest crash, until it is forgotten. */
  get crash(): Crash | undefined {
    const { clock, policy } = this.#options;
    const crash = this.#lastCrash;
    return crash && clock.monotonic() < crash.atMs + crash.backoffMs + policy.stableMs ? crash : undefined;
  }

  get isBackingOff(): boolean {
    const crash = this.#lastCrash;
    return crash !== undefined && this.#options.clock.monotonic() < crash.atMs + crash.backoffMs;
  }

  /** Resolves when the current process has exited, or at once if there is none. */
  get exited(): Promise<void> {
    return this.#exited;
  }

  /** Starts a process, even during a backoff. The state must be `down`. */
  start(launch: Launcher<Process>): Process {
    invariant(this.state === 'down', 'a supervisor has at most one process');
    const exited = Promise.withResolvers<void>();
    this.process = launch({
      onReady: () => this.#onReady(),
      onResponse: () => void (this.missedProbes = 0),
      onExit: (failure, output) => {
        exited.resolve();
        this.#onExit(launch, failure, output);
      },
    });
    this.#exited = exited.promise;
    this.state = 'starting';
    this.missedProbes = 0;
    this.#scheduleProbe(this.process);
    return this.process;
  }

  /**
   * Asks the process to stop, or cancels its restart. It has no effect on a process that is already stopping.
   *
   * @param timeoutMs the time after which the process is killed
   */
  stop(timeoutMs: number): void {
    if (this.state === 'stopping') return;
    const { process } = this;
    if (process === undefined) return this.#timer?.cancel();
    this.state = 'stopping';
    this.#setTimer(timeoutMs, () => {
      this.#options.onStopTimeout?.();
      process.kill('it did not stop in time');
    });
    process.stop();
  }

  #onReady(): void {
    if (this.state !== 'starting') return;
    this.state = 'ready';
    this.#options.onReady?.();
  }

  #onExit(launch: Launcher<Process>, failure: string | undefined, output: string | undefined): void {
    const { policy, clock, random, onStopped, onCrash } = this.#options;
    const { state } = this;
    this.state = 'down';
    this.process = undefined;
    this.#timer?.cancel();
    if (state === 'stopping') return onStopped?.(failure);
    const count = (this.crash?.count ?? 0) + 1;
    const backoffMs = Math.round(backoff(policy.backoff, count, random));
    const reason = failure ?? 'exit code 0';
    this.#lastCrash = {
      reason,
      output,
      wasReady: state === 'ready',
      count,
      atMs: clock.monotonic(),
      backoffMs,
    };
    // The timer comes first, so that `onCrash` can cancel it with `stop()`.
    if (policy.restart === 'automatic')
      this.#setTimer(backoffMs, () => {
        this.restarts += 1;
        this.start(launch);
      });
    onCrash(this.#lastCrash);
  }

  #scheduleProbe(process: Process): void {
    const { policy, onUnresponsive } = this.#options;
    this.#setTimer(policy.probeIntervalMs, () => {
      if (this.missedProbes++ < policy.maxMissedProbes) {
        this.#scheduleProbe(process);
        return process.probe();
      }
      onUnresponsive?.();
      process.kill('it stopped responding');
    });
  }

  #setTimer(delayMs: number, callback: () => void): void {
    this.#timer?.cancel();
    this.#timer = this.#options.clock.setTimer(delayMs, callback);
  }
}
