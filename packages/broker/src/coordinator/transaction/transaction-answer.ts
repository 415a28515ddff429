import type { ErrorName } from '@moldau/protocol/generated/errors.ts';

/** A producer ID and epoch, or an error. */
export interface ProducerAnswer {
  readonly error: ErrorName;
  readonly producerId: number;
  readonly producerEpoch: number;
}

/**
 * An internal response that means that no producer ID was available. The caller allocates one and retries the
 * decision.
 */
export const NO_PRODUCER_ID_AT_HAND: unique symbol = Symbol('needs producer ID');

export const refused = (error: ErrorName): ProducerAnswer => ({ error, producerId: -1, producerEpoch: -1 });
