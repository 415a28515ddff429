// One member of a sink's consumer group. It hands each batch to a pipeline, and commits offsets.
// Whatever follows a restore, a takeover or a lost destination is in recovery/. For a replica, rounds/
// decides when a batch is delivered.
//
//     fetch ──> pause partition ──> PartitionPipeline ──> resume partition
//                                          │ durable offset
//                                          v
//              commit, every offset.flush.interval.ms and before a revocation
//
// Invariants:
// - All records before a committed offset are durable in the destination (at-least-once delivery).
// - A partition is paused while its batch is in flight, so memory is bounded by buffer.memory plus the
//   writers' buffers.
// - A delivery failure is either retried and shown in the status, or fails the task. A failed periodic offset
//   commit is retried at the next interval, and stalls the task if the failure persists.

import type { Consumer, FetchedRecords, Kafka, Logger, OwnedPartition, TopicPartition } from '@moldau/client';
import { KAFKA_OFFSET_RESET } from '@moldau/client/cluster';
import type { OffsetResetMessage as OffsetReset } from '@moldau/client/diagnostics';
import { hasMoved } from '@moldau/client/service';
import { invariant, partitionKey } from '@moldau/primitives';
import type { Timer } from '@moldau/runtime';
import type { RetryPolicy } from '../api/connector.ts';
import type { SharedTransaction } from '../api/round-api.ts';
import type { BufferingSinkWriter, SetAsideTable } from '../api/writer-api.ts';
import type { Conversion } from '../runtime/conversion.ts';
import type { OffsetsTopic } from '../source/source-offsets.ts';
import { DeadLetters, type DeadLettersOptions } from './dead-letters.ts';
import { OffsetCommitter, type TaskGaps, type TaskOffsetBackup } from './offset-committer.ts';
import { PartitionPipeline, whenAborted } from './partition-pipeline.ts';
import { PartitionRetries } from './partition-retries.ts';
import { errorMessage, isTransient, type RetryOptions } from '../toolkit/retry.ts';
import { RejectionBreaker } from './rejection-breaker.ts';
import { Redrives } from './history/redrives.ts';
import { Refills } from './recovery/refills.ts';
import { SinkRecovery } from './recovery/sink-recovery.ts';
import type { RewindReport, SkipReport } from './recovery/rewind-warning.ts';
import { RewoundLogs } from './recovery/rewound-logs.ts';
import type { RawConsumerRecord } from './convert-records.ts';
import { Boundaries } from './rounds/boundaries.ts';
import { createOneMemberAssignor } from './rounds/one-member-assignor.ts';
import { Rounds } from './rounds/rounds.ts';
import { SourceFeed } from './rounds/source-feed.ts';
import { compileTopicsRegex, consumesTopic, type SinkConfig, sinkGroupId } from './sink-config.ts';

type RawConsumer = Consumer<RawConsumerRecord>;
type FetchedBatch = FetchedRecords<RawConsumerRecord>;

export interface SinkTaskOptions {
  readonly name: string;
  readonly task: number;
  readonly kafka: Kafka;
  readonly config: SinkConfig;
  readonly conversion: Conversion;
  readonly batchSize: number;
  readonly retryPolicy?: RetryPolicy | undefined;
  readonly writer: BufferingSinkWriter;
  /** Whether the destination's offsets take precedence. Commits then say so in their metadata. */
  readonly storesOffsets?: boolean | undefined;
  /** Whether an operator can reset the destination's offsets. */
  readonly resetsOffsets?: boolean | undefined;
  /**
   * The consumer's session timeout, in ms. The partitions of a killed process are reassigned after this time.
   * Default: 10,000.
   */
  readonly sessionTimeout?: number | undefined;
  /** The topics that the sink has consumed before, but in which its group has no offset. */
  readonly topicsWithLostOffsets?: ReadonlySet<string> | undefined;
  /** Whether the task has a RejectionBreaker. */
  readonly hasDefaultTolerance: boolean;
  readonly isReplica: boolean;
  readonly backup: TaskOffsetBackup;
  readonly sourceOffsets: () => Promise<OffsetsTopic>;
  readonly gaps?: TaskGaps | undefined;
  readonly maskValues: DeadLettersOptions['maskValues'];
  readonly logger: Logger;
}

