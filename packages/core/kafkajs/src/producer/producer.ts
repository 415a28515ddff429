// Implements the KafkaJS producer and its transactions on top of @moldau/client ("the client"). A client
// producer has fixed acks and compression, but KafkaJS sets both per send. This adapter therefore keeps one
// client producer per combination. All of these producers share the same connections.
//
// A KafkaJS transaction stays open between calls. A transaction of the client lasts for one callback, so the
// adapter passes a callback that waits until the application calls `commit` or `abort`.
//
//   transaction() ──> callback runs ──> open ──commit──> callback returns ──> committed
//                                         └────abort───> callback throws ──> aborted
//
// The whole transaction uses one codec. If its first operation is a send that requests a different codec, the
// adapter ends the still-empty transaction. It then begins another on a new client producer with the same
// transactional id.
//
// Invariants:
// - Sends with the same acks and compression are stored in call order.
// - `disconnect` waits for pending sends, up to a timeout.
// - `commit` resolves only after the transaction is committed, and `abort` only after it is aborted.
// - After the transaction has ended, every method except `isActive` rejects.

import {
  KafkaError,
  type Producer as ClientProducer,
  type Transaction as ClientTransaction,
  type TransactionalProducer,
} from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster';
import { ClientConnection } from '../client-connection.ts';
import { asFinalError, asKafkaJSError, withErrorMapping } from '../error-mapping.ts';
import { KafkaJSNonRetriableError } from '../errors.ts';
import { Instrumentation, NetworkEvents } from '../instrumentation.ts';
import type { KafkaConfig } from '../kafka-config.ts';
import type { Logger } from '../logger.ts';
import { parseOffset } from '../offsets.ts';
import { totalRetryTimeMs } from '../retry.ts';
import type {
  Producer,
  ProducerBatch,
  ProducerConfig,
  ProducerEvents,
  RecordMetadata,
  Transaction,
} from './api.ts';
import { type PartitionerArgs, Partitioners } from './partitioners.ts';
import {
  type BatchSender,
  type CodecName,
  resolveAcks,
  sendMessages,
  toCodecName,
  validateMessages,
} from './send-messages.ts';

const EVENTS: ProducerEvents = {
  CONNECT: 'producer.connect',
  DISCONNECT: 'producer.disconnect',
  REQUEST: 'producer.network.request',
  REQUEST_TIMEOUT: 'producer.network.request_timeout',
  REQUEST_QUEUE_SIZE: 'producer.network.request_queue_size',
};

/**
 * The producer's size limits, in bytes. They are high because KafkaJS has no client-side size limit and
 * leaves the check to the broker.
 */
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

/** Thrown inside the client's transaction callback to abort the transaction. */
class AbortRequested extends Error {
  override name = 'Aborted';
}

interface TransactionHooks {
  /**
   * Returns a transactional producer that uses `codec`. If the current producer uses another codec, it is
   * closed and replaced.
   */
  producer(codec: CodecName): Promise<TransactionalProducer>;
  send(sender: BatchSender, batch: ProducerBatch): Promise<RecordMetadata[]>;
  readonly onEnded: () => void;
}

/** An open client transaction. */
interface OpenTransaction {
  readonly tx: ClientTransaction;
  readonly completed: Promise<void>;
  readonly end: PromiseWithResolvers<void>;
}

/**
 * Begins a transaction that compresses with `codec`, unless its first operation is a send that requests
 * another codec.
 * @throws KafkaError if the transaction cannot begin
 */
async function beginTransaction(codec: CodecName, hooks: TransactionHooks): Promise<Transaction> {
  try {
    return toKafkaJSTransaction(await begin(await hooks.producer(codec)), codec, hooks);
  } catch (error) {
    hooks.onEnded();
    throw error;
  }
}

async function begin(producer: TransactionalProducer): Promise<OpenTransaction> {
  const begun = Promise.withResolvers<ClientTransaction>();
  const end = Promise.withResolvers<void>();
  end.promise.catch(() => {});
  const completed = producer.transaction(
    async (tx) => {
      begun.resolve(tx);
      await end.promise;
    },
    { retries: 0 },
  );
  completed.catch(begun.reject);
  return { tx: await begun.promise, completed, end };
}

