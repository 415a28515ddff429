// Sends a request that is built from only the relevant fields. All other fields get their schema defaults.
import type { Codec } from '@moldau/protocol';
import type { SimulatedClient } from './simulated-client.ts';
import { buildMessage } from './whole-message.ts';

/** Anything that can send a request. */
export type RequestSender = Pick<SimulatedClient, 'request'>;

/** A deeply partial message. */
export type Fields<T> = T extends Uint8Array | string | number | boolean | null
  ? T
  : T extends readonly (infer E)[]
    ? readonly Fields<E>[]
    : { readonly [K in keyof T]?: Fields<T[K]> };

export function sendRequest<Request, Response>(
  client: RequestSender,
  request: Codec<Request>,
  response: Codec<Response>,
  fields: Fields<NoInfer<Request>>,
  version: number = request.highestVersion,
): Promise<Response> {
  return client.request(
    request,
    response,
    buildMessage(request.name, fields as Record<string, unknown>) as Request,
    version,
  );
}
