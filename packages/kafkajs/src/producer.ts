// Implements the KafkaJS producer. A client producer has fixed acks and compression, but KafkaJS sets both
// per send. This therefore keeps one client producer per combination, all sharing the same connections.
//
// Invariants:
// - Sends with the same acks and compression are stored in call order.
// - `disconnect` waits for pending sends.

import { KafkaError, type Producer as ClientProducer, type TransactionalProducer } from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster/close-options.ts';

import { ClientConnection } from './client-link.ts';
import { asFinalError, withErrorMapping } from './error-mapping.ts';
import { KafkaJSNonRetriableError } from './errors.ts';
import { Instrumentation } from './instrumentation.ts';
import type { KafkaConfig } from './kafka-config.ts';
import type { Logger } from './logger.ts';
import {
  resolveAcks,
  validateMessages,
  toCodecName,
  sendMessages,
  type CodecName,
  type BatchSender,
} from './message-sending.ts';
import { NetworkEvents } from './network-events.ts';
import { Partitioners, type PartitionerArgs } from './partitioners.ts';
import type {
  Producer,
  ProducerBatch,
  ProducerConfig,
  ProducerEvents,
  RecordMetadata,
  Transaction,
} from './producer-api.ts';
import { totalRetryTimeMs } from './retry.ts';
import { beginTransaction } from './transaction.ts';

const EVENTS: ProducerEvents = {
  CONNECT: 'producer.connect',
  DISCONNECT: 'producer.disconnect',
  REQUEST: 'producer.network.request',
  REQUEST_TIMEOUT: 'producer.network.request_timeout',
  REQUEST_QUEUE_SIZE: 'producer.network.request_queue_size',
};

/** In bytes. KafkaJS has no client-side size limit and leaves the check to the broker. */
const MAX_REQUEST_SIZE = 32 * 1024 * 1024;
const BUFFER_MEMORY = 64 * 1024 * 1024;
const MAX_IN_FLIGHT_IDEMPOTENT = 5;
/**
 * How long `disconnect` waits for sends that are still fetching metadata. The client then has 8 s to flush,
 * so the total fits within a container's usual shutdown grace period.
 */
const PENDING_SENDS_TIMEOUT_MS = 1_000;

export function createProducer(config: KafkaConfig, options: ProducerConfig, logger: Logger): Producer {
  const producer = new KafkaJSProducer(config, options, logger);
  return {
    connect: () => producer.connect(),
    disconnect: () => producer.disconnect(),
    isIdempotent: () => producer.idempotent,
    events: EVENTS,
    on: (name: string, listener: (event: never) => unknown) =>
      producer.instrumentation.on(name, listener as never),
    send: async ({ topic, messages, ...sendOptions }) =>
      producer.sendBatch({ ...sendOptions, topicMessages: [{ topic, messages }] }),
    sendBatch: (batch) => producer.sendBatch(batch),
    transaction: () => producer.transaction(),
    logger: () => logger,
  };
}

class KafkaJSProducer {
  readonly #options: ProducerConfig;
  readonly #connection: ClientConnection;
  readonly instrumentation: Instrumentation;
  readonly #network: NetworkEvents;
  readonly idempotent: boolean;
  readonly #partitioner: (args: PartitionerArgs) => number;
  readonly #producers = new Map<string, ClientProducer>();
  #transactional: { readonly codec: CodecName; readonly producer: TransactionalProducer } | undefined;
  #inTransaction = false;
  /** Sends in progress. */
  readonly #sends = new Set<Promise<unknown>>();

  constructor(config: KafkaConfig, options: ProducerConfig, logger: Logger) {
    const { createPartitioner = Partitioners.DefaultPartitioner, idempotent = false, retry } = options;
    if (idempotent && retry?.retries === 0)
      throw new KafkaJSNonRetriableError(
        'Idempotent producer must allow retries to protect against transient errors',
      );
    this.#options = options;
    this.idempotent = idempotent;
    this.#partitioner = createPartitioner();
    this.#connection = new ClientConnection({ config, ...options, logger, ownerName: 'producer' });
    this.instrumentation = new Instrumentation(EVENTS, 'producer', logger);
    this.#network = new NetworkEvents(this.instrumentation, EVENTS, config.clientId ?? 'kafkajs');
  }

  async connect(): Promise<void> {
    await this.#connection.connect();
    this.#network.start();
    this.instrumentation.emit(EVENTS.CONNECT, null);
  }

