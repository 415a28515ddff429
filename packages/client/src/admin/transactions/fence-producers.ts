// Fences producers with InitProducerId (KIP-618), which works on any broker version. It bumps the epoch of
// the transactional ID and aborts its open transaction. The Java client calls this fenceProducers and
// forceTerminateTransaction.

import { ErrorCode } from '@moldau/protocol';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/generated/init-producer-id.ts';
import { requireNonEmpty } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { routeToCoordinators } from '../core/routes.ts';

/** The new producer ID and epoch of a transactional ID. Producers with an earlier epoch are fenced. */
export interface FencedProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

const initProducerIdApi = { request: initProducerIdRequest, response: initProducerIdResponse };
/** The transaction timeout to register until the next producer sets its own. Matches the Java default. */
const TRANSACTION_TIMEOUT_MS = 60_000;
/** The last stable version of the API. */
const INIT_PRODUCER_ID_MAX_VERSION = 5;

/**
 * Per-ID errors: TRANSACTIONAL_ID_AUTHORIZATION_FAILED, and CONCURRENT_TRANSACTIONS if the abort does not
 * finish within the timeout.
 */
export function fenceProducers(context: AdminContext): OneOrMany<string, FencedProducer, CallOptions> {
  return oneOrMany((ids, options = {}) =>
    executeBatch<string, FencedProducer>(
      context,
      {
        description: 'fencing producers',
        items: ids.map((id) => requireNonEmpty(id, 'a transactional id')),
        route: routeToCoordinators(context, 'transaction', (id) => id),
        onRetry: (id, errorCode) => {
          if (errorCode === ErrorCode.NOT_COORDINATOR) context.cluster.invalidateCoordinator('transaction', id);
        },
        // Each request covers one transactional ID.
        send: (target, batch, request) =>
          Promise.all(
            batch.map(async (transactionalId) => {
              const message = newInitProducerIdRequest({
                transactionalId,
                transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
              });
              const response = (await context.request(target, initProducerIdApi, message, { ...request, maxVersion: INIT_PRODUCER_ID_MAX_VERSION }))
                .message;
              if (response.errorCode !== 0) return { errorCode: response.errorCode };
              return { value: { producerId: response.producerId, producerEpoch: response.producerEpoch } };
            }),
          ),
        errorDetails: (id) => ({ hint: `Transactional id: ${id}.` }),
      },
      options,
    ),
  );
}
