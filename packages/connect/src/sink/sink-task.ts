// One member of a sink's consumer group. It consumes records, converts them, delivers them and commits
// offsets.
//
//     fetch ──> pause partition ──convert──> PartitionPipeline ──> resume: the next batch may follow
//                                                  │ durable
//     every offset.flush.interval.ms, and before a revocation: commit
//
// Invariants:
// - A committed offset is durable in the destination (at-least-once delivery).
// - A partition is paused while its batch is in flight, so memory is bounded by buffer.memory plus the
//   writers' buffers.
// - A slow partition does not block the others.
// - A failure is retried with a visible status, or fails the task. It is never retried silently.

import type { Consumer, Kafka, OwnedPartition, TakenRecords, TopicPartition } from '@moldau/client';
import type { Timer } from '@moldau/runtime';
import {
  ConnectorFailure,
  type GatheringTarget,
  type PartitionWriter,
  ReadAgain,
  RetriableError,
  type SinkRecord,
  type RetryPolicy,
} from '../connector.ts';
import type { Conversion } from '../plan-conversion.ts';
import { DeadLetters, type Refused } from './dead-letters.ts';
import { PartitionLane } from './partition-lane.ts';
import { Backoff, isRetriableKafkaError, messageOf, type Patience, sentence } from './patience.ts';
import { type RawConsumerRecord, readRecords } from './read-records.ts';
import type { SinkSettings } from './sink-settings.ts';

type RawConsumer = Consumer<RawConsumerRecord>;
type Taken = TakenRecords<RawConsumerRecord>;

export interface SinkTaskOptions {
  readonly name: string;
  readonly task: number;
  readonly kafka: Kafka;
  readonly settings: SinkSettings;
  readonly conversion: Conversion;
  readonly batchSize: number;
  readonly retryPolicy?: RetryPolicy | undefined;
  readonly target: GatheringTarget;
  /** Time after which the partitions of a killed process are reassigned, in ms. Default: 10,000. */
  readonly sessionTimeout?: number | undefined;
  readonly tell: (level: 'info' | 'warn', message: string) => void;
}

interface Rewind {
  readonly offset: number;
  readonly backoff: Backoff;
  error: string | undefined;
}

const TICK_MS = 1000;
/** Interval at which a persistent error is logged again. */
const LOG_INTERVAL_MS = 60_000;
/** Fraction of the client's close timeout that flushing may use. The rest is for leaving the group. */
const FLUSH_FRACTION = 0.6;

export class SinkTask {
  readonly #options: SinkTaskOptions;
  readonly #consumer: RawConsumer;
  readonly #lanes = new Map<string, PartitionLane>();
  readonly #deadLetters: DeadLetters;
  readonly #ending = new AbortController();
  readonly #working = new Set<Promise<void>>();
  #failure: unknown;
  /** The last error of each partition that is being retried. */
  readonly #errors = new Map<string, string>();
  /** Partitions that were rewound and have made no progress since. */
  readonly #rewinds = new Map<string, Rewind>();
  /** Wakes the read loop when it waits for max.in.flight.requests. */
  #wake: (() => void) | undefined;
  /** Why the consumer is stalled, for example a missing topic. */
  #stalled: string | undefined;
  /** When an error was last logged. */
  #loggedAt = 0;
  #records = 0;
  readonly #topics = new Set<string>();
  #committedAt = 0;
  #timer: Timer | undefined;