  async disconnect(): Promise<void> {
    // A recent send may still be fetching metadata, so the client's producer may not have its messages yet.
    await this.#waitForPendingSends();
    this.#producers.clear();
    this.#transactional = undefined;
    await withErrorMapping(() => this.#connection.disconnect());
    this.#network.stop();
    this.instrumentation.emit(EVENTS.DISCONNECT, null);
  }

  async #waitForPendingSends(): Promise<void> {
    if (this.#sends.size === 0 || !this.#connection.connected) return;
    await waitAtMost(this.#connection.client.cluster.clock, PENDING_SENDS_TIMEOUT_MS, Promise.allSettled(this.#sends));
  }

  async sendBatch(batch: ProducerBatch): Promise<RecordMetadata[]> {
    const sent = this.#sendBatch(batch);
    this.#sends.add(sent);
    try {
      return await sent;
    } finally {
      this.#sends.delete(sent);
    }
  }

  async #sendBatch(batch: ProducerBatch): Promise<RecordMetadata[]> {
    const topics = validateMessages(batch);
    const acks = resolveAcks(batch.acks, this.idempotent);
    const codec = toCodecName(batch.compression);
    const { client } = this.#connection;
    const producer = this.#producer(acks, codec);
    const sent = await this.#withFinalError(() => sendMessages(client, producer as BatchSender, topics, this.#sendOptions));
    // With acks=0 the broker reports no offsets.
    return acks === 0 ? [] : sent;
  }

  async transaction(): Promise<Transaction> {
    const { transactionalId } = this.#options;
    if (transactionalId === undefined || transactionalId === '')
      throw new KafkaJSNonRetriableError('Must provide transactional id for transactional producer');
    if (this.#inTransaction)
      throw new KafkaJSNonRetriableError(
        'There is already an ongoing transaction for this producer. Please end the transaction before beginning another.',
      );
    const { client } = this.#connection;
    this.#inTransaction = true;
    return this.#withFinalError(async () => {
      try {
        return await beginTransaction(this.#transactional?.codec ?? 'none', {
          producer: (codec) => this.#getTransactionalProducer(codec, transactionalId),
          send: async (sends, batch) => {
            resolveAcks(batch.acks, true);
            return sendMessages(client, sends, validateMessages(batch), this.#sendOptions);
          },
          onEnded: () => (this.#inTransaction = false),
        });
      } catch (error) {
        // A producer that never reached its coordinator has failed permanently. The next transaction creates
        // a new one.
        if (error instanceof KafkaError && error.code === 'CONNECTION_FAILED')
          this.#transactional = undefined;
        throw error;
      }
    });
  }

  /**
   * Keeps one transactional producer at a time, because a new one with the same id fences the previous one.
   */
  async #getTransactionalProducer(codec: CodecName, transactionalId: string): Promise<TransactionalProducer> {
    const existing = this.#transactional;
    if (existing?.codec === codec) return existing.producer;
    this.#transactional = undefined;
    await existing?.producer.close();
    const options = { ...this.#commonOptions, ...this.#transactionOptions(transactionalId), compression: codec };
    const producer = this.#connection.client.producer(options);
    this.#transactional = { codec, producer };
    return producer;
  }

  get #sendOptions(): Parameters<typeof sendMessages>[3] {
    return {
      partitioner: this.#partitioner,
      allowAutoTopicCreation: this.#options.allowAutoTopicCreation ?? true,
      timeout: totalRetryTimeMs(this.#connection.retry, this.#connection.requestTimeout),
    };
  }

  #producer(acks: -1 | 0 | 1, codec: CodecName): ClientProducer {
    const key = `${acks} ${codec}`;
    const existing = this.#producers.get(key);
    if (existing !== undefined) return existing;
    const idempotent = acks === -1 && this.#options.idempotent !== false;
    const created = this.#connection.client.producer({ ...this.#commonOptions, acks, compression: codec, idempotent });
    this.#producers.set(key, created);
    return created;
  }

  get #commonOptions(): Parameters<ClientConnection['client']['producer']>[0] & { transactionalId?: undefined } {
    const { requestTimeout, retry } = this.#connection;
    const { allowAutoTopicCreation = true, maxInFlightRequests, idempotent } = this.#options;
    const limit = idempotent === false ? Infinity : MAX_IN_FLIGHT_IDEMPOTENT;
    return {
      autoCreateTopics: allowAutoTopicCreation,
      requestTimeout,
      deliveryTimeout: totalRetryTimeMs(retry, requestTimeout),
      maxRequestSize: MAX_REQUEST_SIZE,
      bufferMemory: BUFFER_MEMORY,
      ...(maxInFlightRequests === undefined || maxInFlightRequests === null
        ? {}
        : { maxInFlight: Math.max(1, Math.min(maxInFlightRequests, limit)) }),
    };
  }

  #transactionOptions(transactionalId: string): { transactionalId: string; transactionTimeout?: number } {
    const { transactionTimeout } = this.#options;
    return { transactionalId, ...(transactionTimeout === undefined ? {} : { transactionTimeout }) };
  }

  async #withFinalError<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      const { retries, initialRetryTime } = this.#connection.retry;
      throw asFinalError(error, retries, initialRetryTime);
    }
  }
}
