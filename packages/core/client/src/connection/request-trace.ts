// Publishes a connection's requests to the diagnostics channel, with one context per request. Requests are
// traced only while the channel has subscribers.
//
// Invariant: every trace that start() begins is ended exactly once, even if the connection is lost.

import { requestChannel, type RequestContext } from '../diagnostics/channels.ts';
import type { PendingRequest } from './pending-request.ts';

interface TracedConnection {
  readonly broker: number;
  readonly options: Pick<RequestContext, 'clientId' | 'host' | 'port'>;
}

export class RequestTrace {
  readonly #connection: TracedConnection;
  readonly #active = new Map<number, RequestContext>();

  constructor(connection: TracedConnection) {
    this.#connection = connection;
  }

  /** Called when the request has been encoded, before it is written to the socket. */
  start({ api, version, correlationId }: PendingRequest, requestBytes: number): void {
    const { broker, options } = this.#connection;
    const { clientId, host, port } = options;
    const context: RequestContext = {
      clientId,
      api,
      version,
      broker,
      host,
      port,
      correlationId,
      requestBytes,
    };
    this.#active.set(correlationId, context);
    requestChannel.start.publish(context);
    requestChannel.end.publish(context);
  }

  /** Called when the response arrives or the request fails. */
  end({ correlationId }: PendingRequest, responseBytes: number, error: unknown): void {
    const context = this.#active.get(correlationId);
    if (context === undefined) return;
    this.#active.delete(correlationId);
    context.responseBytes = responseBytes;
    if (error !== undefined) {
      context.error = error;
      requestChannel.error.publish(context);
    }
    requestChannel.asyncStart.publish(context);
    requestChannel.asyncEnd.publish(context);
  }
}
