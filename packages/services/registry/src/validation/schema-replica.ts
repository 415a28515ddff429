// A read-only copy of the registry's state, which each broker process keeps for validation.
//
//   available --a read fails or takes too long--> unavailable --a read succeeds--> available
//
// Invariants:
// - At most one read runs and one waits, with a pause between them, however many unknown ids clients send.
// - `sync` waits only while the replica is available, and for at most SYNC_TIMEOUT_MS. An outage therefore
//   delays a connection once, and not for each batch.

import { Mutex, sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { SchemaLog } from '../log/schema-log.ts';
import type { RegistryState } from '../state/registry-state.ts';

export const SYNC_TIMEOUT_MS = 5000;
export const READ_PAUSE_MS = 10;

export interface OpenedLog {
  readonly state: RegistryState;
  readonly log: Pick<SchemaLog, 'sync' | 'close'>;
}

/** Reads the whole topic. `onInvalidated` is called if the topic is later deleted or truncated. */
export type OpenLog = (onInvalidated: () => void) => Promise<OpenedLog>;

export class SchemaReplica {
  readonly #open: OpenLog;
  readonly #clock: Clock;
  readonly #reads = new Mutex();
  readonly #closed = new AbortController();
  #opened: OpenedLog | undefined;
  /** The read that has not started yet. Only this one sees everything that precedes a new call of `sync`. */
  #nextRead: Promise<void> | undefined;
  /** Set while the replica is unavailable. */
  #failure: Error | undefined;

  constructor(open: OpenLog, clock: Clock) {
    this.#open = open;
    this.#clock = clock;
  }

  /** Undefined until the topic has been read. */
  get state(): RegistryState | undefined {
    return this.#opened?.state;
  }

  /**
   * Resolves once the state contains every registration that was acknowledged before the call.
   *
   * @throws Error if the topic cannot be read now
   */
  async sync(): Promise<RegistryState> {
    const read = (this.#nextRead ??= this.#scheduleRead());
    if (this.#failure === undefined) await read;
    const { state } = this;
    if (this.#failure !== undefined || state === undefined)
      throw this.#failure ?? new Error('the schemas topic was replaced');
    return state;
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#opened?.log.close();
  }

  /** Resolves when the read has ended or is overdue. `#failure` then shows which. */
  #scheduleRead(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const settle = (failure: Error | undefined): void => {
      this.#failure = failure;
      timer.cancel();
      resolve();
    };
    const timer = this.#clock.setTimer(SYNC_TIMEOUT_MS, () =>
      settle(new Error(`the schemas topic could not be read within ${SYNC_TIMEOUT_MS} ms`)),
    );
    void this.#reads.run(async () => {
      this.#nextRead = undefined;
      await this.#read().then(() => settle(undefined), settle);
      await sleep(this.#clock, READ_PAUSE_MS, this.#closed.signal);
    });
    return promise;
  }

  async #read(): Promise<void> {
    this.#closed.signal.throwIfAborted();
    if (this.#opened !== undefined) return await this.#opened.log.sync();
    this.#opened = await this.#open(() => (this.#opened = undefined));
    if (this.#closed.signal.aborted) await this.#opened.log.close();
  }
}
