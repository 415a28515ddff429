// Adapts a KafkaJS custom SASL mechanism to the client. A KafkaJS provider calls `saslAuthenticate` once per
// message. The client instead asks for a first message, then for one more after each broker challenge.
//
//   authenticate() ──saslAuthenticate(request)──> first, next ──> broker
//        ^───────── parsed response <──decode, parse── challenge
//
// In KafkaJS, both requests and responses have an int32 length prefix.
//
// Invariants:
// - If `authenticate` throws, authentication fails with that error.
// - `saslAuthenticate` is called for one message at a time.

import type { CustomLogin, SaslExchange } from '@moldau/client';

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
export function customLogin({ mechanism, authenticationProvider }: Mechanism, logger: Logger): CustomLogin {
  const name = mechanism.toUpperCase();
  return {
    mechanism: name,
    exchange: (broker) => {
      const colon = broker.lastIndexOf(':');
      const place = { host: broker.slice(0, colon), port: Number(broker.slice(colon + 1)) };
      return exchangeOf((saslAuthenticate) =>
        authenticationProvider({
          ...place,
          logger: logger.namespace(`SaslAuthenticator-${name}`),
          saslAuthenticate,
        }),
      );
    },
  };
}

/**
 * KafkaJS's `aws` mechanism, for brokers with STACK's AWS IAM login module. Amazon MSK does not support it.
 */
export function awsLogin(options: {
  readonly authorizationIdentity: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}): CustomLogin {
  const { authorizationIdentity, accessKeyId, secretAccessKey, sessionToken = '' } = options;
  const said = Buffer.from([authorizationIdentity, accessKeyId, secretAccessKey, sessionToken].join('\0'));
  return {
    mechanism: 'AWS',
    exchange: () => ({ first: () => said, next: () => Promise.resolve(undefined) }),
  };
}

async function exchangeOf(
  provide: (saslAuthenticate: AuthenticationProviderArgs['saslAuthenticate']) => Authenticator,
): Promise<SaslExchange> {
  let said = Promise.withResolvers<Buffer | undefined>();
  let answered = Promise.withResolvers<Uint8Array>();
  const saslAuthenticate: AuthenticationProviderArgs['saslAuthenticate'] = async ({ request, response }) => {
    said.resolve(withoutLength(await request.encode()));
    const answer = await answered.promise;
    return response?.parse(await response.decode(withLength(answer)));
  };
  const over = Promise.resolve().then(() => provide(saslAuthenticate).authenticate());
  const next = (): Promise<Buffer | undefined> => Promise.race([over.then(() => undefined), said.promise]);
  const first = await next();
  if (first === undefined)
    throw new KafkaJSNonRetriableError('authenticate() returned without a call to saslAuthenticate');
  return {
    first: () => first,
    next: (challenge) => {
      const before = answered;
      said = Promise.withResolvers();
      answered = Promise.withResolvers();
      before.resolve(challenge);
      return next();
    },
  };
}

function withoutLength(bytes: Buffer): Buffer {
  const length = bytes.length - LENGTH_BYTES;
  if (length >= 0 && bytes.readInt32BE(0) === length) return bytes.subarray(LENGTH_BYTES);
  throw new KafkaJSNonRetriableError(
    'SASL: encode() must return the message prefixed with its length (int32)',
  );
}

function withLength(bytes: Uint8Array): Buffer {
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeInt32BE(bytes.length);
  return Buffer.concat([length, bytes]);
}
