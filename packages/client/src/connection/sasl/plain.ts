// SASL/PLAIN (RFC 4616). It sends the password in clear text, so use it only over TLS or a trusted network.

import type { SaslExchange } from './sasl-exchange.ts';

export function plain(username: string, password: string): SaslExchange {
  return {
    first: () => Buffer.from(`\0${username}\0${password}`),
    next: () => Promise.resolve(undefined),
  };
}
