// The KafkaJS consumer: its methods and its lifecycle. A run lasts from `run()`, or from a restart, until the
// consumer stops or crashes. Each run creates its own Moldau consumer.
//
//   idle ──run──> joining ──> running ──stop──> idle
//    ^                           │ crash
//    └──(no restart)── disconnected ──backoff──> joining …
//
// The defaults of the config match those of KafkaJS, except for DEFAULT_MAX_WAIT.
//
// Invariants:
// - At most one run is active at a time.
// - The consumer never restarts after `stop` or `disconnect`.

import { KAFKA_OFFSET_RESET, waitAtMost } from '@moldau/client/cluster';
import { type CommonConsumerOptions, isInHandler, runOutsideHandlers } from '@moldau/client/kafkajs-support';
import { partitionKey, sleep } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { ClientConnection } from '../client-connection.ts';
import { asFinalError, isRestartable, withErrorMapping } from '../error-mapping.ts';
import { KafkaJSNonRetriableError } from '../errors.ts';
import { describeGroup, type GroupDescription } from '../group-description.ts';
import { type CompletedRequest, Instrumentation, NetworkEvents } from '../instrumentation.ts';
import type { KafkaConfig } from '../kafka-config.ts';
import type { Logger } from '../logger.ts';
import {
  checkPartition,
  EARLIEST_OFFSET,
  groupByTopic,
  LATEST_OFFSET,
  parseOffset,
  type TopicPartition,
  type TopicPartitionOffset,
  type TopicPartitionOffsetAndMetadata,
  type TopicPartitions,
} from '../offsets.ts';
import {
  type Consumer,
  CONSUMER_EVENTS,
  type ConsumerConfig,
  type ConsumerRunConfig,
  type ConsumerSubscribeTopic,
  type ConsumerSubscribeTopics,
} from './api.ts';
import { assignmentByTopic, toAssignors } from './assigners.ts';
import { checkSelections, PausedPartitions, type TopicSelection } from './paused-partitions.ts';
import { type BytesConsumer, ConsumerRun } from './run.ts';
import { Subscriptions } from './subscriptions.ts';

const MIB = 1024 * 1024;
const DEFAULT_SESSION_TIMEOUT = 30_000;
const DEFAULT_HEARTBEAT_INTERVAL = 3_000;
/**
 * The default of `maxWaitTimeInMs`. KafkaJS uses 5,000. A lower value makes seeks faster, because the new
 * position is fetched only after the pending fetch returns.
 */
const DEFAULT_MAX_WAIT = 500;

/**
 * If a handler is still running this long after it stopped its own consumer, it is assumed to be awaiting
 * that shutdown.
 */
const HANDLER_GRACE_MS = 1_000;

const JOIN_POLL_INTERVAL_MS = 20;

/**
 * Timeout for leaving the group. It is short enough that the final commit and the LeaveGroup request fit
 * within a container's usual shutdown grace period.
 */
const LEAVE_TIMEOUT_MS = 3_000;

const NOT_RUNNING = 'Consumer group was not initialized, consumer#run must be called first';

export function createConsumer(config: KafkaConfig, options: ConsumerConfig, logger: Logger): Consumer {
  checkConsumerConfig(options);
  const consumer = new KafkaJSConsumer(config, options, logger);
  return {
    connect: () => consumer.connect(),
    disconnect: () => consumer.disconnect(),
    subscribe: (subscription) => consumer.subscribe(subscription),
    stop: () => consumer.stop(),
    run: (run) => consumer.run(run),
    commitOffsets: (offsets) => consumer.commitOffsets(offsets),
    seek: (target) => consumer.seek(target),
    describeGroup: () => consumer.describeGroup(),
    pause: (selections) => consumer.pause(selections),
    paused: () => consumer.paused(),
    resume: (selections) => consumer.resume(selections),
    on: (name: string, listener: (event: never) => unknown) =>
      consumer.instrumentation.on(name, listener as never),
    logger: () => logger,
    events: CONSUMER_EVENTS,
  };
}

