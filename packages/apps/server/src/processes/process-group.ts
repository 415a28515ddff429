// Decides when the processes of `--processes` start, restart and stop. It does no I/O. Each process has a
// slot with these states:
//
//   down --> starting --> ready --> stopping --> down
//    ^          |           |
//    +----------+-----------+  the process exits; after startup, it is restarted with backoff
//
// Invariants:
// - A slot has at most one process.
// - Process 0 starts first. It locks the data directory and creates the cluster, so a mistake that affects
//   all processes is reported once, and before the others have changed anything.
// - Until all processes are ready, any exit stops the others and fails the startup.
// - Shutdown reaches the last process within ROLLING_STOP_MS, however many processes there are.
import type { Logger } from '@moldau/broker/logger';
import { backoff, type BackoffPolicy, type JitterSource } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';

const RESTART_BACKOFF: BackoffPolicy = { initial: 250, max: 30_000 };
/** A process that was ready for this long restarts with the initial backoff. */
const STABLE_MS = 60_000;
const PROBE_INTERVAL_MS = 1000;
/**
 * A process that misses this many probes in a row is killed. Counting probes instead of time keeps a pause of
 * the whole machine from killing any process.
 */
const MAX_MISSED_PROBES = 60;
/** Half of the time that `moldau serve` has for its shutdown. The last process gets the other half. */
const ROLLING_STOP_MS = 10_000;
/** After a failed startup, a process that has not stopped within this time is killed. */
const ABORT_TIMEOUT_MS = 5000;

export interface SupervisedProcess {
  readonly pid: number | undefined;
  /** Sends a liveness probe. The response is reported through `onResponse`. */
  probe(): void;
  /** Asks the process to shut down gracefully. */
  stop(): void;
  kill(): void;
}

/** `launch` must not call these synchronously. */
export interface ProcessEvents {
  onReady(): void;
  onResponse(): void;
  /** Called once. `failure` is undefined if the process exited with status 0. */
  onExit(failure: string | undefined): void;
}

export interface SupervisorOptions<Process> {
  readonly count: number;
  readonly launch: (index: number, events: ProcessEvents) => Process;
  /** Called if every process has failed to restart. */
  readonly onAllFailed: (reason: string) => void;
  readonly clock: Clock;
  readonly random: JitterSource;
  readonly logger: Logger;
}

interface Slot<Process> {
  readonly index: number;
  state: 'down' | 'starting' | 'ready' | 'stopping';
  process: Process | undefined;
  restarts: number;
  missedProbes: number;
  /** The number of exits since the process was last stable. */
  failures: number;
  /** True if the previous process exited before it was ready, and no process has become ready since. */
  failedToStart: boolean;
  readyAtMs: number;
  restartTimer: Timer | undefined;
}

export type SlotStatus<Process> = Readonly<
  Pick<Slot<Process>, 'index' | 'state' | 'process' | 'restarts' | 'missedProbes'>
>;

export class Supervisor<Process extends SupervisedProcess> {
  readonly #options: SupervisorOptions<Process>;
  readonly #slots: readonly Slot<Process>[];
  readonly #started = Promise.withResolvers<void>();
  readonly #stopped = Promise.withResolvers<void>();
  #phase: 'startup' | 'running' | 'shutdown' = 'startup';
  /** The first failure during startup or shutdown. */
  #failure: string | undefined;
  #probeTimer: Timer | undefined;
  #stopTimer: Timer | undefined;
  /** The slot that the rolling shutdown is waiting for. */
  #awaited: Slot<Process> | undefined;

