import type { EncodeError } from '@moldau/protocol';

import { clientError, KafkaError } from '../errors/kafka-error.ts';
import { withDetails } from './connect-error.ts';

/** Creates the error for a request that cannot be encoded, either in the broker's version or at all. */
export function encodeFailure(cause: EncodeError, api: string, broker: string): KafkaError {
  const tooOld = cause.reason.includes('this version');
  return clientError(
    tooOld ? 'UNSUPPORTED_BY_BROKER' : 'INVALID_ARGUMENT',
    `${api} cannot be sent: ${cause.message}`,
    {
      broker,
      cause,
      hint: tooOld ? 'Upgrade the broker, or omit that field.' : undefined,
    },
  );
}

/** Creates the error for a response that cannot be decoded. A KafkaError keeps its code and hint. */
export function decodeFailure(cause: unknown, broker: string): KafkaError {
  if (cause instanceof KafkaError) return withDetails(cause, { broker });
  return clientError('PROTOCOL_ERROR', `cannot decode the broker's response: ${(cause as Error).message}`, {
    broker,
    cause,
  });
}
