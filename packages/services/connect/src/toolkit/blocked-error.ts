// Why a sink cannot write one table or index for now, although its destination is available.

import { RetriableError } from '../api/connector.ts';

/** The runtime sets the partition aside, because a retry in place would occupy `max.in.flight.requests`. */
export class BlockedError extends RetriableError {
  static {
    this.brand('BlockedError');
  }

  override readonly name: string = 'BlockedError';
  /** True if another session holds a lock, which ends by itself. */
  readonly isLock: boolean;

  constructor(message?: string, options?: ErrorOptions & { readonly isLock?: boolean }) {
    super(message, options);
    this.isLock = options?.isLock === true;
  }
}
