import { BROKER_PRINCIPAL } from './security/acls/access.ts';
import { createAnonymousAuthenticator } from './security/sasl/login.ts';
import type { AnyApi, RequestContext, Services } from './handlers/services.ts';

/**
 * Handles a request from the broker to itself, in the API's highest version, without encoding it. Throws if
 * the API is unknown.
 */
export async function handleLocalRequest(
  services: Services,
  apis: ReadonlyMap<number, AnyApi>,
  apiKey: number,
  request: unknown,
): Promise<unknown> {
  const api = apis.get(apiKey);
  if (api === undefined) throw new TypeError(`unsupported API key ${apiKey}`);
  return api.handle(services, createLocalContext(services, api.request.highestVersion), request);
}

/** A context without a connection: it is never throttled and never closes. */
const createLocalContext = (services: Services, apiVersion: number): RequestContext => ({
  apiVersion,
  clientId: `broker-${services.brokerId}`,
  principal: BROKER_PRINCIPAL,
  requestBytes: 0,
  clientHost: '/127.0.0.1',
  connection: { port: 0, listener: '', authenticator: createAnonymousAuthenticator(services.clock), software: undefined },
  memory: undefined,
  throttle: () => {},
  throttleForWork: () => 0,
  reserveResponseBytes: (requested) => requested,
  onClosed: () => () => {},
  onSent: (callback) => callback(),
});
