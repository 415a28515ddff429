// A test hook between the dispatcher and the handlers, used to inject errors, delays and disconnects.
//
//   dispatcher --message--> interceptor --handle()--> handler
//
// An interceptor may return its own response (or undefined for no response), delay the response, or throw to
// close the connection. Production brokers have no interceptor.

/** A decoded request that has not been handled yet. */
export interface InterceptedRequest {
  /** The broker that received it. */
  readonly brokerId: number;
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly clientId: string;
  /** True if the request comes from a broker in the same process. */
  readonly fromBroker: boolean;
  /** The decoded request body. */
  readonly message: unknown;
}

/**
 * Returns the response or a promise of it. Must call `handle` synchronously or not at all, because a
 * connection's requests must be handled in order.
 */
export type RequestInterceptor = (request: InterceptedRequest, handle: () => unknown) => unknown;