function toKafkaJSTransaction(
  first: OpenTransaction,
  codec: CodecName,
  hooks: TransactionHooks,
): Transaction {
  let active = true;
  let codecFixed = false;
  let current = Promise.resolve(first);
  /**
   * Returns the client transaction for a send or for `sendOffsets`. The first call fixes the transaction's
   * codec, and later calls ignore `requested`.
   */
  const acquire = (requested: CodecName): Promise<OpenTransaction> => {
    if (!codecFixed && requested !== codec) {
      current = current.then(async ({ completed, end }) => {
        end.resolve();
        await completed;
        return begin(await hooks.producer(requested));
      });
      current.catch(() => {});
    }
    codecFixed = true;
    return current;
  };
  const assertActive = (): void => {
    if (!active) throw new KafkaJSNonRetriableError('Cannot continue to use transaction once ended');
  };
  const sendBatch = async (batch: ProducerBatch): Promise<RecordMetadata[]> => {
    assertActive();
    return withErrorMapping(async () => {
      const { tx } = await acquire(toCodecName(batch.compression));
      return hooks.send(tx, batch);
    });
  };
  return {
    sendBatch,
    send: async ({ topic, messages, ...sendOptions }) =>
      sendBatch({ ...sendOptions, topicMessages: [{ topic, messages }] }),
    sendOffsets: async ({ consumerGroupId, topics }) => {
      assertActive();
      const offsets = topics.flatMap(({ topic, partitions }) =>
        partitions.map(({ partition, offset }) => ({ topic, partition, offset: parseOffset(offset) })),
      );
      // KafkaJS passes only the group id, so the group coordinator cannot verify that the consumer still owns
      // the partitions.
      const group = { groupId: consumerGroupId, generationId: -1, memberId: '', groupInstanceId: null };
      await withErrorMapping(async () => (await acquire(codec)).tx.sendOffsets(group, offsets));
    },
    commit: async () => {
      assertActive();
      active = false;
      try {
        await withErrorMapping(async () => {
          const { completed, end } = await current;
          end.resolve();
          await completed;
        });
      } finally {
        hooks.onEnded();
      }
    },
    abort: async () => {
      assertActive();
      active = false;
      const aborted = new AbortRequested('the transaction was aborted');
      try {
        const { completed, end } = await current;
        end.reject(aborted);
        await completed;
      } catch (error) {
        if (error !== aborted) throw asKafkaJSError(error);
      } finally {
        hooks.onEnded();
      }
    },
    isActive: () => active,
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
    // Wait for sends that are still fetching metadata, because their messages have not reached the client
    // producer yet.
    await this.#waitForPendingSends();
    this.#producers.clear();
    this.#transactional = undefined;
    await withErrorMapping(() => this.#connection.disconnect());
    this.#network.stop();
    this.instrumentation.emit(EVENTS.DISCONNECT, null);
  }

  async #waitForPendingSends(): Promise<void> {
    if (this.#sends.size === 0 || !this.#connection.connected) return;
    await waitAtMost(
      this.#connection.client.cluster.clock,
      PENDING_SENDS_TIMEOUT_MS,
      Promise.allSettled(this.#sends),
    );
  }

  async sendBatch(batch: ProducerBatch): Promise<RecordMetadata[]> {
    const pendingSend = this.#sendBatch(batch);
    this.#sends.add(pendingSend);
    try {
      return await pendingSend;
    } finally {
      this.#sends.delete(pendingSend);
    }
  }

  async #sendBatch(batch: ProducerBatch): Promise<RecordMetadata[]> {
    const topics = validateMessages(batch);
    const acks = resolveAcks(batch.acks, this.idempotent);
    const codec = toCodecName(batch.compression);
    const { client } = this.#connection;
    const producer = this.#producer(acks, codec);
    const recordMetadata = await this.#withFinalError(() =>
      sendMessages(client, producer as BatchSender, topics, this.#sendOptions),
    );
    // With acks=0 the broker reports no offsets.
    return acks === 0 ? [] : recordMetadata;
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
          send: async (sender, batch) => {
            resolveAcks(batch.acks, true);
            return sendMessages(client, sender, validateMessages(batch), this.#sendOptions);
          },
          onEnded: () => (this.#inTransaction = false),
        });
      } catch (error) {
        // A producer that never reached its coordinator has failed permanently. The next transaction creates
        // a new producer.
        if (error instanceof KafkaError && error.code === 'CONNECTION_FAILED')
          this.#transactional = undefined;
        throw error;
      }
    });
  }

  /**
   * Returns a transactional producer with this compression. Only one exists at a time, because a new producer
   * with the same transactional id fences the previous one.
   */
  async #getTransactionalProducer(codec: CodecName, transactionalId: string): Promise<TransactionalProducer> {
    const existing = this.#transactional;
    if (existing?.codec === codec) return existing.producer;
    this.#transactional = undefined;
    await existing?.producer.close();
    const options = {
      ...this.#commonOptions,
      ...this.#transactionOptions(transactionalId),
      compression: codec,
    };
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
    const created = this.#connection.client.producer({
      ...this.#commonOptions,
      acks,
      compression: codec,
      idempotent,
    });
    this.#producers.set(key, created);
    return created;
  }

  get #commonOptions(): Parameters<ClientConnection['client']['producer']>[0] & {
    transactionalId?: undefined;
  } {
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
