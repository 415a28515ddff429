// Decides in which order the processes of `--processes` start and stop. Each has a Supervisor, which restarts
// it after a crash. It does no I/O.
//
//   startup --all are ready--> running --stop()--> shutdown
//      +--any exit-------------------------------> shutdown
//
// Invariants:
// - Process 0 starts first. It locks the data directory and creates the cluster, so a mistake that affects
//   all processes is reported once, and before the others have changed anything.
// - Until all processes are ready, any exit stops the others and fails the startup.
// - Shutdown reaches the last process within ROLLING_STOP_MS, however many processes there are.
import type { Logger } from '@moldau/broker/logger';
import type { JitterSource } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import {
  type Crash,
  type ProcessEvents,
  type SupervisedProcess,
  Supervisor,
  type SupervisorPolicy,
} from '../supervisor/supervisor.ts';

const POLICY: SupervisorPolicy = {
  restart: 'automatic',
  backoff: { initial: 250, max: 30_000 },
  stableMs: 60_000,
  probeIntervalMs: 1000,
  maxMissedProbes: 60,
};
/** Half of the time that the server has for its shutdown. The last process gets the other half. */
const ROLLING_STOP_MS = 10_000;
/** By then, the server has given up its shutdown. */
const STOP_TIMEOUT_MS = 20_000;
/** After a failed startup, a process that has not stopped within this time is killed. */
const ABORT_TIMEOUT_MS = 5000;

type Member = SupervisedProcess & { readonly pid: number | undefined };

interface GroupOptions<Process> {
  readonly count: number;
  readonly launch: (index: number, events: ProcessEvents) => Process;
  /** Called if every process has failed to restart. */
  readonly onAllFailed: (reason: string) => void;
  readonly clock: Clock;
  readonly random: JitterSource;
  readonly logger: Logger;
}

export interface SlotStatus<Process> extends Readonly<
  Pick<Supervisor<Member>, 'state' | 'restarts' | 'missedProbes'>
> {
  readonly index: number;
  readonly process: Process | undefined;
}

export class ProcessGroup<Process extends Member> {
  readonly #options: GroupOptions<Process>;
  readonly #supervisors: readonly Supervisor<Process>[];
  /** The slots whose last process exited before it was ready. */
  readonly #failedToStart = new Set<number>();
  readonly #started = Promise.withResolvers<void>();
  readonly #stopped = Promise.withResolvers<void>();
  #phase: 'startup' | 'running' | 'shutdown' = 'startup';
  /** The first failure during startup or shutdown. */
  #failure: string | undefined;
  /** The process that the rolling shutdown is waiting for, and the end of its part of the time. */
  #awaited: { readonly supervisor: Supervisor<Process>; readonly timer: Timer } | undefined;

  constructor(options: GroupOptions<Process>) {
    const { count, clock, random, logger } = options;
    this.#options = options;
    this.#supervisors = Array.from(
      { length: count },
      (_, index) =>
        new Supervisor<Process>({
          policy: POLICY,
          clock,
          random,
          onReady: () => this.#onReady(index),
          onCrash: (crash) => this.#onCrash(index, crash),
          onStopped: (failure) => this.#onStopped(index, failure),
          onUnresponsive: () =>
            logger.error(
              {
                event: 'supervisor.process_unresponsive',
                process: index,
                pid: this.slots[index]!.process!.pid,
              },
              'broker process does not respond, killing it',
            ),
        }),
    );
  }

  get slots(): readonly SlotStatus<Process>[] {
    return this.#supervisors.map(({ state, process, restarts, missedProbes }, index) => ({
      index,
      state,
      process,
      restarts,
      missedProbes,
    }));
  }

  /** Settles once no process is left, after a shutdown or a failed startup. */
  get stopped(): Promise<void> {
    return this.#stopped.promise;
  }

  /** Resolves when all processes are ready. Rejects with the first failure, once no process is left. */
  start(): Promise<void> {
    this.#launch(0);
    return Promise.race([this.#started.promise, this.#stopped.promise]);
  }

  /**
   * Stops the processes one after another, from the highest number down. Resolves when all have exited, or
   * rejects then if one has failed.
   */
  stop(): Promise<void> {
    if (this.#phase !== 'shutdown') {
      this.#phase = 'shutdown';
      // A process that starts or restarts must not take over the partitions of those that stop.
      for (const supervisor of this.#supervisors)
        if (supervisor.state !== 'ready') supervisor.stop(STOP_TIMEOUT_MS);
      this.#stopNext();
      this.#finishIfStopped();
    }
    return this.#stopped.promise;
  }

  #launch(index: number): void {
    this.#supervisors[index]!.start((events) => this.#options.launch(index, events));
  }

  #onReady(index: number): void {
    this.#failedToStart.delete(index);
    if (this.#phase !== 'startup') return;
    if (index === 0) for (let other = 1; other < this.#options.count; other++) this.#launch(other);
    if (this.#supervisors.some(({ state }) => state !== 'ready')) return;
    this.#phase = 'running';
    this.#started.resolve();
  }

  #onCrash(index: number, { reason, wasReady, backoffMs }: Crash): void {
    if (this.#phase !== 'running') {
      const toStop = this.#phase === 'startup' ? this.#supervisors : [this.#supervisors[index]!];
      this.#phase = 'shutdown';
      for (const supervisor of toStop) supervisor.stop(ABORT_TIMEOUT_MS);
      return this.#onStopped(index, reason);
    }
    const { logger, count, onAllFailed } = this.#options;
    logger.error(
      { event: 'supervisor.process_exited', process: index, reason, restartInMs: backoffMs },
      'broker process exited unexpectedly, will restart it',
    );
    if (!wasReady) this.#failedToStart.add(index);
    if (this.#failedToStart.size === count) onAllFailed(reason);
  }

  #onStopped(index: number, failure: string | undefined): void {
    if (failure !== undefined) this.#failure ??= `process ${index}: ${failure}`;
    if (this.#supervisors[index] === this.#awaited?.supervisor) this.#stopNext();
    this.#finishIfStopped();
  }

  /** Stops one process. The next one follows when it has exited or has used up its part of the time. */
  #stopNext(): void {
    const { clock, count } = this.#options;
    this.#awaited?.timer.cancel();
    const supervisor = this.#supervisors.findLast(({ state }) => state === 'ready');
    this.#awaited = supervisor && {
      supervisor,
      timer: clock.setTimer(ROLLING_STOP_MS / count, () => this.#stopNext()),
    };
    supervisor?.stop(STOP_TIMEOUT_MS);
  }

  #finishIfStopped(): void {
    if (this.#supervisors.some(({ state }) => state !== 'down')) return;
    if (this.#failure === undefined) this.#stopped.resolve();
    else this.#stopped.reject(new Error(this.#failure));
  }
}
