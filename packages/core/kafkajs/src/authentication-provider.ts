// Adapts a KafkaJS custom SASL mechanism to the Moldau client. A KafkaJS provider drives the exchange, and
// calls `saslAuthenticate` once per message. The Moldau client instead calls `first()` for the first message,
// and `next()` after each broker challenge.
//
//     authenticate() ──saslAuthenticate(request)──> first, next ──> broker
//          ^───────── parsed response <──decode, parse── challenge
//
// In KafkaJS, both requests and responses have an int32 length prefix.
//
// Invariants:
// - If `authenticate` throws, authentication fails with that error.
// - `saslAuthenticate` is called for one message at a time.

import type { SaslCustomOptions, SaslExchange } from '@moldau/client';

import { KafkaJSNonRetriableError } from './errors.ts';
import type { Logger } from './logger.ts';

export type Authenticator = { authenticate: () => Promise<void> };

export type SaslAuthenticationRequest = { encode: () => Buffer | Promise<Buffer> };
export type SaslAuthenticationResponse<ParseResult> = {
  decode: (rawResponse: Buffer) => Buffer | Promise<Buffer>;
  parse: (data: Buffer) => ParseResult;
};
export type SaslAuthenticateArgs<ParseResult> = {
  request: SaslAuthenticationRequest;
  response?: SaslAuthenticationResponse<ParseResult>;
};

export type AuthenticationProviderArgs = {
  host: string;
  port: number;
  logger: Logger;
  saslAuthenticate: <ParseResult>(args: SaslAuthenticateArgs<ParseResult>) => Promise<ParseResult | void>;
};

/** A custom SASL mechanism. */
export type Mechanism = {
  mechanism: string;
  authenticationProvider: (args: AuthenticationProviderArgs) => Authenticator;
};

const LENGTH_BYTES = 4;

/** Converts a custom mechanism to the client's SASL options. */
export function toCustomSasl(
  { mechanism, authenticationProvider }: Mechanism,
  logger: Logger,
): SaslCustomOptions {
  const name = mechanism.toUpperCase();
  return {
    mechanism: name,
    exchange: (broker) => {
      const colon = broker.lastIndexOf(':');
      const address = { host: broker.slice(0, colon), port: Number(broker.slice(colon + 1)) };
      return startExchange((saslAuthenticate) =>
        authenticationProvider({
          ...address,
          logger: logger.namespace(`SaslAuthenticator-${name}`),
          saslAuthenticate,
        }),
      );
    },
  };
}

/**
 * Returns the SASL options for KafkaJS's `aws` mechanism, which is for brokers that run a third-party AWS IAM
 * login module. Amazon MSK does not support this mechanism.
 */
export function toAwsSasl(options: {
  readonly authorizationIdentity: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}): SaslCustomOptions {
  const { authorizationIdentity, accessKeyId, secretAccessKey, sessionToken = '' } = options;
  const outgoing = Buffer.from(
    [authorizationIdentity, accessKeyId, secretAccessKey, sessionToken].join('\0'),
  );
  return {
    mechanism: 'AWS',
    exchange: () => ({ first: () => outgoing, next: () => Promise.resolve(undefined) }),
  };
}

async function startExchange(
  provide: (saslAuthenticate: AuthenticationProviderArgs['saslAuthenticate']) => Authenticator,
): Promise<SaslExchange> {
  let outgoing = Promise.withResolvers<Buffer | undefined>();
  let incoming = Promise.withResolvers<Uint8Array>();
  const saslAuthenticate: AuthenticationProviderArgs['saslAuthenticate'] = async ({ request, response }) => {
    outgoing.resolve(stripLengthPrefix(await request.encode()));
    const challenge = await incoming.promise;
    return response?.parse(await response.decode(addLengthPrefix(challenge)));
  };
  const finished = Promise.resolve().then(() => provide(saslAuthenticate).authenticate());
  const next = (): Promise<Buffer | undefined> =>
    Promise.race([finished.then(() => undefined), outgoing.promise]);
  const first = await next();
  if (first === undefined)
    throw new KafkaJSNonRetriableError('authenticate() returned without a call to saslAuthenticate');
  return {
    first: () => first,
    next: (challenge) => {
      const previous = incoming;
      outgoing = Promise.withResolvers();
      incoming = Promise.withResolvers();
      previous.resolve(challenge);
      return next();
    },
  };
}

function stripLengthPrefix(bytes: Buffer): Buffer {
  const length = bytes.length - LENGTH_BYTES;
  if (length >= 0 && bytes.readInt32BE(0) === length) return bytes.subarray(LENGTH_BYTES);
  throw new KafkaJSNonRetriableError(
    'SASL: encode() must return the message prefixed with its length (int32)',
  );
}

function addLengthPrefix(bytes: Uint8Array): Buffer {
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeInt32BE(bytes.length);
  return Buffer.concat([length, bytes]);
}
