// Converts the KafkaJS connection and authentication config to the client's options.

import type { ConnectionOptions } from 'node:tls';

import type { ConnectOptions, OauthToken, SaslOptions } from '@moldau/client';
import { TLS_OPTION_RULES } from '@moldau/runtime/node';

import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { toAwsSasl, toCustomSasl, type Mechanism } from './authentication-provider.ts';
import { KafkaJSNonRetriableError } from './errors.ts';
import type { logCreator, Logger, logLevel } from './logger.ts';
import { resolveRetryPolicy, totalRetryTimeMs, type RetryOptions } from './retry.ts';
import { SocketFactoryNetwork, type ISocketFactory } from './socket-factory.ts';

export type BrokersFunction = () => string[] | Promise<string[]>;

export interface OauthbearerProviderResponse {
  value: string;
}

type SASLMechanismOptionsMap = {
  plain: { username: string; password: string };
  'scram-sha-256': { username: string; password: string };
  'scram-sha-512': { username: string; password: string };
  aws: {
    authorizationIdentity: string;
    accessKeyId: string;
    secretAccessKey: string;
    sessionToken?: string;
  };
  oauthbearer: { oauthBearerProvider: () => Promise<OauthbearerProviderResponse> };
};

export type SASLMechanism = keyof SASLMechanismOptionsMap;
type SASLMechanismOptions<T> = T extends SASLMechanism
  ? { mechanism: T } & SASLMechanismOptionsMap[T]
  : never;
export type SASLOptions = SASLMechanismOptions<SASLMechanism>;

export interface KafkaConfig {
  brokers: string[] | BrokersFunction;
  ssl?: ConnectionOptions | boolean;
  sasl?: SASLOptions | Mechanism;
  clientId?: string;
  /** Connection timeout in ms. Default: 1,000. */
  connectionTimeout?: number;
  /**
   * Authentication timeout in ms. If `sasl` is set, this timeout is added to `connectionTimeout`. Default:
   * 10,000.
   */
  authenticationTimeout?: number;
  /** Ignored. The client reauthenticates automatically before a session expires. */
  reauthenticationThreshold?: number;
  /** Request timeout in ms. Default: 30,000. */
  requestTimeout?: number;
  /** If false, requests effectively never time out. Default: true. */
  enforceRequestTimeout?: boolean;
  retry?: RetryOptions;
  /** Creates the sockets. The factory is responsible for TLS if `ssl` is set. */
  socketFactory?: ISocketFactory;
  logLevel?: logLevel;
  logCreator?: logCreator;
  /** Replaces the clock, random source or network. Intended for tests. KafkaJS has no such option. */
  runtime?: ConnectOptions['runtime'];
}

const MAX_TIMER_MS = 2 ** 31 - 1;
const DEFAULT_CONNECTION_TIMEOUT = 1_000;
const DEFAULT_AUTHENTICATION_TIMEOUT = 10_000;
const DEFAULT_REQUEST_TIMEOUT = 30_000;

/**
 * Validates the config at construction time, as KafkaJS does.
 *
 * @throws KafkaJSNonRetriableError if the config is invalid
 */
export function checkConfig(config: KafkaConfig): void {
  const { brokers, socketFactory } = config;
  if (brokers === undefined || brokers === null)
    throw new KafkaJSNonRetriableError('Failed to connect: expected brokers array and got nothing');
  if (typeof brokers !== 'function') checkBrokers(brokers);
  if (socketFactory !== undefined && typeof socketFactory !== 'function')
    throw new KafkaJSNonRetriableError('socketFactory is not a function');
  toSaslOptions(config.sasl, undefined);
}

function checkBrokers(brokers: unknown): asserts brokers is string[] {
  if (!Array.isArray(brokers) || brokers.length === 0)
    throw new KafkaJSNonRetriableError('Failed to connect: brokers array is empty');
  const invalid: unknown = brokers.find((broker) => typeof broker !== 'string');
  if (invalid !== undefined)
    throw new KafkaJSNonRetriableError(
      `Failed to connect: invalid broker (${typeof invalid}): expected a string`,
    );
}

/**
 * Returns the client's connect options. Calls `brokers` if it is a function.
 *
 * @throws KafkaJSNonRetriableError if the config is invalid
 */