/** A run and the Moldau consumer that it uses. */
interface ActiveRun {
  readonly consumer: BytesConsumer;
  readonly run: ConsumerRun;
  /** Seeks requested before the group was joined. */
  readonly pendingSeeks: Map<string, TopicPartition & { readonly offset: number }>;
  joined: boolean;
  /** When the run started to join the group, in ms since the Unix epoch. */
  joinStartedAt: number;
}

class KafkaJSConsumer {
  readonly #options: ConsumerConfig;
  readonly #logger: Logger;
  readonly #connection: ClientConnection;
  readonly instrumentation: Instrumentation;
  readonly #network: NetworkEvents;
  readonly #subscriptions = new Subscriptions();
  readonly #paused = new PausedPartitions();
  readonly #assignors: ReturnType<typeof toAssignors>;
  #activeRun: ActiveRun | undefined;
  #config: ConsumerRunConfig | undefined;
  #stopping: Promise<void> | undefined;
  /** How often the application has called `stop` or `disconnect`. A call cancels every pending start. */
  #stopCount = 0;
  #restart: Timer | undefined;

  constructor(config: KafkaConfig, options: ConsumerConfig, logger: Logger) {
    this.#options = options;
    this.#logger = logger;
    this.#connection = new ClientConnection({ config, ...options, logger, ownerName: 'consumer' });
    this.#assignors = toAssignors(options.partitionAssigners, {
      groupId: options.groupId,
      logger,
      client: () => this.#connection.client,
      topics: () => this.#subscriptions.topics.filter((topic) => typeof topic === 'string'),
    });
    this.instrumentation = new Instrumentation(CONSUMER_EVENTS, 'consumer', logger);
    this.#network = new NetworkEvents(this.instrumentation, CONSUMER_EVENTS, config.clientId ?? 'kafkajs', {
      names: [CONSUMER_EVENTS.HEARTBEAT, CONSUMER_EVENTS.FETCH_START, CONSUMER_EVENTS.FETCH],
      onStart: ({ api, broker }) => {
        if (api === 'Fetch') this.instrumentation.emit(CONSUMER_EVENTS.FETCH_START, { nodeId: broker });
      },
      onEnd: (request) => this.#onRequestEnded(request),
    });
  }

  async connect(): Promise<void> {
    await this.#connection.connect();
    this.#network.start();
    this.instrumentation.emit(CONSUMER_EVENTS.CONNECT, null);
  }

  disconnect(): Promise<void> {
    this.#stopCount++;
    return stopWithoutDeadlock(this, this.#connection.clock, () => this.#disconnect());
  }

  async #disconnect(): Promise<void> {
    await this.#stopOnce();
    await withErrorMapping(() => this.#connection.disconnect());
    this.#network.stop();
    this.instrumentation.emit(CONSUMER_EVENTS.DISCONNECT, null);
  }

  async subscribe(subscription: ConsumerSubscribeTopics | ConsumerSubscribeTopic): Promise<void> {
    if (this.#activeRun !== undefined)
      throw new KafkaJSNonRetriableError('Cannot subscribe to topic while consumer is running');
    const names = this.#subscriptions.add(subscription);
    // As in KafkaJS, calling `connect` first is optional.
    if (!this.#connection.connected) await this.connect();
    const { client } = this.#connection;
    const autoCreate = this.#options.allowAutoTopicCreation ?? true;
    if (names.length > 0) await withErrorMapping(() => client.cluster.topics(names, { autoCreate }));
  }

  async run(config: ConsumerRunConfig = {}): Promise<void> {
    if (this.#activeRun !== undefined) {
      this.#logger.warn('consumer#run was called, but the consumer is already running', { ...this.#group });
      return;
    }
    this.#config = config;
    // If already connected, start synchronously, so that `seek` can follow without awaiting `run`.
    const stopCount = this.#stopCount;
    if (!this.#connection.connected) await this.connect();
    if (this.#activeRun !== undefined || stopCount !== this.#stopCount) return;
    // NestJS runs a consumer without topics for a client that only emits events.
    if (this.#subscriptions.topics.length > 0) await this.#start();
  }

  stop(): Promise<void> {
    this.#stopCount++;
    return stopWithoutDeadlock(this, this.#connection.clock, () => this.#stopOnce());
  }

  async commitOffsets(offsets: readonly TopicPartitionOffsetAndMetadata[] = []): Promise<void> {
    for (const { topic, partition, offset, metadata } of offsets) {
      checkPartition(topic, partition);
      if (parseOffset(offset) < 0) throw new KafkaJSNonRetriableError('Offset must not be a negative number');
      if (metadata !== undefined && metadata !== null && typeof metadata !== 'string')
        throw new KafkaJSNonRetriableError(
          `Invalid offset metadata, expected string or null, received ${String(metadata)}`,
        );
    }
    const { run } = this.#requireRunning();
    await withErrorMapping(() =>
      run.commit({
        topics: groupByTopic(offsets, ({ partition, offset, metadata }) => ({ partition, offset, metadata })),
      }),
    );
  }

  seek({ topic, partition, offset: text }: TopicPartitionOffset): void {
    checkPartition(topic, partition);
    const offset = parseOffset(text);
    if (offset < 0 && offset !== EARLIEST_OFFSET && offset !== LATEST_OFFSET)
      throw new KafkaJSNonRetriableError('Offset must not be a negative number');
    const running = this.#requireRunning();
    const target = { topic, partition, offset };
    if (this.#isAssigned(target)) this.#seekNow(running, target);
    else if (!running.joined) running.pendingSeeks.set(partitionKey({ topic, partition }), target);
  }

  async describeGroup(): Promise<GroupDescription> {
    const { client } = this.#connection;
    return withErrorMapping(() => describeGroup(client, this.#options.groupId));
  }

  pause(selections: readonly TopicSelection[] = []): void {
    checkSelections(selections);
    this.#requireRunning();
    this.#paused.pause(selections);
    this.#applyPauses();
  }

  resume(selections: readonly TopicSelection[] = []): void {
    checkSelections(selections);
    this.#requireRunning();
    this.#paused.resume(selections);
    this.#applyPauses();
    this.#activeRun?.run.onResumed();
  }

  paused(): TopicPartitions[] {
    const paused = this.#assignment.filter(({ topic, partition }) => this.#paused.has(topic, partition));
    return groupByTopic(paused, ({ partition }) => partition);
  }

  get #group(): { readonly groupId: string } {
    return { groupId: this.#options.groupId };
  }

  get #assignment(): readonly TopicPartition[] {
    return this.#activeRun?.consumer.assignment ?? [];
  }

  #requireRunning(): ActiveRun {
    if (this.#activeRun === undefined) throw new KafkaJSNonRetriableError(NOT_RUNNING);
    return this.#activeRun;
  }

  #isAssigned(target: TopicPartition): boolean {
    return this.#assignment.some(
      ({ topic, partition }) => topic === target.topic && partition === target.partition,
    );
  }

  async #start(): Promise<void> {
    const { client } = this.#connection;
    this.#logger.info('Starting', { ...this.#group });
    const { topics, fromBeginning } = this.#subscriptions;
    const consumer = client.consumer({
      ...toConsumerOptions(this.#options),
      ...KAFKA_OFFSET_RESET,
      assignors: this.#assignors,
      topics,
      // If `fromBeginning` differs by topic, start at earliest. On assignment, #startAtEnd() moves the
      // partitions of topics without `fromBeginning` to latest.
      from: fromBeginning === false ? 'latest' : 'earliest',
      onOffsetReset: ({ reason, message, topic, partition }) =>
        this.#logger[reason === 'no-committed-offset' ? 'debug' : 'warn'](`Offset reset: ${message}`, {
          ...this.#group,
          topic,
          partition,
        }),
      onRebalance: { assigned: (partitions) => this.#onAssigned(running, partitions) },
    }) as unknown as BytesConsumer;
    const run = new ConsumerRun(consumer, this.#config ?? {}, {
      ...this.#group,
      clientId: client.cluster.clientId,
      clock: client.cluster.clock,
      random: client.cluster.random,
      owner: this,
      logger: this.#logger.namespace('Runner'),
      instrumentation: this.instrumentation,
      retry: this.#connection.retry,
      paused: this.#paused,
      findTopicId: (topic) => client.cluster.image.topics.get(topic)?.id,
      pause: (selections) => this.pause(selections),
      resume: (selections) => this.resume(selections),
      onCrash: (error) => void this.#handleCrash(error),
    });
    const running: ActiveRun = {
      consumer,
      run,
      pendingSeeks: new Map(),
      joined: false,
      joinStartedAt: client.cluster.clock.now(),
    };
    this.#activeRun = running;
    run.start();
    await this.#waitForJoin(running);
  }

  /** Resolves when the group has been joined, or when the run has ended or failed. */
  async #waitForJoin(running: ActiveRun): Promise<void> {
    for (;;) {
      const { status, groupMetadata } = running.consumer;
      const { state } = status;
      if (this.#activeRun !== running || state === 'failed' || state === 'closed') return;
      // A stalled consumer counts as joined only if it has a generation id.
      const notInGroup = state === 'stalled' && (groupMetadata?.generationId ?? -1) < 0;
      if (running.joined || (state !== 'idle' && state !== 'starting' && !notInGroup)) break;
      await sleep(this.#connection.clock, JOIN_POLL_INTERVAL_MS);
    }
    if (!running.joined) this.#emitJoined(running);
  }

  #onAssigned(running: ActiveRun, partitions: readonly TopicPartition[]): void {
    this.#applyPauses();
    for (const target of partitions) {
      const key = partitionKey(target);
      const pendingSeek = running.pendingSeeks.get(key);
      if (pendingSeek !== undefined) this.#seekNow(running, pendingSeek);
    }
    let positioned = Promise.resolve();
    if (this.#subscriptions.fromBeginning === undefined) {
      const latestPartitions = partitions.filter(
        ({ topic, partition }) =>
          !this.#subscriptions.startsAtBeginning(topic) &&
          !running.pendingSeeks.has(partitionKey({ topic, partition })),
      );
      if (latestPartitions.length > 0) positioned = this.#startAtEnd(running, latestPartitions);
    }
    running.pendingSeeks.clear();
    // Commit the start offsets, so that a restart at "latest" skips no records. Starting at the earliest
    // offset skips nothing, so it needs no such commit.
    if (this.#subscriptions.fromBeginning !== true && partitions.length > 0)
      running.run.commitStartOffsets(partitions, positioned);
    this.#emitJoined(running);
  }

  /**
   * Seeks to latest in each of `partitions` that has no committed offset. All of `partitions` are paused
   * until the committed offsets are known.
   */
  async #startAtEnd({ consumer }: ActiveRun, partitions: readonly TopicPartition[]): Promise<void> {
    consumer.pause(partitions);
    try {
      const committed = await consumer.committed(partitions);
      const committedKeys = new Set(committed.map(partitionKey));
      for (const target of partitions)
        if (!committedKeys.has(partitionKey(target)) && this.#isAssigned(target))
          consumer.seek(target, 'latest');
    } catch (error) {
      this.#logger.error(`Failed to determine the start offsets: ${(error as Error).message}`, {
        ...this.#group,
      });
    }
    this.#applyPauses();
  }

  #emitJoined(running: ActiveRun): void {
    running.joined = true;
    const { consumer, joinStartedAt } = running;
    const [first] = this.#assignors;
    const memberAssignment = assignmentByTopic(consumer.assignment);
    const memberId = consumer.groupMetadata?.memberId ?? '';
    const duration = this.#connection.clock.now() - joinStartedAt;
    this.#logger.info('Consumer has joined the group', {
      ...this.#group,
      memberId,
      memberAssignment,
      duration,
    });
    this.instrumentation.emit(CONSUMER_EVENTS.GROUP_JOIN, {
      ...this.#group,
      memberId,
      leaderId: '',
      isLeader: false,
      memberAssignment,
      groupProtocol: typeof first === 'object' ? first.name : first,
      duration,
    });
  }

  #applyPauses(): void {
    const consumer = this.#activeRun?.consumer;
    if (consumer === undefined) return;
    const isPaused = ({ topic, partition }: TopicPartition): boolean => this.#paused.has(topic, partition);
    const pausedKeys = new Set(consumer.paused.map(partitionKey));
    const { assignment } = consumer;
    consumer.pause(assignment.filter((target) => isPaused(target) && !pausedKeys.has(partitionKey(target))));
    consumer.resume(assignment.filter((target) => !isPaused(target) && pausedKeys.has(partitionKey(target))));
  }

  #seekNow({ consumer, run }: ActiveRun, target: TopicPartition & { readonly offset: number }): void {
    const { topic, partition, offset } = target;
    const to = offset === EARLIEST_OFFSET ? 'earliest' : offset === LATEST_OFFSET ? 'latest' : offset;
    consumer.seek({ topic, partition }, to);
    run.onSeek(target, offset < 0 ? undefined : offset);
  }

  #stopOnce(): Promise<void> {
    this.#stopping ??= this.#stop().finally(() => (this.#stopping = undefined));
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#restart?.cancel();
    const running = this.#activeRun;
    if (running !== undefined) {
      await running.run.stop();
      this.#activeRun = undefined;
      await withErrorMapping(() => running.consumer.close({ timeout: LEAVE_TIMEOUT_MS }));
      this.instrumentation.emit(CONSUMER_EVENTS.STOP, null);
    }
    this.#logger.info('Stopped', { ...this.#group });
  }

  async #handleCrash(error: Error): Promise<void> {
    const { name, message, stack } = error;
    const stopCount = this.#stopCount;
    const wasStopping = this.#stopping !== undefined;
    const isStopped = (): boolean => wasStopping || stopCount !== this.#stopCount;
    this.#logger.error(`Crash: ${name}: ${message}`, { ...this.#group, stack });
    try {
      await this.#disconnect();
    } catch (reason) {
      this.#logger.error(`Caught error when disconnecting the consumer: ${String(reason)}`);
    }
    const restart = isRestartable(error) && (await this.#shouldRestart(error)) && !isStopped();
    this.instrumentation.emit(CONSUMER_EVENTS.CRASH, { error, ...this.#group, restart });
    // A listener may have stopped the consumer.
    if (!restart || isStopped()) return;
    const retryTime = (error as { retryTime?: number }).retryTime ?? this.#connection.retry.initialRetryTime;
    this.#logger.error(`Restarting the consumer in ${retryTime}ms`, { ...this.#group, retryTime });
    this.#restart = this.#connection.clock.setTimer(retryTime, () => void this.#restartRun());
  }

  async #restartRun(): Promise<void> {
    const stopCount = this.#stopCount;
    const isObsolete = (): boolean => stopCount !== this.#stopCount || this.#activeRun !== undefined;
    if (isObsolete()) return;
    try {
      await this.connect();
      if (!isObsolete()) await this.#start();
    } catch (error) {
      if (stopCount !== this.#stopCount) return;
      await this.#handleCrash(asFinalError(error, 0, this.#connection.retry.initialRetryTime) as Error);
    }
  }

  async #shouldRestart(error: Error): Promise<boolean> {
    const { restartOnFailure } = this.#options.retry ?? {};
    if (restartOnFailure === undefined) return true;
    try {
      return await restartOnFailure(error);
    } catch (reason) {
      this.#logger.error('The "restartOnFailure" callback failed; restarting the consumer', {
        error: (reason as Error).message,
        ...this.#group,
      });
      return true;
    }
  }

  #onRequestEnded({ context, sentAt, failed }: CompletedRequest): void {
    if (failed) return;
    if (context.api === 'Fetch') {
      const duration = Date.now() - sentAt;
      this.instrumentation.emit(CONSUMER_EVENTS.FETCH, {
        numberOfBatches: 0,
        duration,
        nodeId: context.broker,
      });
    } else if (context.api === 'Heartbeat' && this.#activeRun?.consumer.status.state === 'running') {
      const member = this.#activeRun.consumer.groupMetadata;
      this.instrumentation.emit(CONSUMER_EVENTS.HEARTBEAT, {
        ...this.#group,
        memberId: member?.memberId ?? '',
        groupGenerationId: member?.generationId ?? -1,
      });
    }
  }
}

