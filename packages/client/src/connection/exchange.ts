import type { Codec } from '@moldau/protocol';

import type { KafkaConnection } from './kafka-connection.ts';
import { PendingRequest } from './pending-request.ts';

/**
 * Sends an ApiVersions or SASL request, bypassing the connection's send queue.
 *
 * @throws KafkaError if the connection fails or stops responding
 */
export function sendControlRequest<Request, Response>(
  connection: KafkaConnection,
  request: Codec<Request>,
  response: Codec<Response>,
  message: Request,
  version: number,
): Promise<Response> {
  const { clock, requestTimeout } = connection.options;
  return new Promise((resolve, reject) => {
    const pending = new PendingRequest(
      request,
      response,
      message,
      clock.monotonic() + requestTimeout,
      requestTimeout,
      undefined,
      (response: { readonly message: Response }) => resolve(response.message),
      reject,
    );
    connection.submitUrgent(pending, version);
  });
}
