// The client object: creates producers, consumers and the admin client for one cluster, and reports
// connection status.
//
// Invariants:
// - `close()` closes everything that this client created before it closes the connections.
// - Consumers close first. Each waits for its running handlers and commits their offsets. Producers are
//   flushed and closed afterwards, because those handlers may still send records.
// - No connection, timer or group member remains after `close()`.

import type { OptionRules } from '@moldau/primitives';
import { loadConnection } from '@moldau/runtime/node/connection-variables';
import { type Admin, createAdmin } from './admin/admin.ts';
import { CLOSE_RULES, type CloseOptions, waitAtMost } from './cluster/close-options.ts';
import type { ClusterOptions } from './cluster/cluster-options.ts';
import type { ClusterHealth, ClusterStatus } from './cluster/cluster-status.ts';
import { type OpenCluster, openCluster } from './cluster/open-cluster.ts';
import type { Consumer } from './consumer/consumer-api.ts';
import {
  CONSUMER_RULES,
  type ConsumerOptions,
  type RecordsOf,
  type Subscribable,
} from './consumer/consumer-options.ts';
import { createConsumer } from './consumer/consumer.ts';
import { createMembership } from './consumer/group/group-membership.ts';
import { isInHandler, runOutsideHandlers } from './consumer/handler-scope.ts';
import { MAX_FAILED_RECORD_BYTES } from './consumer/run/failure-writer.ts';
import { RETRY_RULES } from './consumer/run/retry-policy.ts';
import { type Run, startRun } from './consumer/run/run.ts';
import { checkOptions } from './errors/check-options.ts';
import { clientError } from './errors/kafka-error.ts';
import {
  exactlyOnce,
  type ExactlyOnceConsumer,
  type ExactlyOnceHandler,
  type ExactlyOnceOptions,
} from './exactly-once/exactly-once.ts';
import { UnacknowledgedRecords } from './producer/producer-api.ts';
import { PRODUCER_RULES, type ProducerOptions } from './producer/producer-options.ts';
import { createProducer, type Producer } from './producer/producer.ts';
import {
  createTransactionalProducer,
  type TransactionalProducer,
  type TransactionalProducerOptions,
} from './producer/transaction/transactional-producer.ts';
import type { ConsumerRecord } from './record.ts';
import { createShareConsumer, type ShareConsumer } from './share/share-consumer.ts';
import { SHARE_CONSUMER_RULES, type ShareConsumerOptions } from './share/share-options.ts';
import type { AnyTopic } from './topic.ts';

/** Options for `connect()`. All durations are in milliseconds. */
export type ConnectOptions = ClusterOptions;

/**
 * Options for `kafka.exactlyOnce()`. Pass either a transactional `producer` or a `transactionalId`. Given a
 * `transactionalId`, the call creates its own producer and closes it at the end.
 */
export type ExactlyOnceRunOptions<R = ConsumerRecord> = Omit<ExactlyOnceOptions, 'producer'> & {
  readonly handler: ExactlyOnceHandler<R>;
} & (
    | { readonly producer: ExactlyOnceOptions['producer']; readonly transactionalId?: undefined }
    | { readonly transactionalId: string; readonly producer?: undefined }
  );

interface Closable {
  close(options?: CloseOptions): Promise<unknown>;
}

/** Fraction of the close timeout that consumers may use. The rest is reserved for flushing producers. */
const CONSUMER_TIMEOUT_FRACTION = 7 / 8;

const ANY_PRODUCER_RULES: OptionRules<TransactionalProducerOptions> = {
  ...PRODUCER_RULES,
  transactionalId: true,
  transactionTimeout: 'duration',
};

const EXACTLY_ONCE_RULES: OptionRules<ExactlyOnceRunOptions> = {
  handler: true,
  transactionalId: true,
  producer: 'opaque',
  maxRecords: true,
  maxWait: 'duration',
  retry: RETRY_RULES,
  onFailure: 'opaque',
  signal: true,
};