const TICK_MS = 1000;
/** Interval at which a persistent error is logged again. */
const LOG_INTERVAL_MS = 60_000;
/**
 * The fraction of the client's close timeout that is available for flushing. The rest is for leaving the
 * group.
 */
const FLUSH_FRACTION = 0.6;

export class SinkTask {
  readonly #options: SinkTaskOptions;
  readonly #consumer: RawConsumer;
  readonly #pipelines = new Map<string, PartitionPipeline>();
  readonly #deadLetters: DeadLetters;
  readonly #redrives: Redrives;
  readonly #breaker: RejectionBreaker | undefined;
  readonly #rewoundLogs: RewoundLogs;
  readonly #recovery: SinkRecovery;
  readonly #committer: OffsetCommitter;
  /** Present if the writers share a transaction. */
  readonly #rounds: Rounds | undefined;
  readonly #abortController = new AbortController();
  readonly #inFlight = new Set<Promise<void>>();
  /** The partitions whose pipeline is writing a batch. */
  readonly #delivering = new Set<OwnedPartition>();
  #failure: unknown;
  /** The last error of each partition that is being retried. */
  readonly #errors = new Map<string, string>();
  readonly #retries: PartitionRetries;
  /** Wakes the consume loop while it is blocked by the max.in.flight.requests limit. */
  #wake: (() => void) | undefined;
  /** Why the consumer is stalled, for example a missing topic. */
  #stallReason: string | undefined;
  /** When an error was last logged. */
  #loggedAt = 0;
  #recordCount = 0;
  readonly #topics = new Set<string>();
  #timer: Timer | undefined;

