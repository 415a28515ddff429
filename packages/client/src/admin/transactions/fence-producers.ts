// Fences producers with InitProducerId (KIP-618), which works on any broker version. It bumps the epoch of
// the transactional ID and aborts its open transaction. The Java client calls this fenceProducers and
// forceTerminateTransaction.

import { ErrorCode } from '@moldau/protocol';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/generated/init-producer-id.ts';
import { nonEmpty } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { toCoordinators } from '../core/routes.ts';

/** The new producer ID and epoch of a transactional ID. Producers with an earlier epoch are fenced. */
export interface FencedProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

const api = { request: initProducerIdRequest, response: initProducerIdResponse };
/** The transaction timeout to register until the next producer sets its own. Matches the Java default. */
const TRANSACTION_TIMEOUT = 60_000;
/** The last stable version of the API. */
const STABLE = 5;

/**
 * Per-ID errors: TRANSACTIONAL_ID_AUTHORIZATION_FAILED, and CONCURRENT_TRANSACTIONS if the abort does not
 * finish within the timeout.
 */
export function fenceProducers(door: AdminDoor): OneOrMany<string, FencedProducer, CallOptions> {
  return oneOrMany((ids, options = {}) =>
    askEach<string, FencedProducer>(
      door,
      {
        what: 'fencing producers',
        items: ids.map((id) => nonEmpty(id, 'a transactional id')),
        route: toCoordinators(door, 'transaction', (id) => id),
        moved: (id, errorCode) => {
          if (errorCode === ErrorCode.NOT_COORDINATOR) door.cluster.coordinatorMoved('transaction', id);
        },
        // Each request covers one transactional ID.
        send: (target, some, request) =>
          Promise.all(
            some.map(async (transactionalId) => {
              const message = newInitProducerIdRequest({
                transactionalId,
                transactionTimeoutMs: TRANSACTION_TIMEOUT,
              });
              const answer = (await door.ask(target, api, message, { ...request, maxVersion: STABLE }))
                .message;
              if (answer.errorCode !== 0) return { errorCode: answer.errorCode };
              return { value: { producerId: answer.producerId, producerEpoch: answer.producerEpoch } };
            }),
          ),
        place: (id) => ({ hint: `Transactional id: ${id}.` }),
      },
      options,
    ),
  );
}
