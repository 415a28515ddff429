// SASL/OAUTHBEARER (RFC 7628, KIP-255), with Kafka's extensions (KIP-342).
//
//   client: n,,^Aauth=Bearer TOKEN^Akey=value^A^A
//   broker: an empty message on success, or JSON with a `status` on failure
//   client: ^A after a failure, to which the broker returns an error

import { clientError } from '../../errors/kafka-error.ts';
import type { SaslExchange } from './sasl-exchange.ts';
import type { OauthToken } from './sasl-options.ts';

const SEPARATOR = '\u0001';

/** @throws KafkaError INVALID_ARGUMENT if the token or an extension contains invalid characters */
export function oauthBearer({ value, extensions = {} }: OauthToken): SaslExchange {
  if (typeof value !== 'string' || !/^[-._~+/A-Za-z0-9]+=*$/.test(value)) {
    throw clientError('INVALID_ARGUMENT', 'the OAUTHBEARER token callback returned an invalid token', {
      hint: '`token()` must return `{ value }` with only the token, without the `Bearer` prefix.',
    });
  }
  let message = `n,,${SEPARATOR}auth=Bearer ${value}${SEPARATOR}`;
  for (const [key, text] of Object.entries(extensions)) {
    if (!/^[A-Za-z]+$/.test(key) || key === 'auth' || !/^[\x20-\x7e\t\r\n]*$/.test(text)) {
      throw clientError('INVALID_ARGUMENT', `invalid OAUTHBEARER extension \`${key}\``, {
        hint: 'Keys must consist of letters and must not be `auth`. Values must be printable ASCII.',
      });
    }
    message += `${key}=${text}${SEPARATOR}`;
  }
  const first = Buffer.from(message + SEPARATOR);
  return {
    first: () => first,
    next: (challenge) => Promise.resolve(challenge.length === 0 ? undefined : Buffer.from(SEPARATOR)),
  };
}