export class Kafka {
  readonly #cluster: OpenCluster;
  /**
   * Producers and consumers created by this client. The references are weak, so unused producers and
   * consumers can be garbage-collected. Active ones stay reachable through their listener on
   * `cluster.closed`.
   */
  readonly #children = new Map<WeakRef<Closable>, 'consumer' | 'producer'>();
  readonly #finalizer = new FinalizationRegistry<WeakRef<Closable>>((reference) =>
    this.#children.delete(reference),
  );
  #deadLetterProducer: Producer | undefined;
  #admin: Admin | undefined;
  #closing: Promise<void> | undefined;
  /** True once `close()` has returned the promise that can reject. Later calls suppress the error. */
  #closeReported = false;

  /** Use `connect()` instead of calling this constructor. */
  constructor(cluster: OpenCluster) {
    this.#cluster = cluster;
  }

  /**
   * Low-level access to broker requests and metadata, for building custom clients. This interface is not
   * stable between minor versions.
   */
  get cluster(): OpenCluster {
    return this.#cluster;
  }

  /** The admin client, for topics, groups, configs, ACLs and more. */
  get admin(): Admin {
    this.#admin ??= createAdmin(this.#cluster);
    return this.#admin;
  }

  /** A snapshot of the connections, brokers and metadata. Sends no request. */
  get status(): ClusterStatus {
    return this.#cluster.status();
  }

  /**
   * Checks whether a broker responds, for use in readiness probes. A failure is returned in the result, not
   * thrown. `timeout` is in milliseconds and defaults to `requestTimeout`.
   *
   * @throws KafkaError ABORTED if `signal` is aborted
   */
  async health(
    options: { readonly signal?: AbortSignal; readonly timeout?: number } = {},
  ): Promise<ClusterHealth> {
    checkOptions('health()', options, { signal: true, timeout: 'duration' });
    return await this.#cluster.health(options);
  }

  /**
   * Creates a transactional producer (KIP-98). It can send records only inside `transaction()`.
   *
   * @throws KafkaError INVALID_ARGUMENT if an option is invalid
   */
  producer(options: TransactionalProducerOptions): TransactionalProducer;
  /**
   * Creates a producer. By default it is idempotent and uses acks=all.
   *
   * @throws KafkaError INVALID_ARGUMENT if an option is invalid
   */
  producer(options?: ProducerOptions & { readonly transactionalId?: undefined }): Producer;
  producer(
    options: ProducerOptions | TransactionalProducerOptions = {},
    ...extra: []
  ): Producer | TransactionalProducer {
    rejectExtraArguments('producer()', extra);
    checkOptions('producer()', options, ANY_PRODUCER_RULES);
    const { transactionalId, transactionTimeout } = options as Partial<TransactionalProducerOptions>;
    if (transactionalId === undefined && transactionTimeout !== undefined)
      throw clientError('INVALID_ARGUMENT', '`transactionTimeout` requires a `transactionalId`');
    return this.#track<Producer | TransactionalProducer>(
      'producer',
      'transactionalId' in options && options.transactionalId !== undefined
        ? createTransactionalProducer(this.#cluster, options)
        : createProducer(this.#cluster, options),
    );
  }

  /**
   * Creates a consumer that either subscribes to topics as a group member or reads manually assigned
   * partitions. It joins the group on the first read.
   *     const consumer = kafka.consumer({ group: 'billing', topics: [orders, payments], from: 'earliest' });
   *     for await (const record of consumer) if (record.topic === 'orders') bill(record.value);
   *
   * @throws KafkaError INVALID_ARGUMENT if an option is invalid
   */
  consumer<const T extends Subscribable>(options: ConsumerOptions<T>, ...extra: []): Consumer<RecordsOf<T>> {
    requireOptions('consumer()', options, "{ group: 'billing', topics: ['orders'] }");
    rejectExtraArguments('consumer()', extra);
    checkOptions<ConsumerOptions>('consumer()', options, CONSUMER_RULES);
    return this.#track(
      'consumer',
      createConsumer(this.#cluster, options, {
        createMembership,
        deadLetters: this.#getDeadLetterProducer,
      }),
    );
  }

  /**
   * Creates a share consumer (KIP-932, Kafka 4.2 or later). Records are delivered and acknowledged
   * individually, so a share group can have more members than partitions.
   *
   * @throws KafkaError INVALID_ARGUMENT if an option is invalid. Reading throws UNSUPPORTED_BY_BROKER if the
   *   cluster has no share groups.
   */
  shareConsumer<const T extends AnyTopic | string>(
    options: ShareConsumerOptions<T>,
    ...extra: []
  ): ShareConsumer<T> {
    requireOptions('shareConsumer()', options, "{ group: 'mailers', topics: ['mails'] }");
    rejectExtraArguments('shareConsumer()', extra);
    checkOptions<ShareConsumerOptions>('shareConsumer()', options, SHARE_CONSUMER_RULES);
    return this.#track('consumer', createShareConsumer(this.#cluster, options, this.#getDeadLetterProducer));
  }

  /**
   * Runs a consume-transform-produce loop until it is closed. The records that the handler sends
   * through `tx` and the consumed offsets are committed in one transaction.
   *
   * @throws the handler's error after its last attempt, or a KafkaError for a fatal error such as
   *   PRODUCER_FENCED
   */
  exactlyOnce<R extends ConsumerRecord>(
    consumer: ExactlyOnceConsumer<R> & Pick<Consumer, 'status'>,
    options: ExactlyOnceRunOptions<R>,
  ): Run {
    const host = {
      cluster: this.#cluster,
      signal: options?.signal,
      status: () => consumer.status,
      isInHandler: () => isInHandler(consumer.source),
    };
    return startRun(host, async (signal) => {
      checkOptions('exactlyOnce()', options, EXACTLY_ONCE_RULES);
      await this.#exactlyOnce(consumer, { ...options, signal });
    });
  }

  async #exactlyOnce<R extends ConsumerRecord>(
    consumer: ExactlyOnceConsumer<R>,
    options: ExactlyOnceRunOptions<R>,
  ): Promise<void> {
    const { transactionalId, producer, handler, ...rest } = options;
    if (typeof handler !== 'function')
      throw clientError('INVALID_ARGUMENT', 'exactlyOnce() requires a `handler` function');
    if ((producer === undefined) === (transactionalId === undefined))
      throw clientError('INVALID_ARGUMENT', 'exactlyOnce() requires either `transactionalId` or `producer`');
    if (producer !== undefined)
      return await exactlyOnce(consumer, { ...rest, producer }, handler, this.#cluster);
    await using ownedProducer = this.producer({ transactionalId });
    await exactlyOnce(consumer, { ...rest, producer: ownedProducer }, handler, this.#cluster);
  }

  /**
   * Closes all producers and consumers of this client, then its connections. Finishes within `timeout` ms
   * even if brokers or handlers hang. Safe to call more than once.
   *
   * When called from a `run()` or `exactlyOnce()` handler, it starts the shutdown and returns immediately.
   * The shutdown continues after the handlers finish.
   *
   * @throws KafkaError: an `UnacknowledgedRecords` error if records were not delivered in time, or TIMED_OUT
   *   if the final commit did not finish. The client is closed regardless. Only the first caller gets the
   *   error, so `await using` does not throw it again.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions('close()', options, CLOSE_RULES);
    const closing = this.#beginClose(options.timeout);
    if (isInHandler(this.#cluster)) {
      closing.catch(() => {});
      return;
    }
    if (this.#closeReported) return closing.catch(() => {});
    this.#closeReported = true;
    return closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Closes the client when `signal` is aborted, like the `signal` option of `connect()`. If that shutdown
   * fails, the next call to `close()` throws the error.
   */
  closeWith(signal: AbortSignal): void {
    const close = (): void => void this.#beginClose().catch(() => {});
    if (signal.aborted) return close();
    signal.addEventListener('abort', close, { once: true });
    this.#cluster.closed.addEventListener('abort', () => signal.removeEventListener('abort', close), {
      once: true,
    });
  }

  /** @internal Makes `close()` also close a writer, together with the producers. */
  static track<Child extends Closable>(kafka: Kafka, child: Child): Child {
    return kafka.#track('producer', child);
  }

  readonly #getDeadLetterProducer = (): Producer =>
    (this.#deadLetterProducer ??= this.producer({ maxRequestSize: MAX_FAILED_RECORD_BYTES }));

  #beginClose(timeout = this.#cluster.closeTimeout): Promise<void> {
    return (this.#closing ??= runOutsideHandlers(() => this.#close(timeout)));
  }

  async #close(timeout: number): Promise<void> {
    const { clock } = this.#cluster;
    const deadline = clock.monotonic() + timeout;
    const failures: unknown[] = [];
    // Close consumers first. A running handler would fail if it sent a record through a closed producer.
    await this.#closeAll('consumer', timeout * CONSUMER_TIMEOUT_FRACTION, failures);
    await this.#closeAll('producer', Math.max(0, deadline - clock.monotonic()), failures);
    await this.#cluster.close();
    if (failures.length > 0)
      throw failures.find((error) => error instanceof UnacknowledgedRecords) ?? failures[0];
  }

  /**
   * Closes all consumers or all producers concurrently. A failure or a slow close does not block the others.
   */
  #closeAll(kind: 'consumer' | 'producer', timeout: number, failures: unknown[]): Promise<void> {
    const matching = [...this.#children].filter(([, childKind]) => childKind === kind);
    const closed = matching.map(async ([child]) => {
      await child
        .deref()
        ?.close({ timeout })
        .catch((error: unknown) => failures.push(error));
    });
    return waitAtMost(this.#cluster.clock, timeout, Promise.all(closed));
  }

  #track<Child extends Closable>(kind: 'consumer' | 'producer', child: Child): Child {
    const reference = new WeakRef<Closable>(child);
    this.#children.set(reference, kind);
    this.#finalizer.register(child, reference);
    return child;
  }
}