  constructor(options: SinkTaskOptions) {
    const { kafka, settings, name, task, tell, sessionTimeout = 10_000 } = options;
    this.#options = options;
    const pattern = settings['topics.regex'];
    const topics: readonly (string | RegExp)[] =
      pattern === undefined ? settings.topics! : [new RegExp(`^(?:${pattern})$`, 'u')];
    this.#consumer = kafka.consumer({
      group: settings['group.id'] ?? `connect-${name}`,
      topics,
      from: settings['auto.offset.reset'],
      autoCommit: false,
      bufferBytes: settings['buffer.memory'],
      sessionTimeout,
      heartbeatInterval: sessionTimeout / 4,
      // With KIP-848 only the broker can set the session timeout.
      protocol: 'classic',
    });
    this.#deadLetters = new DeadLetters({
      name,
      task,
      settings,
      kafka,
      warn: (message) => tell('warn', message),
    });
  }

  /** Numbers of consumed and of skipped records. */
  get counts(): { readonly records: number; readonly passedOver: number } {
    return { records: this.#records, passedOver: this.#deadLetters.count };
  }

  /** The error that currently blocks progress, if any. */
  get trouble(): string | undefined {
    const rewind = this.#rewinds.values().find(({ error }) => error !== undefined);
    return this.#errors.values().next().value ?? rewind?.error ?? this.#stalled;
  }

  /** Returns the topics that were consumed since the previous call. */
  takeTopics(): readonly string[] {
    const taken = [...this.#topics];
    this.#topics.clear();
    return taken;
  }

  /** Number of records that are not durable in the destination yet, as of the last fetch. */
  get lag(): number {
    return this.#consumer.lag.reduce((sum, { topic, partition, endOffset }) => {
      const lane = this.#lanes.get(`${topic}:${partition}`);
      return sum + Math.max(0, endOffset - (lane?.durable ?? endOffset));
    }, 0);
  }

  /**
   * Runs until close() is called.
   *
   * @throws the error that failed the task
   */
  async run(): Promise<void> {
    const { source } = this.#consumer;
    const stop = source.onRevoke((partitions, deadline) => this.#revoke(partitions, deadline));
    this.#ending.signal.addEventListener('abort', () => this.#wake?.(), { once: true });
    this.#tickLater();
    try {
      await this.#take();
      const left = this.#options.kafka.cluster.closeTimeout * FLUSH_FRACTION;
      const deadline = new AbortController();
      const timer = this.#options.kafka.cluster.clock.setTimer(left, () => deadline.abort());
      await this.#revoke(
        [...this.#lanes.values()].map((lane) => lane.partition),
        deadline.signal,
      );
      timer.cancel();
    } finally {
      stop();
      this.#timer?.cancel();
      await this.#consumer.close().catch(() => {});
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Makes `run` flush, commit and return. */
  close(): void {
    this.#ending.abort(new Error('the connector is closed'));
  }

  async #take(): Promise<void> {
    const { signal } = this.#ending;
    const { source } = this.#consumer;
    const { batchSize, settings } = this.#options;
    while (!signal.aborted) {
      let taken: Taken | undefined;
      try {
        taken = await source.take(batchSize, signal);
      } catch (error) {
        if (signal.aborted) return;
        throw error;
      }
      if (taken === undefined) return;
      source.hold(taken.partition);
      const work = this.#deliver(taken)
        .catch((error: unknown) => this.#fail(error))
        .finally(() => {
          this.#working.delete(work);
          this.#wake?.();
        });
      this.#working.add(work);
      // Closing also wakes the loop, so an unavailable destination cannot block the shutdown.
      if (this.#working.size >= settings['max.in.flight.requests'] && !signal.aborted)
        await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  async #deliver(taken: Taken): Promise<void> {
    const { partition, nextOffset, records } = taken;
    const { source } = this.#consumer;
    const lane = this.#laneOf(partition, records[0]?.offset ?? nextOffset);
    let byOffset: Map<number, RawConsumerRecord> | undefined;
    const raw = ({ offset }: SinkRecord): Refused['record'] => {
      byOffset ??= new Map(records.map((record) => [record.offset, record]));
      return source.raw(byOffset.get(offset)!);
    };
    const convert = (from: number): ReturnType<typeof readRecords> =>
      readRecords(records, from, this.#options.conversion, (record) => source.raw(record));
    try {
      await lane.write(nextOffset, convert, raw);
    } catch (error) {
      return this.#onError(lane, error);
    }
    this.#checkProgress(lane);
    this.#records += records.length;
    this.#topics.add(partition.topic);
    // This frees the fetch buffer. It does not commit.
    source.done(partition, nextOffset);
    source.release(partition);
  }

  #onError(lane: PartitionLane, error: unknown): void {
    // The errors of a revoked partition are irrelevant, because its next owner starts from the committed offset.
    if (lane.over) return;
    if (error instanceof ReadAgain) this.#rewind(lane, error).catch((fatal: unknown) => this.#fail(fatal));
    else this.#fail(error);
  }

  /** Discards the pipeline's writer and reads the partition again from its last durable offset. */
  async #rewind(lane: PartitionLane, error: ReadAgain): Promise<void> {
    const { source } = this.#consumer;
    const { partition } = lane;
    const name = nameOf(partition);
    source.hold(partition);
    await lane.discard();
    this.#checkProgress(lane);
    const previous = this.#rewinds.get(name);
    const failed = (cause: unknown): void => {
      this.#warnRetry(cause);
      rewind.error = messageOf(cause);
    };
    const rewind: Rewind = previous ?? {
      offset: lane.durable,
      backoff: new Backoff({ ...this.#retryPolicy(name), failed }),
      error: undefined,
    };
    if (partition.signal.aborted) return;
    this.#rewinds.set(name, rewind);
    if (previous !== undefined || error.cause instanceof RetriableError)
      await rewind.backoff.wait(error, AbortSignal.any([partition.signal, this.#ending.signal]));
    if (!this.#ending.signal.aborted) source.rewind(partition, lane.durable);
  }

  #checkProgress({ partition, durable }: PartitionLane): void {
    if (this.#rewinds.size === 0) return;
    const rewind = this.#rewinds.get(nameOf(partition));
    if (rewind === undefined || durable <= rewind.offset) return;
    this.#rewinds.delete(nameOf(partition));
    if (rewind.error !== undefined) this.#recovered();
  }

  #laneOf(partition: OwnedPartition, begin: number): PartitionLane {
    const name = nameOf(partition);
    const there = this.#lanes.get(name);
    if (there?.partition === partition) return there;
    // The partition was rewound, or revoked and assigned again.
    void there?.discard();
    this.#errors.delete(name);
    const { topic, partition: number } = partition;
    const lane = new PartitionLane({
      partition,
      begin,
      open: (signal) => this.#open({ topic, partition: number }, signal),
      patience: this.#retryPolicy(name),
      deadLetters: this.#deadLetters,
    });
    this.#lanes.set(name, lane);
    return lane;
  }

  async #open(partition: TopicPartition, signal: AbortSignal): Promise<PartitionWriter> {
    const writer = await this.#options.target.openPartition(partition, signal);
    if (writer.position === 0) return writer;
    const [end] = await this.#consumer.endOffsets([partition], { signal }).catch((error: unknown) => {
      throw isRetriableKafkaError(error) ? new RetriableError(messageOf(error), { cause: error }) : error;
    });
    // New records would be skipped as duplicates.
    if (end !== undefined && end.offset < writer.position)
      throw new ConnectorFailure(
        `The destination has ${partition.topic}-${partition.partition} up to offset ${writer.position}, ` + `but the partition ends at offset ${end.offset}. The topic was probably deleted and recreated. ` + 'Configure another destination.',
      );
    return writer;
  }

  #retryPolicy(partition: string): Patience {
    const { settings, kafka } = this.#options;
    return {
      clock: kafka.cluster.clock,
      random: kafka.cluster.random,
      ...this.#options.retryPolicy,
      lasts: settings['errors.retry.timeout'],
      longest: settings['errors.retry.delay.max.ms'],
      failed: (error) => {
        this.#warnRetry(error);
        this.#errors.set(partition, messageOf(error));
      },
      recovered: () => {
        if (this.#errors.delete(partition)) this.#recovered();
      },
    };
  }

  #warnRetry(error: unknown): void {
    this.#warn(this.trouble === undefined, `${sentence(messageOf(error))} Retrying until it succeeds.`);
  }

  #recovered(): void {
    if (this.trouble === undefined) this.#options.tell('info', 'the destination has recovered');
  }

  /** Logs a warning, rate-limited across retries and partitions. */
  #warn(isNew: boolean, message: string): void {
    const now = this.#options.kafka.cluster.clock.monotonic();
    if (!isNew && now - this.#loggedAt < LOG_INTERVAL_MS) return;
    this.#options.tell('warn', message);
    this.#loggedAt = now;
  }

  #checkConsumer(): void {
    const { status } = this.#consumer;
    const why = status.state === 'stalled' ? status.why : undefined;
    if (why !== undefined) this.#warn(this.#stalled === undefined, `${sentence(why)} Waiting for it to become available.`);
    this.#stalled = why;
  }

  #tickLater(): void {
    this.#timer = this.#options.kafka.cluster.clock.setTimer(TICK_MS, () => {
      this.#checkConsumer();
      for (const lane of this.#lanes.values())
        lane.tick().then(
          () => this.#checkProgress(lane),
          (error: unknown) => this.#onError(lane, error),
        );
      const now = this.#options.kafka.cluster.clock.monotonic();
      if (now - this.#committedAt >= this.#options.settings['offset.flush.interval.ms']) {
        this.#committedAt = now;
        // The coordinator may have moved. The next interval commits again.
        void this.#commit([...this.#lanes.values()]).catch(() => {});
      }
      if (!this.#ending.signal.aborted) this.#tickLater();
    });
  }

  async #revoke(partitions: readonly TopicPartition[], deadline: AbortSignal): Promise<void> {
    const lanes = partitions.flatMap((partition) => this.#lanes.get(nameOf(partition)) ?? []);
    const flush = (lane: PartitionLane): Promise<void> =>
      lane.end(deadline).catch((error: unknown) => {
        // After a retriable failure, the next owner of the partition delivers the records.
        if (!(lane.over || error instanceof RetriableError || error instanceof ReadAgain)) this.#fail(error);
      });
    await Promise.all(lanes.map(flush));
    await this.#commit(lanes, deadline).catch((error: unknown) =>
      this.#options.tell(
        'warn',
        `offset commit failed, so records will be redelivered: ${messageOf(error)}`,
      ),
    );
    for (const lane of lanes) {
      for (const state of [this.#lanes, this.#errors, this.#rewinds]) state.delete(nameOf(lane.partition));
      void lane.discard();
    }
  }

  async #commit(lanes: readonly PartitionLane[], signal?: AbortSignal): Promise<void> {
    // One revoked partition would fail the entire commit.
    const moved = lanes.filter(
      ({ partition, durable, committed }) => !partition.signal.aborted && durable > committed,
    );
    if (moved.length === 0) return;
    const offsets = moved.map(({ partition: { topic, partition }, durable }) => ({
      topic,
      partition,
      offset: durable,
    }));
    await this.#consumer.commit(offsets, signal === undefined ? {} : { signal });
    moved.forEach((lane, at) => (lane.committed = offsets[at]!.offset));
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    this.#ending.abort(error);
  }
}

function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}:${partition}`;
}
