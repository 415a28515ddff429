import { NO_PRODUCER_EPOCH, NO_PRODUCER_ID } from '@moldau/protocol/records/index.ts';

import type { IdAndEpoch, ProducerIdentity } from '../producer-identity.ts';

const NONE: IdAndEpoch = { producerId: NO_PRODUCER_ID, producerEpoch: NO_PRODUCER_EPOCH };

/**
 * The identity of a non-idempotent producer. Its batches have no id or sequence, so retries may duplicate
 * records.
 */
export function noIdentity(): ProducerIdentity {
  return {
    transactionalId: null,
    transactional: false,
    sequenced: false,
    current: NONE,
    ready: () => true,
    onReady: () => {},
    acknowledged: () => {},
    failed: () => {},
    renew: () => false,
    sendError: () => undefined,
  };
}
