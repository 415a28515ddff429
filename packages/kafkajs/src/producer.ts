// Implements the KafkaJS producer. A client producer has fixed acks and compression, but KafkaJS sets both
// per send. This therefore keeps one client producer per combination, all sharing the same connections.
//
// Invariants:
// - Sends with the same acks and compression are stored in call order.
// - `disconnect` waits for pending sends.

import { KafkaError, type Producer as ClientProducer, type TransactionalProducer } from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster/close-options.ts';

import { ClientLink } from './client-link.ts';
import { asFinalError, mapped } from './error-mapping.ts';
import { KafkaJSNonRetriableError } from './errors.ts';
import { Instrumentation } from './instrumentation.ts';
import type { KafkaConfig } from './kafka-config.ts';
import type { Logger } from './logger.ts';
import {
  acksOf,
  checkedMessages,
  codecOf,
  sendMessages,
  type CodecName,
  type SendsMany,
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
import { wholeTime } from './retry.ts';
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
const LAST_SENDS = 1_000;

export function createProducer(config: KafkaConfig, options: ProducerConfig, logger: Logger): Producer {
  const producer = new FacadeProducer(config, options, logger);
  return {
    connect: () => producer.connect(),
    disconnect: () => producer.disconnect(),
    isIdempotent: () => producer.idempotent,
    events: EVENTS,
    on: (name: string, listener: (event: never) => unknown) =>
      producer.instrumentation.on(name, listener as never),
    send: async ({ topic, messages, ...how }) =>
      producer.sendBatch({ ...how, topicMessages: [{ topic, messages }] }),
    sendBatch: (batch) => producer.sendBatch(batch),
    transaction: () => producer.transaction(),
    logger: () => logger,
  };
}

class FacadeProducer {
  readonly #options: ProducerConfig;
  readonly #link: ClientLink;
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
    this.#link = new ClientLink({ config, ...options, logger, what: 'producer' });
    this.instrumentation = new Instrumentation(EVENTS, 'producer', logger);
    this.#network = new NetworkEvents(this.instrumentation, EVENTS, config.clientId ?? 'kafkajs');
  }

  async connect(): Promise<void> {
    await this.#link.connect();
    this.#network.start();
    this.instrumentation.emit(EVENTS.CONNECT, null);
  }

  async disconnect(): Promise<void> {
    // A recent send may still be fetching metadata, so the client's producer may not have its messages yet.
    await this.#sendsEnded();
    this.#producers.clear();
    this.#transactional = undefined;
    await mapped(() => this.#link.disconnect());
    this.#network.stop();
    this.instrumentation.emit(EVENTS.DISCONNECT, null);
  }

  async #sendsEnded(): Promise<void> {
    if (this.#sends.size === 0 || !this.#link.connected) return;
    await waitAtMost(this.#link.client.cluster.clock, LAST_SENDS, Promise.allSettled(this.#sends));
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
    const topics = checkedMessages(batch);
    const acks = acksOf(batch.acks, this.idempotent);
    const codec = codecOf(batch.compression);
    const { client } = this.#link;
    const producer = this.#producer(acks, codec);
    const sent = await this.#final(() => sendMessages(client, producer as SendsMany, topics, this.#sending));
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
    const { client } = this.#link;
    this.#inTransaction = true;
    return this.#final(async () => {
      try {
        return await beginTransaction(this.#transactional?.codec ?? 'none', {
          producer: (codec) => this.#transactionalWith(codec, transactionalId),
          send: async (sends, batch) => {
            acksOf(batch.acks, true);
            return sendMessages(client, sends, checkedMessages(batch), this.#sending);
          },
          ended: () => (this.#inTransaction = false),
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
  async #transactionalWith(codec: CodecName, transactionalId: string): Promise<TransactionalProducer> {
    const before = this.#transactional;
    if (before?.codec === codec) return before.producer;
    this.#transactional = undefined;
    await before?.producer.close();
    const options = { ...this.#common, ...this.#transactions(transactionalId), compression: codec };
    const producer = this.#link.client.producer(options);
    this.#transactional = { codec, producer };
    return producer;
  }

  get #sending(): Parameters<typeof sendMessages>[3] {
    return {
      partitioner: this.#partitioner,
      allowAutoTopicCreation: this.#options.allowAutoTopicCreation ?? true,
      timeout: wholeTime(this.#link.retry, this.#link.requestTimeout),
    };
  }

  #producer(acks: -1 | 0 | 1, codec: CodecName): ClientProducer {
    const key = `${acks} ${codec}`;
    const before = this.#producers.get(key);
    if (before !== undefined) return before;
    const idempotent = acks === -1 && this.#options.idempotent !== false;
    const made = this.#link.client.producer({ ...this.#common, acks, compression: codec, idempotent });
    this.#producers.set(key, made);
    return made;
  }

  get #common(): Parameters<ClientLink['client']['producer']>[0] & { transactionalId?: undefined } {
    const { requestTimeout, retry } = this.#link;
    const { allowAutoTopicCreation = true, maxInFlightRequests, idempotent } = this.#options;
    const most = idempotent === false ? Infinity : MAX_IN_FLIGHT_IDEMPOTENT;
    return {
      autoCreateTopics: allowAutoTopicCreation,
      requestTimeout,
      deliveryTimeout: wholeTime(retry, requestTimeout),
      maxRequestSize: MAX_REQUEST_SIZE,
      bufferMemory: BUFFER_MEMORY,
      ...(maxInFlightRequests === undefined || maxInFlightRequests === null
        ? {}
        : { maxInFlight: Math.max(1, Math.min(maxInFlightRequests, most)) }),
    };
  }

  #transactions(transactionalId: string): { transactionalId: string; transactionTimeout?: number } {
    const { transactionTimeout } = this.#options;
    return { transactionalId, ...(transactionTimeout === undefined ? {} : { transactionTimeout }) };
  }

  async #final<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      const { retries, initialRetryTime } = this.#link.retry;
      throw asFinalError(error, retries, initialRetryTime);
    }
  }
}
