import type { ErrorName } from '@moldau/protocol/generated/errors.ts';

/** A producer ID and epoch, or an error. */
export interface ProducerResult {
  readonly error: ErrorName;
  readonly producerId: number;
  readonly producerEpoch: number;
}

/**
 * An internal response that means that no producer ID was available. The caller allocates one and retries the
 * decision.
 */
export const NEEDS_PRODUCER_ID: unique symbol = Symbol('needs producer ID');

export const withoutProducer = (error: ErrorName): ProducerResult => ({ error, producerId: -1, producerEpoch: -1 });
