// A read-only view of a backup's store that waits for the end of an outage.
//
// Invariant: a request fails with UNAVAILABLE only after it has been retried for MAX_OUTAGE_MS.
import assert from 'node:assert/strict';
import { backoff, sleep } from '@moldau/primitives';
import {
  type Clock,
  DiskError,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  type Random,
  type StoredObject,
} from '@moldau/runtime';

const MAX_OUTAGE_MS = 600_000;
const BACKOFF = { initial: 250, max: 10_000, jitter: 0.2 };

export interface RetryOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Called before each retry, with the time after which the request is given up, in ms. */
  readonly onRetry?: (error: ObjectStoreError, remainingMs: number) => void;
  /** Ends the retries of the requests that are still running. */
  readonly signal?: AbortSignal;
}

export class RetryingStore implements ObjectStore {
  readonly name: string;
  readonly #store: ObjectStore;
  readonly #options: RetryOptions;

  constructor(store: ObjectStore, options: RetryOptions) {
    this.name = store.name;
    this.#store = store;
    this.#options = options;
  }

  get(key: string, range?: ObjectRange): Promise<Uint8Array> {
    const { signal } = this.#options;
    return retryWhileUnavailable(this.#options, () => this.#store.get(key, range, { signal }));
  }

  list(prefix: string, after?: string): Promise<readonly StoredObject[]> {
    return retryWhileUnavailable(this.#options, () => this.#store.list(prefix, after));
  }

  put(): never {
    assert.fail('the backup is only read');
  }

  remove(): never {
    assert.fail('the backup is only read');
  }

  close(): void {
    this.#store.close();
  }
}

/** @throws ObjectStoreError */
export async function retryWhileUnavailable<Result>(
  { clock, random, onRetry, signal }: RetryOptions,
  request: () => Promise<Result>,
): Promise<Result> {
  let deadlineMs: number | undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (!isTransient(error) || signal?.aborted === true) throw error;
      deadlineMs ??= clock.monotonic() + MAX_OUTAGE_MS;
      if (clock.monotonic() >= deadlineMs)
        throw new ObjectStoreError(
          'UNAVAILABLE',
          `${error.message}. The store has failed for ${MAX_OUTAGE_MS / 60_000} minutes. Run the command ` +
            'again when it is back. A restore continues where it has stopped.',
          { cause: error },
        );
      onRetry?.(error, deadlineMs - clock.monotonic());
    }
    await sleep(clock, backoff(BACKOFF, attempt, random), signal);
  }
}

/** A directory reports every error as UNAVAILABLE, but only an I/O error can go away. */
function isTransient(error: unknown): error is ObjectStoreError {
  if (!(error instanceof ObjectStoreError) || error.code !== 'UNAVAILABLE') return false;
  return !(error.cause instanceof DiskError) || error.cause.code === 'IO';
}
