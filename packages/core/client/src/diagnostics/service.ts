// How everything that runs is stopped and observed. See docs/reference/api-conventions.md.
//
// Invariants:
// - A service releases its resources once, whether it is closed or fails.
// - `stopped` settles after the resources are released. It rejects with the first failure.

import { failedStatus, type Status } from './status.ts';

/** Something that runs until it is closed or fails. */
export interface Service extends AsyncDisposable {
  /** A snapshot of the state. Sends no request. */
  readonly status: Status;
  /**
   * Resolves when the service has been closed, and rejects if an error has stopped it. Unless you handle that
   * rejection, it ends the process.
   */
  readonly stopped: Promise<void>;
  /** Stops gracefully, and resolves when everything is released. Safe to call more than once. */
  close(): Promise<void>;
}

/** Implements `Service`. `Options` are the options of `close()`. */
export abstract class BaseService<Options = never> implements Service {
  readonly #stopped = Promise.withResolvers<void>();
  readonly #closing = new AbortController();
  #released: Promise<void> | undefined;
  #isReleased = false;
  #failure: { readonly error: unknown } | undefined;

  get status(): Status {
    if (this.#failure !== undefined) return failedStatus(this.#failure.error);
    if (!this.closing.aborted) return this.currentStatus();
    return { state: this.#isReleased ? 'closed' : 'closing' };
  }

  get stopped(): Promise<void> {
    return this.#stopped.promise;
  }

  close(options?: Options): Promise<void> {
    return (this.#released ??= this.#close(options));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Aborted when the service begins to close. */
  protected get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** Returns the status while the service is neither closing nor failed. */
  protected abstract currentStatus(): Status;

  protected abstract release(options: Options | undefined): Promise<void>;

  /** Closes the service when `signal` is aborted. If that fails, a later `close()` throws the error. */
  protected closeWith(signal: AbortSignal | undefined): void {
    const close = (): void => void this.close().catch(() => {});
    if (signal?.aborted === true) return close();
    signal?.addEventListener('abort', close);
    this.closing.addEventListener('abort', () => signal?.removeEventListener('abort', close));
  }

  /** Closes the service, and makes `stopped` reject. It has no effect on a service that is closing. */
  protected fail(cause: unknown): void {
    if (this.closing.aborted) return;
    this.#failure = { error: cause };
    this.close().catch(() => {});
  }

  async #close(options: Options | undefined): Promise<void> {
    this.#closing.abort();
    try {
      await this.release(options);
    } finally {
      this.#isReleased = true;
      if (this.#failure === undefined) this.#stopped.resolve();
      else this.#stopped.reject(this.#failure.error);
    }
  }
}
