// Finds out whether another broker with the same tokens (ownership.ts) is running. A snapshot of a running
// broker's volume has the bytes that a crash would have left, so only the store can tell the two apart.
//
// A broker announces itself by creating the next of the objects `presence/0000000001`, ... The owner
// polls the number after its own, and responds to an announcement with another one.
//
//   the owner                 1 ......................... sees 2, creates 3, checks its ownership
//   after a crash or a copy        creates 2, waits ......................... sees 3, leaves the backup alone
//
// Invariants:
// - A broker responds only after it has stored a manifest, and only until it has lost the backup.
// - The conditional write of a manifest decides who owns the backup. A missed response corrupts nothing.
import { sleep } from '@moldau/primitives';
import { type Clock, type ObjectStore, ObjectStoreError } from '@moldau/runtime';

const PREFIX = 'presence/';
/** How many intervals the owner has to respond. */
const RESPONSE_INTERVALS = 3;

export interface PresenceOptions {
  readonly objects: ObjectStore;
  readonly clock: Clock;
  /** The time between two polls, in ms. */
  readonly intervalMs: number;
  /** Another broker has announced itself, or can have done so unnoticed. It can have taken the backup. */
  readonly onContested: () => void;
}

export class Presence {
  readonly #options: PresenceOptions;
  #responding: AbortController | undefined;

  constructor(options: PresenceOptions) {
    this.#options = options;
  }

  /**
   * Announces this broker, and waits for a response.
   * @throws ObjectStoreError, or the reason of `signal`
   */
  async isOwnerRunning(signal: AbortSignal): Promise<boolean> {
    const { clock, intervalMs } = this.#options;
    const number = await this.#announce(signal);
    await sleep(clock, RESPONSE_INTERVALS * intervalMs, signal);
    signal.throwIfAborted();
    return await this.#exists(number + 1, signal);
  }

  /** Announces this broker as the owner, and responds to other brokers. A repeated call does nothing. */
  startResponding(): void {
    if (this.#responding !== undefined) return;
    this.#responding = new AbortController();
    void this.#respond(this.#responding.signal);
  }

  stopResponding(): void {
    this.#responding?.abort();
    this.#responding = undefined;
  }

  async #respond(signal: AbortSignal): Promise<void> {
    const { clock, intervalMs, onContested } = this.#options;
    let number: number | undefined;
    let checkedMs = clock.monotonic();
    while (!signal.aborted) {
      try {
        number ??= await this.#announce(signal);
        if (await this.#exists(number + 1, signal)) {
          number = await this.#announce(signal);
          onContested();
        }
        checkedMs = clock.monotonic();
      } catch {
        // The check of the ownership then reports the failure.
        if (clock.monotonic() - checkedMs > RESPONSE_INTERVALS * intervalMs) onContested();
      }
      await sleep(clock, intervalMs, signal);
    }
  }

  /** Returns the number of the announcement. */
  async #announce(signal: AbortSignal): Promise<number> {
    const { objects } = this.#options;
    let last = 0;
    for (let page = await objects.list(PREFIX); page.length > 0;) {
      for (const { key } of page) if (/^presence\/\d{10}$/.test(key)) last = Number(key.slice(PREFIX.length));
      page = await objects.list(PREFIX, page.at(-1)!.key);
    }
    await objects.put(toKey(last + 1), [Buffer.from('\n')], { ifAbsent: true, signal });
    return last + 1;
  }

  async #exists(number: number, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#options.objects.get(toKey(number), { start: 0, length: 1 }, { signal });
      return true;
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'NOT_FOUND') return false;
      throw error;
    }
  }
}

const toKey = (number: number): string => PREFIX + String(number).padStart(10, '0');
