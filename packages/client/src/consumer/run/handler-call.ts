// The context of one handler call. Its signals are created lazily because most handlers never use them.

import type { ProcessingContext } from './run-options.ts';

export class HandlerCall implements ProcessingContext {
  readonly attempt: number;
  readonly #signal = new LazySignal();
  readonly #stopSignal = new LazySignal();

  constructor(attempt: number) {
    this.attempt = attempt;
  }

  get signal(): AbortSignal {
    return this.#signal.signal;
  }

  get stopSignal(): AbortSignal {
    return this.#stopSignal.signal;
  }

  /**
   * Whether the handler accessed a signal that has been aborted. An error that it throws then is not a record
   * failure.
   */
  get interrupted(): boolean {
    return this.#signal.observed || this.#stopSignal.observed;
  }

  requestStop(reason: unknown): void {
    this.#stopSignal.abort(reason);
  }

  abort(reason: unknown): void {
    this.#stopSignal.abort(reason);
    this.#signal.abort(reason);
  }
}

class LazySignal {
  #controller: AbortController | undefined;
  #reason: { readonly reason: unknown } | undefined;

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#reason !== undefined) this.#controller.abort(this.#reason.reason);
    return this.#controller.signal;
  }

  get observed(): boolean {
    return this.#reason !== undefined && this.#controller !== undefined;
  }

  abort(reason: unknown): void {
    if (this.#reason !== undefined) return;
    this.#reason = { reason };
    this.#controller?.abort(reason);
  }
}
