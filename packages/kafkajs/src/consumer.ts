// The KafkaJS consumer: its methods and its lifecycle across runs and crashes. Each run has its own client
// consumer.
//
//   idle ──run──> joining ──> running ──stop──> idle
//    ^                           │ crash
//    └──(no restart)── disconnected ──backoff──> joining …
//
// Invariants:
// - At most one run is active at a time.
// - The consumer never restarts after `stop` or `disconnect`.

import { setTimeout as sleep } from 'node:timers/promises';

import { assignmentByTopic, assignorsFor } from './assigners.ts';
import { ClientLink } from './client-link.ts';
import type {
  Consumer,
  ConsumerConfig,
  ConsumerRunConfig,
  ConsumerSubscribeTopic,
  ConsumerSubscribeTopics,
} from './consumer-api.ts';
import { CONSUMER_EVENTS } from './consumer-events.ts';
import { ConsumerRun } from './consumer-run.ts';
import { checkConsumerConfig, consumerOptions } from './consumer-settings.ts';
import type { BytesConsumer } from './consumer-surroundings.ts';
import { endFromHandler } from './end-from-handler.ts';
import { asFinalError, mapped, mayHelp } from './error-mapping.ts';
import { KafkaJSNonRetriableError } from './errors.ts';
import { describeGroup, type GroupDescription } from './group-description.ts';
import { Instrumentation } from './instrumentation.ts';
import type { KafkaConfig } from './kafka-config.ts';
import type { Logger } from './logger.ts';
import { NetworkEvents, type SeenRequest } from './network-events.ts';
import {
  byTopic,
  checkPartition,
  EARLIEST_OFFSET,
  LATEST_OFFSET,
  parseOffset,
  type TopicPartition,
  type TopicPartitionOffset,
  type TopicPartitionOffsetAndMetadata,
  type TopicPartitions,
} from './offsets.ts';
import { checkSelections, PausedPartitions, type TopicSelection } from './paused-partitions.ts';
import { Subscriptions } from './subscriptions.ts';

const JOIN_LOOK = 20;

/**
 * Timeout for leaving the group. Together with the final commit, it fits within a container's usual shutdown
 * grace period.
 */
const LEAVING = 3_000;

const NOT_RUNNING = 'Consumer group was not initialized, consumer#run must be called first';

