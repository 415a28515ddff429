// The client connection owned by one producer, consumer or admin. It exists from `connect` to `disconnect`
// and can be reopened.
//
//   disconnected ──connect──> connecting ──a broker responded──> connected ──disconnect──> disconnected
//                                  └── all attempts failed ──> disconnected
//
// Invariants:
// - Concurrent `connect` calls share one connection attempt.
// - Nothing stays open after `disconnect`.

import { connect, type Kafka as Client, type KafkaError } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';

import { asFinalError } from './error-mapping.ts';
import { KafkaJSError, KafkaJSNonRetriableError } from './errors.ts';
import { toConnectOptions, requestTimeout, type KafkaConfig } from './kafka-config.ts';
import type { Logger } from './logger.ts';
import { retryBackoffMs, resolveRetryPolicy, type RetryOptions, type RetryPolicy } from './retry.ts';

export interface ClientConnectionOptions {
  readonly config: KafkaConfig;
  readonly retry?: RetryOptions | undefined;
  readonly metadataMaxAge?: number | undefined;
  readonly logger: Logger;
  /** The owner's name for error messages, such as 'producer'. */
  readonly ownerName: string;
}

export class ClientConnection {
  readonly #options: ClientConnectionOptions;
  readonly retry: RetryPolicy;
  /** The request timeout, in ms. */
  readonly requestTimeout: number;
  /** The clock for timers that outlive a connection. */
  readonly clock: Clock;
  #client: Client | undefined;
  #connecting: Promise<Client> | undefined;

  constructor(options: ClientConnectionOptions) {
    this.#options = options;
    this.retry = resolveRetryPolicy(options.config.retry, options.retry);
    this.clock = options.config.runtime?.clock ?? new NodeClock({ keepAlive: true });
    this.requestTimeout = requestTimeout(options.config);
  }

  /**
   * The underlying Moldau client.
   *
   * @throws KafkaJSError if the connection is not open
   */
  get client(): Client {
    if (this.#client !== undefined) return this.#client;
    throw new KafkaJSError(`The ${this.#options.ownerName} is disconnected`);
  }

  get connected(): boolean {
    return this.#client !== undefined;
  }

  /**
   * Opens the connection, and resolves when a broker has responded.
   *
   * @throws KafkaJSNumberOfRetriesExceeded, KafkaJSSASLAuthenticationError or KafkaJSNonRetriableError
   */
  async connect(): Promise<void> {
    if (this.#client !== undefined) return;
    this.#connecting ??= this.#connect();
    try {
      this.#client = await this.#connecting;
    } finally {
      this.#connecting = undefined;
    }
  }

  async disconnect(): Promise<void> {
    await this.#connecting?.catch(() => {});
    const client = this.#client;
    this.#client = undefined;
    await client?.close();
  }

  async #connect(): Promise<Client> {
    const client = connect(await resolveConnectOptions(this.#options));
    try {
      await this.#waitUntilReachable(client);
      return client;
    } catch (error) {
      await client.close();
      throw error;
    }
  }

  async #waitUntilReachable(client: Client): Promise<void> {
    const { logger, config } = this.#options;
    const timeout = (config.connectionTimeout ?? 1_000) + (config.sasl === undefined ? 1_000 : 11_000);
    for (let failures = 0; ; failures++) {
      const { healthy, error } = await client.health({ timeout });
      if (healthy) return;
      const backoffMs = retryBackoffMs(this.retry, failures + 1, client.cluster.random);
      const shouldGiveUp = failures >= this.retry.retries || !isTransient(error!);
      logger.error(`Failed to connect: ${error!.message}`, { retryCount: failures, retryTime: backoffMs });
      if (shouldGiveUp) throw asFinalError(unwrapConnectionError(error!), failures, backoffMs);
      await sleep(this.clock, backoffMs);
    }
  }
}

async function resolveConnectOptions(options: ClientConnectionOptions): ReturnType<typeof toConnectOptions> {
  try {
    return await toConnectOptions(options.config, options);
  } catch (error) {
    if (error instanceof KafkaJSError) throw error;
    throw new KafkaJSNonRetriableError(
      `Failed to connect: "config.brokers" threw: ${error instanceof Error ? error.message : String(error)}`,
      { cause: error },
    );
  }
}

const isTransient = (error: KafkaError): boolean => error.retriable || error.code === 'TIMED_OUT';

/**
 * If a timeout was caused by a connection failure, returns the more informative connection error. Returns any
 * other error unchanged.
 */
function unwrapConnectionError(error: KafkaError): unknown {
  const cause = error.cause as KafkaError | undefined;
  return error.code === 'TIMED_OUT' && cause?.code === 'CONNECTION_FAILED' ? cause : error;
}
