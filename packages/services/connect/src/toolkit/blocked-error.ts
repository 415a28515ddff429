// Why a sink cannot write one table or index for now, although its destination is available.

import { RetriableError } from '../api/connector.ts';

/** The runtime sets the partition aside, because a retry in place would occupy `max.in.flight.requests`. */
export class BlockedError extends RetriableError {
  static {
    this.brand('BlockedError');
  }

  override readonly name: string = 'BlockedError';
}