export async function toConnectOptions(
  config: KafkaConfig,
  options: {
    readonly metadataMaxAge?: number | undefined;
    readonly retry?: RetryOptions | undefined;
    readonly logger: Logger;
  },
): Promise<ConnectOptions> {
  const brokers = typeof config.brokers === 'function' ? await config.brokers() : config.brokers;
  checkBrokers(brokers);
  const retry = resolveRetryPolicy(config.retry, options.retry);
  const backoff = {
    initial: Math.min(retry.initialRetryTime, 1_000),
    max: Math.min(Math.max(retry.initialRetryTime, retry.maxRetryTime), 1_000),
  };
  const sasl = toSaslOptions(config.sasl, options.logger);
  const { connectionTimeout = DEFAULT_CONNECTION_TIMEOUT } = config;
  const timeout =
    connectionTimeout +
    (sasl === undefined ? 0 : (config.authenticationTimeout ?? DEFAULT_AUTHENTICATION_TIMEOUT));
  return {
    brokers,
    clientId: config.clientId ?? 'kafkajs',
    connectTimeout: timeout,
    requestTimeout: requestTimeout(config),
    // How long the client keeps trying an advertised broker address that has never worked. Use the time that
    // KafkaJS would spend on all its retries.
    advertisedTimeout: totalRetryTimeMs(retry, connectionTimeout),
    retryBackoff: { initial: Math.min(backoff.initial, 100), max: backoff.max },
    reconnectBackoff: backoff,
    logger: createLogger((level, fields, message) =>
      options.logger[level === 'info' ? 'debug' : level](formatLogEvent(fields, message)),
    ),
    ...(sasl === undefined ? {} : { sasl }),
    ...toTransportOptions(config),
    ...(options.metadataMaxAge === undefined ? {} : { metadataMaxAge: options.metadataMaxAge }),
  };
}

function toTransportOptions({
  ssl,
  socketFactory,
  runtime,
}: KafkaConfig): Pick<ConnectOptions, 'tls' | 'runtime'> {
  if (socketFactory !== undefined)
    return { runtime: { ...runtime, network: new SocketFactoryNetwork(socketFactory, ssl) } };
  return {
    ...(runtime && { runtime }),
    ...(ssl === undefined || ssl === false ? {} : { tls: toTlsOptions(ssl) }),
  };
}

/** KafkaJS ignores the fields of `ssl` that Node.js does not know, and the client rejects them. */
function toTlsOptions(ssl: ConnectionOptions | true): ConnectOptions['tls'] {
  if (typeof ssl !== 'object' || ssl === null) return ssl;
  const rules = new Map<string, unknown>(Object.entries(TLS_OPTION_RULES));
  // Node.js verifies the certificate unless `rejectUnauthorized` is exactly false.
  const applies = ([name, value]: [string, unknown]): boolean =>
    rules.has(name) && (rules.get(name) !== 'boolean' || typeof value === 'boolean');
  return Object.fromEntries(Object.entries(ssl).filter(applies));
}

export function requestTimeout(config: KafkaConfig): number {
  return config.enforceRequestTimeout === false
    ? MAX_TIMER_MS
    : (config.requestTimeout ?? DEFAULT_REQUEST_TIMEOUT);
}

/**
 * Converts the KafkaJS `sasl` config to the client's SASL options.
 *
 * @param logger undefined if the caller only validates the config and ignores the result
 */
function toSaslOptions(sasl: KafkaConfig['sasl'], logger: Logger | undefined): SaslOptions | undefined {
  if (sasl === undefined || sasl === null) return undefined;
  if ('authenticationProvider' in sasl) {
    if (typeof sasl.authenticationProvider !== 'function')
      throw new KafkaJSNonRetriableError(
        `SASL ${sasl.mechanism.toUpperCase()}: authenticationProvider is not a function`,
      );
    return logger === undefined ? undefined : toCustomSasl(sasl, logger);
  }
  const name = sasl.mechanism.toLowerCase();
  switch (name) {
    case 'plain':
    case 'scram-sha-256':
    case 'scram-sha-512': {
      const { username, password } = sasl as SASLMechanismOptionsMap['plain'];
      if (typeof username !== 'string' || typeof password !== 'string')
        throw new KafkaJSNonRetriableError(
          `SASL ${name.toUpperCase()}: username and password must be strings`,
        );
      const mechanism = name.toUpperCase() as 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
      return { mechanism, username, password };
    }
    case 'oauthbearer': {
      const { oauthBearerProvider } = sasl as SASLMechanismOptionsMap['oauthbearer'];
      if (typeof oauthBearerProvider !== 'function')
        throw new KafkaJSNonRetriableError('SASL OAUTHBEARER: oauthBearerProvider is not a function');
      return {
        mechanism: 'OAUTHBEARER',
        token: async (): Promise<OauthToken> => await oauthBearerProvider(),
      };
    }
    case 'aws':
      return toAwsSasl(sasl as SASLMechanismOptionsMap['aws']);
    default:
      throw new KafkaJSNonRetriableError(
        `SASL ${name.toUpperCase()} mechanism is not supported by the client`,
      );
  }
}
