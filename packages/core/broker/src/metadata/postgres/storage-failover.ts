// Moves this process's partitions to other brokers while it alone cannot use object storage.
//
//              object storage has failed for one period, and another process can use it
//   leading --------------------------------------------------------------------------> withdrawn
//           <--------------------------------------------------------------------------
//              object storage has worked for one period, or no other broker is left
//
// A withdrawn process keeps its session and responds to clients, but its brokers are not in the metadata.
// The metadata is the only record of that state, so a change whose outcome is unknown needs no handling.
//
// Nothing moves during an outage that affects all processes. The current leaders can still commit small
// writes, whereas a new leader might need object storage to open a partition.
//
// Invariants:
// - The process withdraws only in favor of a process that has just used object storage.
// - A leading process probes object storage only after a request has failed.
import type { Clock, Timer } from '@moldau/runtime';

const STEP_MS = 1000;
/** How long to wait before asking the other processes again, after none could use object storage. */
export const SHARED_OUTAGE_BACKOFF_MS = 30_000;

/** None of the functions rejects. */
export interface StorageFailoverDeps {
  readonly clock: Clock;
  /** How long object storage must fail before the process withdraws, and work before it returns. */
  readonly periodMs: number;
  /** Whether the last request to object storage failed. A successful probe resets it. */
  hasFailed(): boolean;
  /** Resolves to true if object storage works. */
  probe(): Promise<boolean>;
  /** Asks the other processes to probe, and resolves to the broker ids of those that succeeded. */
  findSuccessors(): Promise<readonly number[]>;
  /** Whether this process's brokers are absent from the metadata although it has a session. */
  isWithdrawn(): boolean;
  /** Whether the metadata has any broker. */
  hasBrokers(): boolean;
  /** Removes this process's brokers from the metadata, unless it has lost all the successors. */
  withdraw(successors: readonly number[]): void;
  /** Adds this process's brokers to the metadata again. */
  rejoin(): void;
}

export class StorageFailover {
  readonly #deps: StorageFailoverDeps;
  /** The result of the latest probes, and since when they have had it. Undefined while none is needed. */
  #trend: { readonly works: boolean; readonly sinceMs: number } | undefined;
  #nextQuestionMs = -Infinity;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(deps: StorageFailoverDeps) {
    this.#deps = deps;
    this.#schedule();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    if (this.#isClosed) return;
    this.#timer = this.#deps.clock.setTimer(STEP_MS, () => void this.#step().then(() => this.#schedule()));
  }

  async #step(): Promise<void> {
    const deps = this.#deps;
    if (!deps.isWithdrawn() && !deps.hasFailed()) {
      this.#trend = undefined;
      return;
    }
    const startedMs = deps.clock.monotonic();
    const works = await deps.probe();
    if (this.#trend?.works !== works) this.#trend = { works, sinceMs: startedMs };
    const isLasting = deps.clock.monotonic() - this.#trend.sinceMs >= deps.periodMs;
    if (deps.isWithdrawn()) {
      if ((works && isLasting) || !deps.hasBrokers()) deps.rejoin();
    } else if (!works && isLasting) await this.#withdrawIfAlone();
  }

  async #withdrawIfAlone(): Promise<void> {
    const deps = this.#deps;
    if (deps.clock.monotonic() < this.#nextQuestionMs) return;
    const successors = await deps.findSuccessors();
    if (successors.length === 0) {
      this.#nextQuestionMs = deps.clock.monotonic() + SHARED_OUTAGE_BACKOFF_MS;
      return;
    }
    // A shared outage may have ended between this process's probe and theirs.
    if (!(await deps.probe())) deps.withdraw(successors);
  }
}