  constructor(options: SupervisorOptions<Process>) {
    this.#options = options;
    this.#slots = Array.from({ length: options.count }, (_, index) => ({
      index,
      state: 'down',
      process: undefined,
      restarts: 0,
      missedProbes: 0,
      failures: 0,
      failedToStart: false,
      readyAtMs: 0,
      restartTimer: undefined,
    }));
  }

  get slots(): readonly SlotStatus<Process>[] {
    return this.#slots;
  }

  /** Settles once no process is left, after a shutdown or a failed startup. */
  get stopped(): Promise<void> {
    return this.#stopped.promise;
  }

  /** Resolves when all processes are ready. Rejects with the first failure, once no process is left. */
  start(): Promise<void> {
    this.#launch(this.#slots[0]!);
    this.#scheduleProbes();
    return Promise.race([this.#started.promise, this.#stopped.promise]);
  }

  /**
   * Stops the processes one after another, from the highest number down. Resolves when all have exited, or
   * rejects then if one has failed. The caller limits the total time.
   */
  stop(): Promise<void> {
    if (this.#phase !== 'shutdown') {
      this.#enterShutdown();
      // A process that is starting must not take over the partitions of those that stop.
      for (const slot of this.#slots) if (slot.state === 'starting') this.#stopSlot(slot);
      this.#stopNext();
      this.#finishIfStopped();
    }
    return this.#stopped.promise;
  }

  #launch(slot: Slot<Process>): void {
    slot.state = 'starting';
    slot.missedProbes = 0;
    slot.process = this.#options.launch(slot.index, {
      onReady: () => this.#onReady(slot),
      onResponse: () => void (slot.missedProbes = 0),
      onExit: (failure) => this.#onExit(slot, failure),
    });
  }

  #onReady(slot: Slot<Process>): void {
    if (slot.state !== 'starting') return;
    slot.state = 'ready';
    slot.failedToStart = false;
    slot.readyAtMs = this.#options.clock.monotonic();
    if (this.#phase !== 'startup') return;
    if (slot.index === 0) for (const other of this.#slots.slice(1)) this.#launch(other);
    if (this.#slots.some(({ state }) => state !== 'ready')) return;
    this.#phase = 'running';
    this.#started.resolve();
  }

  #onExit(slot: Slot<Process>, failure: string | undefined): void {
    const wasReady = slot.state === 'ready';
    slot.state = 'down';
    slot.process = undefined;
    const reason = failure ?? 'exit code 0';
    if (this.#phase === 'running') return this.#scheduleRestart(slot, wasReady, reason);
    if (this.#phase === 'startup' || failure !== undefined)
      this.#failure ??= `process ${slot.index}: ${reason}`;
    if (this.#phase === 'startup') this.#abortStartup();
    else if (slot === this.#awaited) this.#stopNext();
    this.#finishIfStopped();
  }

  #scheduleRestart(slot: Slot<Process>, wasReady: boolean, reason: string): void {
    const { clock, random, logger, onAllFailed } = this.#options;
    const wasStable = wasReady && clock.monotonic() - slot.readyAtMs >= STABLE_MS;
    slot.failures = wasStable ? 1 : slot.failures + 1;
    slot.failedToStart = !wasReady;
    const restartInMs = Math.round(backoff(RESTART_BACKOFF, slot.failures, random));
    logger.error(
      { event: 'supervisor.process_exited', process: slot.index, reason, restartInMs },
      'broker process exited unexpectedly, will restart it',
    );
    slot.restartTimer = clock.setTimer(restartInMs, () => {
      slot.restarts += 1;
      this.#launch(slot);
    });
    if (this.#slots.every(({ failedToStart }) => failedToStart)) onAllFailed(reason);
  }

  #scheduleProbes(): void {
    const { clock, logger } = this.#options;
    this.#probeTimer = clock.setTimer(PROBE_INTERVAL_MS, () => {
      for (const slot of this.#slots) {
        if (slot.process === undefined) continue;
        if (slot.missedProbes++ !== MAX_MISSED_PROBES) {
          slot.process.probe();
          continue;
        }
        logger.error(
          { event: 'supervisor.process_unresponsive', process: slot.index, pid: slot.process.pid },
          'broker process does not respond, killing it',
        );
        slot.process.kill();
      }
      this.#scheduleProbes();
    });
  }

  #enterShutdown(): void {
    this.#phase = 'shutdown';
    this.#probeTimer?.cancel();
    for (const { restartTimer } of this.#slots) restartTimer?.cancel();
  }

  #abortStartup(): void {
    this.#enterShutdown();
    for (const slot of this.#slots) if (slot.process !== undefined) this.#stopSlot(slot);
    this.#stopTimer = this.#options.clock.setTimer(ABORT_TIMEOUT_MS, () => {
      for (const { process } of this.#slots) process?.kill();
    });
  }

  /** Stops one process. The next one follows when it has exited or has used up its part of the time. */
  #stopNext(): void {
    const { clock, count } = this.#options;
    this.#stopTimer?.cancel();
    this.#awaited = this.#slots.findLast(({ state }) => state === 'ready');
    if (this.#awaited === undefined) return;
    this.#stopSlot(this.#awaited);
    this.#stopTimer = clock.setTimer(ROLLING_STOP_MS / count, () => this.#stopNext());
  }

  #stopSlot(slot: Slot<Process>): void {
    slot.state = 'stopping';
    slot.process!.stop();
  }

  #finishIfStopped(): void {
    if (this.#slots.some(({ state }) => state !== 'down')) return;
    this.#stopTimer?.cancel();
    if (this.#failure === undefined) this.#stopped.resolve();
    else this.#stopped.reject(new Error(this.#failure));
  }
}
