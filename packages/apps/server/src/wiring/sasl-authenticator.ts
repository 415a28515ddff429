// Lets the users of the broker's SASL listener log in to an HTTP listener.
import type { BrokerConfig } from '@moldau/broker/config';
import type { Authenticator } from '@moldau/http';

/** Returns undefined if no listener of the broker uses SASL. */
export function createSaslAuthenticator(
  { listeners }: BrokerConfig,
  authenticate: Authenticator['authenticate'],
): Authenticator | undefined {
  const sasl = listeners.find((listener) => listener.sasl !== undefined)?.sasl;
  if (sasl === undefined) return undefined;
  const bearer = sasl.oauth === undefined ? [] : ['Bearer realm="moldau"'];
  return { challenges: ['Basic realm="moldau", charset="UTF-8"', ...bearer], authenticate };
}