export function createConsumer(config: KafkaConfig, options: ConsumerConfig, logger: Logger): Consumer {
  checkConsumerConfig(options);
  const consumer = new FacadeConsumer(config, options, logger);
  return {
    connect: () => consumer.connect(),
    disconnect: () => consumer.disconnect(),
    subscribe: (subscription) => consumer.subscribe(subscription),
    stop: () => consumer.stop(),
    run: (run) => consumer.run(run),
    commitOffsets: (offsets) => consumer.commitOffsets(offsets),
    seek: (at) => consumer.seek(at),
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

/** A run and its client consumer. */
interface Running {
  readonly consumer: BytesConsumer;
  readonly run: ConsumerRun;
  /** Seeks requested before the group was joined. */
  readonly sought: Map<string, TopicPartition & { readonly offset: number }>;
  joined: boolean;
  /** When this join started, as a Unix timestamp in ms. */
  joining: number;
}

class FacadeConsumer {
  readonly #options: ConsumerConfig;
  readonly #logger: Logger;
  readonly #link: ClientLink;
  readonly instrumentation: Instrumentation;
  readonly #network: NetworkEvents;
  readonly #subscriptions = new Subscriptions();
  readonly #paused = new PausedPartitions();
  readonly #assignors: ReturnType<typeof assignorsFor>;
  #running: Running | undefined;
  #config: ConsumerRunConfig | undefined;
  #stopping: Promise<void> | undefined;
  #restart: NodeJS.Timeout | undefined;

  constructor(config: KafkaConfig, options: ConsumerConfig, logger: Logger) {
    this.#options = options;
    this.#logger = logger;
    this.#link = new ClientLink({ config, ...options, logger, what: 'consumer' });
    this.#assignors = assignorsFor(options.partitionAssigners, {
      groupId: options.groupId,
      logger,
      client: () => this.#link.client,
      topics: () => this.#subscriptions.topics.filter((topic) => typeof topic === 'string'),
    });
    this.instrumentation = new Instrumentation(CONSUMER_EVENTS, 'consumer', logger);
    this.#network = new NetworkEvents(this.instrumentation, CONSUMER_EVENTS, config.clientId ?? 'kafkajs', {
      names: [CONSUMER_EVENTS.HEARTBEAT, CONSUMER_EVENTS.FETCH_START, CONSUMER_EVENTS.FETCH],
      began: ({ api, broker }) => {
        if (api === 'Fetch') this.instrumentation.emit(CONSUMER_EVENTS.FETCH_START, { nodeId: broker });
      },
      ended: (request) => this.#requested(request),
    });
  }

  async connect(): Promise<void> {
    await this.#link.connect();
    this.#network.start();
    this.instrumentation.emit(CONSUMER_EVENTS.CONNECT, null);
  }

  disconnect(): Promise<void> {
    return endFromHandler(this, () => this.#disconnect());
  }

  async #disconnect(): Promise<void> {
    await this.#stopOnce();
    await mapped(() => this.#link.disconnect());
    this.#network.stop();
    this.instrumentation.emit(CONSUMER_EVENTS.DISCONNECT, null);
  }

  async subscribe(subscription: ConsumerSubscribeTopics | ConsumerSubscribeTopic): Promise<void> {
    if (this.#running !== undefined)
      throw new KafkaJSNonRetriableError('Cannot subscribe to topic while consumer is running');
    const names = this.#subscriptions.add(subscription);
    // As in KafkaJS, calling `connect` first is optional.
    if (!this.#link.connected) await this.connect();
    const { client } = this.#link;
    const autoCreate = this.#options.allowAutoTopicCreation ?? true;
    if (names.length > 0) await mapped(() => client.cluster.topics(names, { autoCreate }));
  }

  async run(config: ConsumerRunConfig = {}): Promise<void> {
    if (this.#running !== undefined) {
      this.#logger.warn('consumer#run was called, but the consumer is already running', { ...this.#group });
      return;
    }
    this.#config = config;
    // If already connected, start synchronously, so that `seek` can follow without awaiting `run`.
    if (!this.#link.connected) await this.connect();
    if (this.#running !== undefined) return;
    await this.#start();
  }

  stop(): Promise<void> {
    return endFromHandler(this, () => this.#stopOnce());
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
    const { run } = this.#expectRunning();
    await mapped(() =>
      run.commit({
        topics: byTopic(offsets, ({ partition, offset, metadata }) => ({ partition, offset, metadata })),
      }),
    );
  }

  seek({ topic, partition, offset: text }: TopicPartitionOffset): void {
    checkPartition(topic, partition);
    const offset = parseOffset(text);
    if (offset < 0 && offset !== EARLIEST_OFFSET && offset !== LATEST_OFFSET)
      throw new KafkaJSNonRetriableError('Offset must not be a negative number');
    const running = this.#expectRunning();
    const at = { topic, partition, offset };
    if (this.#isAssigned(at)) this.#seekNow(running, at);
    else if (!running.joined) running.sought.set(`${topic}:${partition}`, at);
  }

  async describeGroup(): Promise<GroupDescription> {
    const { client } = this.#link;
    return mapped(() => describeGroup(client, this.#options.groupId));
  }

  pause(selections: readonly TopicSelection[] = []): void {
    checkSelections(selections);
    this.#expectRunning();
    this.#paused.pause(selections);
    this.#applyPauses();
  }

  resume(selections: readonly TopicSelection[] = []): void {
    checkSelections(selections);
    this.#expectRunning();
    this.#paused.resume(selections);
    this.#applyPauses();
    this.#running?.run.resumed();
  }

  paused(): TopicPartitions[] {
    const paused = this.#assignment.filter(({ topic, partition }) => this.#paused.has(topic, partition));
    return byTopic(paused, ({ partition }) => partition);
  }

  get #group(): { readonly groupId: string } {
    return { groupId: this.#options.groupId };
  }

  get #assignment(): readonly TopicPartition[] {
    return this.#running?.consumer.assignment ?? [];
  }

  #expectRunning(): Running {
    if (this.#running === undefined) throw new KafkaJSNonRetriableError(NOT_RUNNING);
    return this.#running;
  }

  #isAssigned(at: TopicPartition): boolean {
    return this.#assignment.some(({ topic, partition }) => topic === at.topic && partition === at.partition);
  }

  async #start(): Promise<void> {
    const { client } = this.#link;
    this.#logger.info('Starting', { ...this.#group });
    const { topics, fromBeginning } = this.#subscriptions;
    const consumer = client.consumer({
      ...consumerOptions(this.#options),
      assignors: this.#assignors,
      topics,
      // If `fromBeginning` differs by topic, start at earliest and seek the other topics to latest on
      // assignment.
      from: fromBeginning === false ? 'latest' : 'earliest',
      onRebalance: { assigned: (partitions) => this.#onAssigned(running, partitions) },
    }) as unknown as BytesConsumer;
    const run = new ConsumerRun(consumer, this.#config ?? {}, {
      ...this.#group,
      clientId: client.cluster.clientId,
      clock: client.cluster.clock,
      owner: this,
      logger: this.#logger.namespace('Runner'),
      instrumentation: this.instrumentation,
      retry: this.#link.retry,
      paused: this.#paused,
      pause: (selections) => this.pause(selections),
      resume: (selections) => this.resume(selections),
      crashed: (error) => void this.#crashed(error),
    });
    const running: Running = { consumer, run, sought: new Map(), joined: false, joining: Date.now() };
    this.#running = running;
    run.start();
    await this.#waitForJoin(running);
  }

  /** Resolves when the group has been joined, or when the run has ended or failed. */
  async #waitForJoin(running: Running): Promise<void> {
    for (;;) {
      const { status, groupMetadata } = running.consumer;
      const { state } = status;
      if (this.#running !== running || state === 'failed' || state === 'closed') return;
      // A stalled consumer may never have joined the group.
      const outside = state === 'stalled' && (groupMetadata?.generationId ?? -1) < 0;
      if (running.joined || (state !== 'idle' && state !== 'joining' && !outside)) break;
      await sleep(JOIN_LOOK);
    }
    if (!running.joined) this.#tellJoined(running);
  }

  #onAssigned(running: Running, partitions: readonly TopicPartition[]): void {
    this.#applyPauses();
    for (const at of partitions) {
      const key = `${at.topic}:${at.partition}`;
      const sought = running.sought.get(key);
      if (sought !== undefined) this.#seekNow(running, sought);
    }
    let placed = Promise.resolve();
    if (this.#subscriptions.fromBeginning === undefined) {
      const atEnd = partitions.filter(
        ({ topic, partition }) =>
          !this.#subscriptions.startsAtBeginning(topic) && !running.sought.has(`${topic}:${partition}`),
      );
      if (atEnd.length > 0) placed = this.#startAtEnd(running, atEnd);
    }
    running.sought.clear();
    // Starting at the earliest offset skips nothing, so no start offset needs to be committed.
    if (this.#subscriptions.fromBeginning !== true && partitions.length > 0)
      running.run.keepStarts(partitions, placed);
    this.#tellJoined(running);
  }

  /**
   * Seeks the partitions without a committed offset to latest. They are paused until the committed offsets
   * are known.
   */
  async #startAtEnd({ consumer }: Running, partitions: readonly TopicPartition[]): Promise<void> {
    consumer.pause(partitions);
    try {
      const committed = await consumer.committed(partitions);
      const known = new Set(committed.map(({ topic, partition }) => `${topic}:${partition}`));
      for (const at of partitions)
        if (!known.has(`${at.topic}:${at.partition}`) && this.#isAssigned(at)) consumer.seek(at, 'latest');
    } catch (error) {
      this.#logger.error(`Failed to determine the start offsets: ${(error as Error).message}`, { ...this.#group });
    }
    this.#applyPauses();
  }

  #tellJoined(running: Running): void {
    running.joined = true;
    const { consumer, joining } = running;
    const [first] = this.#assignors;
    const memberAssignment = assignmentByTopic(consumer.assignment);
    const memberId = consumer.groupMetadata?.memberId ?? '';
    const duration = Date.now() - joining;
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
    const consumer = this.#running?.consumer;
    if (consumer === undefined) return;
    const isPaused = ({ topic, partition }: TopicPartition): boolean => this.#paused.has(topic, partition);
    const now = new Set(consumer.paused.map(({ topic, partition }) => `${topic}:${partition}`));
    const { assignment } = consumer;
    consumer.pause(assignment.filter((at) => isPaused(at) && !now.has(`${at.topic}:${at.partition}`)));
    consumer.resume(assignment.filter((at) => !isPaused(at) && now.has(`${at.topic}:${at.partition}`)));
  }

  #seekNow({ consumer, run }: Running, at: TopicPartition & { readonly offset: number }): void {
    const { topic, partition, offset } = at;
    const to = offset === EARLIEST_OFFSET ? 'earliest' : offset === LATEST_OFFSET ? 'latest' : offset;
    consumer.seek({ topic, partition }, to);
    run.moved(at, offset < 0 ? undefined : offset);
  }

  #stopOnce(): Promise<void> {
    this.#stopping ??= this.#stop().finally(() => (this.#stopping = undefined));
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    clearTimeout(this.#restart);
    const running = this.#running;
    if (running !== undefined) {
      await running.run.stop();
      this.#running = undefined;
      await mapped(() => running.consumer.close({ timeout: LEAVING }));
      this.instrumentation.emit(CONSUMER_EVENTS.STOP, null);
    }
    this.#logger.info('Stopped', { ...this.#group });
  }

  async #crashed(error: Error): Promise<void> {
    const { name, message, stack } = error;
    this.#logger.error(`Crash: ${name}: ${message}`, { ...this.#group, stack });
    try {
      await this.#disconnect();
    } catch (reason) {
      this.#logger.error(`Caught error when disconnecting the consumer: ${String(reason)}`);
    }
    const restart = mayHelp(error) && (await this.#wantsRestart(error));
    this.instrumentation.emit(CONSUMER_EVENTS.CRASH, { error, ...this.#group, restart });
    if (!restart) return;
    const retryTime = (error as { retryTime?: number }).retryTime ?? this.#link.retry.initialRetryTime;
    this.#logger.error(`Restarting the consumer in ${retryTime}ms`, { ...this.#group, retryTime });
    this.#restart = setTimeout(() => void this.#startAgain(), retryTime);
  }

  async #startAgain(): Promise<void> {
    try {
      await this.connect();
      await this.#start();
    } catch (error) {
      await this.#crashed(asFinalError(error, 0, this.#link.retry.initialRetryTime) as Error);
    }
  }

  async #wantsRestart(error: Error): Promise<boolean> {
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

  #requested({ context, sentAt, failed }: SeenRequest): void {
    if (failed) return;
    if (context.api === 'Fetch') {
      const duration = Date.now() - sentAt;
      this.instrumentation.emit(CONSUMER_EVENTS.FETCH, {
        numberOfBatches: 0,
        duration,
        nodeId: context.broker,
      });
    } else if (context.api === 'Heartbeat' && this.#running?.consumer.status.state === 'running') {
      const member = this.#running.consumer.groupMetadata;
      this.instrumentation.emit(CONSUMER_EVENTS.HEARTBEAT, {
        ...this.#group,
        memberId: member?.memberId ?? '',
        groupGenerationId: member?.generationId ?? -1,
      });
    }
  }
}