/** @throws KafkaJSNonRetriableError */
function checkConsumerConfig(config: ConsumerConfig): void {
  const { groupId } = config;
  if (typeof groupId !== 'string' || groupId === '')
    throw new KafkaJSNonRetriableError('Consumer groupId must be a non-empty string.');
  const { sessionTimeout = DEFAULT_SESSION_TIMEOUT, heartbeatInterval = DEFAULT_HEARTBEAT_INTERVAL } = config;
  if (heartbeatInterval >= sessionTimeout)
    throw new KafkaJSNonRetriableError(
      `Consumer heartbeatInterval (${heartbeatInterval}) must be lower than sessionTimeout (${sessionTimeout}). It is recommended to set heartbeatInterval to approximately a third of the sessionTimeout.`,
    );
}

/**
 * Converts the KafkaJS consumer config to the Moldau client's options. ConsumerRun commits offsets itself, so
 * the client's auto-commit is off. The classic group protocol lets consumers of the original KafkaJS library
 * join the same group.
 */
function toConsumerOptions(config: ConsumerConfig): Omit<CommonConsumerOptions, 'assignors'> {
  return {
    group: config.groupId,
    protocol: 'classic',
    autoCommit: false,
    isolation: config.readUncommitted === true ? 'read_uncommitted' : 'read_committed',
    sessionTimeout: config.sessionTimeout ?? DEFAULT_SESSION_TIMEOUT,
    rebalanceTimeout: config.rebalanceTimeout ?? 60_000,
    heartbeatInterval: config.heartbeatInterval ?? DEFAULT_HEARTBEAT_INTERVAL,
    fetch: {
      minBytes: config.minBytes ?? 1,
      maxBytes: config.maxBytes ?? 10 * MIB,
      maxBytesPerPartition: config.maxBytesPerPartition ?? MIB,
      maxWait: config.maxWaitTimeInMs ?? DEFAULT_MAX_WAIT,
    },
    topicRefresh: config.metadataMaxAge ?? 300_000,
    ...(config.rackId === undefined || config.rackId === '' ? {} : { rack: config.rackId }),
  };
}

/**
 * Calls `stop` for the consumer `owner`. Does not deadlock if the caller is one of that consumer's handlers.
 *
 * Stopping a consumer waits for its handlers, so a handler that stops its own consumer needs special
 * treatment:
 *
 * - `void consumer.disconnect().then(exit)` works as in KafkaJS. The handler returns, the offsets are
 *   committed, and then the promise resolves.
 * - `await consumer.disconnect()` deadlocks in KafkaJS. Here the promise resolves after a grace period, and
 *   the consumer stops once the handler has returned.
 *
 * The two cases differ only in whether the handler is still running after the grace period.
 */
function stopWithoutDeadlock(owner: object, clock: Clock, stop: () => Promise<void>): Promise<void> {
  const stopping = runOutsideHandlers(stop);
  return isInHandler(owner)
    ? Promise.race([stopping, waitAtMost(clock, HANDLER_GRACE_MS, stopping)])
    : stopping;
}