/**
 * Creates a client for one cluster. Its producers, consumers and admin client share connections and metadata.
 *
 * Connections are opened lazily. The first call that needs a broker keeps trying to connect until its own
 * timeout expires, so the broker may start after the application.
 *     await using kafka = connect({ brokers: ['localhost:9092'], clientId: 'shop' });
 *
 * Without `brokers`, the address and the credentials come from the environment variables of the CLI, such as
 * MOLDAU_BROKERS (default: `localhost:9092`) and MOLDAU_SASL_USER. With `brokers`, no variable is read.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option or a variable is invalid
 */
export function connect(options: Partial<ConnectOptions> = {}, ...extra: []): Kafka {
  requireOptions('connect()', options, "{ brokers: ['localhost:9092'] }");
  rejectExtraArguments('connect()', extra);
  // Aborting the signal closes the client gracefully, like `close()`.
  const { signal, ...rest } = options;
  checkOptions('connect()', { signal }, { signal: true });
  const kafka = new Kafka(openCluster('brokers' in rest ? (rest as ConnectOptions) : withEnvironment(rest)));
  if (signal !== undefined) kafka.closeWith(signal);
  return kafka;
}

function withEnvironment(options: Partial<ConnectOptions>): ConnectOptions {
  try {
    const { brokers, tls, sasl } = loadConnection(process.env);
    return { ...options, brokers, tls: options.tls ?? tls, sasl: options.sasl ?? sasl };
  } catch (cause) {
    throw clientError('INVALID_ARGUMENT', (cause as Error).message, { cause });
  }
}

function requireOptions(owner: string, options: unknown, example: string): void {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw clientError('INVALID_ARGUMENT', `${owner} takes its options as an object, such as \`${example}\``);
}

/** node-rdkafka takes its topic configs as a second argument, and BullMQ its handler. */
function rejectExtraArguments(owner: string, extra: readonly unknown[]): void {
  // `Array.prototype.map` passes an index.
  if (extra[0] !== undefined && typeof extra[0] !== 'number')
    throw clientError('INVALID_ARGUMENT', `${owner} takes only one argument, which has all of its options`);
}