  constructor(options: SinkTaskOptions) {
    const { kafka, config, name, logger, sessionTimeout = 10_000 } = options;
    this.#options = options;
    this.#redrives = new Redrives(options);
    this.#rewoundLogs = new RewoundLogs({
      ...options,
      redrives: this.#redrives,
      readCommit: async (partition, signal) => (await this.#consumer.committed([partition], { signal }))[0],
      write: (partition, ownerEpoch, work) => {
        this.#rounds?.onOwner(ownerEpoch);
        return this.#rounds?.include(partition, work) ?? work();
      },
    });
    this.#breaker = options.hasDefaultTolerance ? new RejectionBreaker(logger) : undefined;
    const pattern = config['topics.regex'];
    const topics: readonly (string | RegExp)[] =
      pattern === undefined ? config.topics! : [compileTopicsRegex(pattern)];
    const group = sinkGroupId(name, config['group.id']);
    this.#consumer = kafka.consumer({
      group,
      topics,
      from: config['auto.offset.reset'],
      // A start that the consumer commits would replace expired offsets before their copy is restored.
      ...KAFKA_OFFSET_RESET,
      autoCommit: false,
      bufferBytes: config['buffer.memory'],
      sessionTimeout,
      heartbeatInterval: sessionTimeout / 4,
      // Use the classic protocol, because with KIP-848 only the broker can set the session timeout.
      protocol: 'classic',
      // During an upgrade, the group can have members that know only the second one.
      ...(options.writer.transaction && { assignors: [createOneMemberAssignor(), 'range'] as const }),
      onRebalance: { assigned: () => this.#onAssigned(), lost: () => void this.#rounds?.release() },
      onOffsetReset: (reset) => this.#onOffsetReset(reset),
    });
    const refills = options.writer.refills
      ? new Refills({ kafka, consumer: this.#consumer, logger })
      : undefined;
    this.#committer = new OffsetCommitter({
      refills,
      consumer: this.#consumer,
      clock: kafka.cluster.clock,
      config,
      storesOffsets: options.storesOffsets === true,
      backup: options.backup,
      gaps: options.gaps,
      onFailure: (error) => this.#fail(error),
    });
    this.#retries = new PartitionRetries({
      ...options,
      consumer: this.#consumer,
      retryOptions: {
        ...this.#retryOptions('rewinds'),
        onFailure: (error) => this.#warnRetry(error),
        onRecovery: () => this.#logIfRecovered(),
      },
      commit: (pipeline) => this.#committer.commit([pipeline], this.#abortController.signal),
      waitForTurn: (partition) => this.#rounds?.waitForTurn(partition),
      signal: this.#abortController.signal,
    });
    this.#recovery = new SinkRecovery({
      retries: this.#retries,
      kafka,
      writer: options.writer,
      logs: this.#rewoundLogs,
      refills,
      consumer: this.#consumer,
      pipelines: this.#pipelines,
      group,
      committer: this.#committer,
      retryOptions: (key) => this.#retryOptions(key),
      forgetError: (key) => this.#errors.delete(key),
      logger,
      signal: this.#abortController.signal,
      onFailure: (error) => this.#fail(error),
      onOwner: (epoch) => this.#rounds?.onOwner(epoch),
      onChecked: () => this.#rounds?.tick(),
    });
    this.#deadLetters = new DeadLetters(options);
    this.#rounds = options.writer.transaction && this.#createRounds(options.writer.transaction);
  }

  #createRounds(transaction: SharedTransaction): Rounds {
    const { kafka, config, sourceOffsets: offsets } = this.#options;
    const { signal } = this.#abortController;
    const read = transaction.createReader();
    return new Rounds({
      consumer: this.#consumer,
      transaction,
      boundaries: new Boundaries((topic) => consumesTopic(config, topic)),
      feed: new SourceFeed({ kafka, offsets, read, retryOptions: this.#retryOptions('sources'), signal }),
      deliver: (batch) => this.#deliver(batch),
      onCommitted: (partitions) => {
        for (const partition of partitions) this.#tick(this.#pipelines.get(partitionKey(partition)));
      },
      retryNow: (key) => this.#retries.endBackoff(key),
      checks: this.#recovery,
      retryOptions: this.#retryOptions('round'),
      signal,
      onFailure: (error) => this.#fail(error),
    });
  }

  /** The number of records that this task has consumed, skipped, and written to the dead-letter topic. */
  get counts(): { readonly records: number; readonly skipped: number; readonly deadLetters: number } {
    const { count, writtenCount } = this.#deadLetters;
    return { records: this.#recordCount, skipped: count, deadLetters: writtenCount };
  }

  get skipWarning(): string | undefined {
    return this.#deadLetters.warning;
  }

  get missedDeletes(): string | undefined {
    return this.#recovery.missedDeletes;
  }

  get redriveWarning(): string | undefined {
    return this.#redrives.warning;
  }

  get roundsWarning(): string | undefined {
    return this.#rounds?.warning;
  }

  /** The delivery error that is being retried, if any. */
  get lastError(): string | undefined {
    return this.#errors.values().next().value ?? this.#retries.lastError;
  }

  get setAside(): readonly SetAsideTable[] {
    return this.#retries.setAside;
  }

  /** Describes each partition whose log was found to be rewound. */
  get logRewinds(): readonly RewindReport[] {
    return this.#rewoundLogs.reports;
  }

  /** Describes each partition in which an operator's offset can have undone a reset. */
  get operatorSkips(): readonly SkipReport[] {
    return this.#rewoundLogs.skips;
  }

  /** Why the task is waiting for Kafka or for an acceptable record, if it is. */
  get stallReason(): string | undefined {
    return this.#stallReason ?? this.#breaker?.describeStop(this.#consumer.assignment);
  }

  /** Returns the topics that were consumed since the previous call. */
  drainActiveTopics(): readonly string[] {
    const topics = [...this.#topics];
    this.#topics.clear();
    return topics;
  }

  /** Number of records that are not durable in the destination yet, as of the last fetch. */
  get lag(): number {
    return this.#consumer.lag.reduce((sum, { topic, partition, endOffset, lag }) => {
      const pipeline = this.#pipelines.get(partitionKey({ topic, partition }));
      // A pipeline does not always advance over transaction markers and aborted records.
      const waiting = this.#rounds?.findWaiting({ topic, partition });
      if (pipeline?.isIdle === true) return sum + (waiting === undefined ? lag : endOffset - waiting);
      return sum + Math.max(0, endOffset - (pipeline?.durable ?? endOffset));
    }, 0);
  }

  /**
   * Runs until close() is called.
   *
   * @throws the error that failed the task
   */
  async run(): Promise<void> {
    const { source } = this.#consumer;
    source.stopLoggingStalls();
    source.watchNewTopics();
    // Otherwise an aborted transaction at the end would hold up retention, or count as a gap. A round would
    // take it for foreign records.
    source.pollsEmpty = this.#rounds === undefined;
    const unsubscribe = source.onRevoke((partitions, deadline) =>
      this.#flushAndRelease(partitions, deadline),
    );
    this.#abortController.signal.addEventListener('abort', () => this.#wake?.(), { once: true });
    this.#scheduleTick();
    this.#rounds?.start();
    this.#recovery.watchOwner((pipeline, error) => this.#onError(pipeline, error));
    void this.#deadLetters.restoreWarning(this.#abortController.signal);
    try {
      await this.#consumeLoop();
      const flushTimeoutMs = this.#options.kafka.cluster.closeTimeout * FLUSH_FRACTION;
      const deadline = new AbortController();
      const timer = this.#options.kafka.cluster.clock.setTimer(flushTimeoutMs, () => deadline.abort());
      await this.#flushAndRelease(
        [...this.#pipelines.values()].map((pipeline) => pipeline.partition),
        deadline.signal,
      );
      timer.cancel();
    } finally {
      unsubscribe();
      this.close();
      this.#timer?.cancel();
      void this.#rounds?.release();
      for (const pipeline of this.#pipelines.values()) void pipeline.discard();
      await Promise.allSettled([this.#consumer.close(), this.#deadLetters.close()]);
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Resolves when every record that was taken so far is durable, or is going to be read again. */
  async flush(): Promise<void> {
    const flush = (pipeline: PartitionPipeline): Promise<void> =>
      pipeline.flush().catch((error: unknown) => this.#onError(pipeline, error));
    await Promise.all(Array.from(this.#pipelines.values(), flush));
  }

  /** Makes `run` flush, commit and return. */
  close(): void {
    this.#abortController.abort(new Error('the connector is closed'));
  }

  async #consumeLoop(): Promise<void> {
    const { signal } = this.#abortController;
    const { source } = this.#consumer;
    const { batchSize, config } = this.#options;
    while (!signal.aborted) {
      let batch: FetchedBatch | undefined;
      try {
        batch = await source.poll(batchSize, signal);
      } catch (error) {
        if (signal.aborted) return;
        throw error;
      }
      if (batch === undefined) return;
      const { partition } = batch;
      invariant(!this.#delivering.has(partition), 'a partition has two batches in flight');
      source.hold(partition);
      this.#committer.onBatch(partition);
      this.#getOrCreatePipeline(batch);
      if (this.#rounds !== undefined) {
        this.#rounds.offer(batch);
        continue;
      }
      const work = this.#deliver(batch)
        .then((isWritten) => (isWritten ? source.release(partition) : undefined))
        .catch((error: unknown) => this.#fail(error))
        .finally(() => {
          this.#inFlight.delete(work);
          this.#wake?.();
        });
      this.#inFlight.add(work);
      // Closing also wakes the loop, so an unavailable destination cannot block the shutdown.
      if (this.#inFlight.size >= config['max.in.flight.requests'] && !signal.aborted)
        await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /** Resolves to false after a failure, whose handler rewinds the partition or fails the task. */
  async #deliver(batch: FetchedBatch): Promise<boolean> {
    const { partition, nextOffset, records } = batch;
    const { source } = this.#consumer;
    const pipeline = this.#getOrCreatePipeline(batch);
    this.#delivering.add(partition);
    try {
      await pipeline.write(records, nextOffset);
    } catch (error) {
      this.#onError(pipeline, error, records[0]?.timestamp);
      return false;
    } finally {
      this.#delivering.delete(partition);
    }
    this.#retries.onProgress(pipeline);
    if (records.length > 0) this.#rewoundLogs.onRecord(partition, records.at(-1)!.offset);
    if (!pipeline.isProbing) this.#recordCount += records.length;
    this.#topics.add(partition.topic);
    // This frees the fetch buffer, and does not commit.
    source.done(partition, nextOffset);
    return true;
  }

  #onError(pipeline: PartitionPipeline, error: unknown, timestamp?: number): void {
    // Ignore the error if the pipeline is closed. The partition was revoked or is being rewound, so its
    // records will be read again.
    if (pipeline.isClosed) return;
    if (this.#rounds?.onError(pipeline.partition, error, this.#retries.canSetAside(error)) === true) return;
    this.#retries.onFailure(pipeline, error, timestamp).catch((fatal: unknown) => this.#fail(fatal));
  }

  #getOrCreatePipeline({ partition, records }: FetchedBatch): PartitionPipeline {
    const name = partitionKey(partition);
    const existing = this.#pipelines.get(name);
    if (existing?.partition === partition) return existing;
    // If there is an old pipeline, the partition was rewound, or was revoked and assigned again.
    void existing?.discard();
    this.#errors.delete(name);
    const { topic, partition: number } = partition;
    const startOffset = records[0]?.offset ?? partition.startOffset!;
    const pipeline = new PartitionPipeline({
      partition,
      startOffset,
      open: (signal) => this.#recovery.open({ topic, partition: number }, signal, partition.startOffset),
      conversion: this.#options.conversion,
      toRaw: (record) => this.#consumer.source.raw(record),
      retryOptions: this.#retryOptions(name),
      deadLetters: this.#deadLetters,
      breaker: this.#breaker,
      setsAside: this.#retries.setsAside,
      skipped: this.#retries.getSkipped(partition),
    });
    if (!this.#committer.commitsStarts) pipeline.committed = startOffset;
    this.#pipelines.set(name, pipeline);
    return pipeline;
  }

  /** Drops the pipelines of lost partitions. The next owner reads their buffered records again. */
  #onAssigned(): void {
    this.#options.backup.onAssigned();
    this.#forgetStaleErrors();
    for (const [name, pipeline] of this.#pipelines) {
      if (!pipeline.partition.signal.aborted || hasMoved(pipeline.partition)) continue;
      this.#pipelines.delete(name);
      void pipeline.discard();
      void this.#recovery.checkBufferedRecords(pipeline);
    }
    this.#recovery.check(this.#consumer.assignment);
    this.#rounds?.onAssigned();
  }

  #onOffsetReset({ topic, partition: index, offset, previousOffset, reason, message }: OffsetReset): void {
    const { logger, config, topicsWithLostOffsets } = this.#options;
    const partition = { topic, partition: index };
    const pipeline = this.#pipelines.get(partitionKey(partition));
    this.#recovery.check([partition]);
    this.#breaker?.onOffsetReset(partition);
    this.#retries.forget(partition);
    const wasReading = pipeline !== undefined && hasMoved(pipeline.partition);
    if (reason === 'topic-recreated' && wasReading && pipeline.position.marks.length > 0) {
      // After a move, the topic can have another id but the same records.
      this.#pipelines.delete(partitionKey(partition));
      void pipeline.discard();
      return this.#consumer.source.seekToStored(partition, pipeline.position);
    }
    if (reason === 'log-truncated') {
      this.#rewoundLogs.report(partition, { offset, previousOffset: previousOffset ?? offset });
      // The writer's buffered records are discarded.
      if (wasReading && pipeline.durable < offset) this.#consumer.seek(partition, pipeline.durable);
      return;
    }
    this.#committer.onReset(partition);
    if (reason === 'no-committed-offset' && this.#committer.restore(partition)) return;
    if (reason === 'out-of-range') this.#options.gaps?.onSkip(partition, previousOffset, offset);
    else if (reason === 'no-committed-offset') this.#options.gaps?.onSkip(partition, undefined, offset);
    const fields = { ...partition, offset, reason: message };
    if (reason === 'no-committed-offset' && topicsWithLostOffsets?.has(topic) !== true)
      logger.info(
        { event: 'sink.no_committed_offset', ...fields },
        'no committed offset, using auto.offset.reset',
      );
    else
      logger.warn({ event: 'sink.offset_reset', ...fields }, 'offset reset, records are skipped or repeated');
    if (config['auto.offset.reset'] === 'latest')
      this.#recovery.continueAtRewind(partition).catch((error: unknown) => {
        if (!this.#abortController.signal.aborted) this.#fail(error);
      });
  }

  #retryOptions(partition: string): RetryOptions {
    const { config, kafka } = this.#options;
    return {
      clock: kafka.cluster.clock,
      random: kafka.cluster.random,
      ...this.#options.retryPolicy,
      timeoutMs: config['errors.retry.timeout'],
      maxBackoffMs: config['errors.retry.delay.max.ms'],
      onFailure: (error) => {
        this.#warnRetry(error);
        this.#errors.set(partition, errorMessage(error));
      },
      onRecovery: () => {
        if (this.#errors.delete(partition)) this.#logIfRecovered();
      },
    };
  }

  #warnRetry(error: unknown): void {
    if (this.#tryAcquireWarning(this.lastError === undefined))
      this.#options.logger.warn(
        { event: 'sink.retrying', reason: errorMessage(error) },
        'delivery failed, will retry',
      );
  }

  #logIfRecovered(): void {
    if (this.lastError === undefined && this.setAside.length === 0)
      this.#options.logger.info({ event: 'sink.recovered' }, 'the destination has recovered');
  }

  /**
   * Rate-limits warnings across retries and partitions. Returns true and restarts the log interval if the
   * caller may log a warning now.
   */
  #tryAcquireWarning(isNewError: boolean): boolean {
    const now = this.#options.kafka.cluster.clock.monotonic();
    if (!isNewError && now - this.#loggedAt < LOG_INTERVAL_MS) return false;
    this.#loggedAt = now;
    return true;
  }

  /**
   * Forgets the errors of deliveries that are no longer retried. The revoke listener does not run for a
   * partition that the consumer has lost, for example because its session has expired.
   */
  #forgetStaleErrors(): void {
    for (const [name, { partition }] of this.#pipelines) {
      if (partition.signal.aborted) this.#errors.delete(name);
      if (partition.signal.aborted && !hasMoved(partition)) this.#retries.forget(partition);
    }
    this.#retries.forgetUnassigned();
  }

  #updateStallReason(): void {
    const { status } = this.#consumer;
    const reason = status.state === 'stalled' ? status.reason : this.#committer.stallReason;
    if (reason !== undefined && this.#tryAcquireWarning(this.#stallReason === undefined))
      this.#options.logger.warn(
        { event: 'sink.consumer_stalled', reason },
        'consumer stalled, waiting for Kafka',
      );
    this.#stallReason = reason;
  }

  #scheduleTick(): void {
    this.#timer = this.#options.kafka.cluster.clock.setTimer(TICK_MS, () => {
      this.#forgetStaleErrors();
      this.#updateStallReason();
      this.#deadLetters.reportIfDue();
      for (const pipeline of this.#pipelines.values()) this.#tick(pipeline);
      this.#rounds?.tick();
      void this.#committer.commitIfDue(this.#pipelines.values());
      if (!this.#abortController.signal.aborted) this.#scheduleTick();
    });
  }

  #tick(pipeline: PartitionPipeline | undefined): void {
    if (pipeline === undefined || (pipeline.bufferedPosition === undefined && !pipeline.isProbing)) return;
    pipeline.tick().then(
      () => this.#retries.onProgress(pipeline),
      (error: unknown) => this.#onError(pipeline, error),
    );
  }

  async #flushAndRelease(partitions: readonly TopicPartition[], deadline: AbortSignal): Promise<void> {
    const rounds = this.#rounds;
    if (rounds !== undefined) await Promise.race([rounds.halt(), whenAborted(deadline)]);
    const pipelines = partitions.flatMap((partition) => this.#pipelines.get(partitionKey(partition)) ?? []);
    const flush = (pipeline: PartitionPipeline): Promise<void> =>
      pipeline.end(deadline).catch((error: unknown) => {
        // After a retriable failure, the next owner of the partition delivers the records.
        if (!pipeline.isClosed && !isTransient(error) && !this.#retries.canSetAside(error)) this.#fail(error);
      });
    await Promise.all(pipelines.map(flush));
    await this.#committer
      .commit(pipelines, deadline)
      .catch((error: unknown) =>
        this.#options.logger.warn(
          { event: 'sink.commit_failed', reason: errorMessage(error) },
          'offset commit failed, records will be redelivered',
        ),
      );
    for (const pipeline of pipelines) {
      for (const state of [this.#pipelines, this.#errors]) state.delete(partitionKey(pipeline.partition));
      this.#retries.forget(pipeline.partition);
      void pipeline.discard();
    }
    if (rounds !== undefined) await Promise.race([rounds.release(), whenAborted(deadline)]);
  }

  #fail(error: unknown): void {
    this.#failure ??= error;
    this.#abortController.abort(error);
  }
}
