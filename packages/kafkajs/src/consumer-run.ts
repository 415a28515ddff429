// One run of a consumer, from `run` until `stop` or a crash. It takes batches from the client's consumer,
// passes them to the application's handler, and retries failed messages.
//
//   take ──> hold the partition ──> eachMessage / eachBatch ──> done ──> release
//                                        └ threw ──> back off, retry from the failed message
//                                                            └ retries exhausted ──> crash
//
// Invariants:
// - At most one batch per partition is processed at a time, and at most `partitionsConsumedConcurrently`
//   overall.
// - Before a partition is revoked, its running batch is awaited and committed.
// - No handler is called after `stop`.

import type { OwnedPartition, RecordSource } from '@moldau/client';
import { waitAtMost } from '@moldau/client/cluster/close-options.ts';
import { processing } from '@moldau/client/consumer/processing-flow.ts';

import { AutomaticCommits } from './automatic-commits.ts';
import { batchOf, type BytesTaken } from './batch.ts';
import { BatchSchedule } from './batch-schedule.ts';
import { BatchWork, type WorkHost } from './batch-work.ts';
import type { ConsumerRunConfig } from './consumer-api.ts';
import { CONSUMER_EVENTS } from './consumer-events.ts';
import type { BytesConsumer, RunSurroundings } from './consumer-surroundings.ts';
import { asFinalError } from './error-mapping.ts';
import { KafkaJSNonRetriableError, KafkaJSNumberOfRetriesExceeded } from './errors.ts';
import { asTexts, OffsetLedger, type ResolvedOffset } from './offset-ledger.ts';
import {
  byTopic,
  parseOffset,
  type Offsets,
  type OffsetsByTopicPartition,
  type TopicPartition,
} from './offsets.ts';
import { retryPause } from './retry.ts';
import { StartOffsets } from './start-offsets.ts';

const MAX_BATCH = 5_000;

/**
 * Timeout of the final commit. Offsets that it fails to commit are reprocessed by the partition's next owner.
 */
const LAST_COMMIT = 5_000;

/** Programming errors, which a retry cannot fix. */
const UNRECOVERABLE = ['RangeError', 'ReferenceError', 'SyntaxError', 'TypeError'];

export class ConsumerRun implements WorkHost {
  readonly #consumer: BytesConsumer;
  readonly #source: RecordSource<BytesTaken['records'][number]>;
  readonly #around: RunSurroundings;
  readonly #config: ConsumerRunConfig;
  readonly #ledger = new OffsetLedger(Date.now());
  readonly #commits: AutomaticCommits;
  readonly #starts: StartOffsets;
  readonly #stopping = new AbortController();
  /** Aborted after the final commit. Start offsets are still being resolved while the run stops. */
  readonly #stopped = new AbortController();
  readonly #keeping = new Set<Promise<void>>();
  readonly #schedule: BatchSchedule;
  /** Consecutive failures per partition. */
  readonly #failures = new Map<string, number>();
  #loop: Promise<void> = Promise.resolve();

  constructor(consumer: BytesConsumer, config: ConsumerRunConfig, around: RunSurroundings) {
    this.#consumer = consumer;
    this.#source = consumer.source;
    this.#around = around;
    this.#config = config;
    this.#schedule = new BatchSchedule(Math.max(1, config.partitionsConsumedConcurrently ?? 1), {
      process: (work) => this.#processBatch(work),
      isPaused: ({ taken: { partition } }) => this.isPaused(partition.topic, partition.partition),
      dropped: ({ taken }) => this.#source.release(taken.partition),
    });
    this.#commits = new AutomaticCommits({
      consumer,
      ledger: this.#ledger,
      logger: around.logger,
      committed: (offsets) => this.#tellCommitted(offsets),
    });
    this.#starts = new StartOffsets(consumer, this.#ledger, () => this.#commits.commit());
    this.#source.onRevoke((partitions, deadline) => this.#revoked(partitions, deadline));
    consumer.onRebalance({ lost: (partitions) => this.#lost(partitions) });
  }

  get running(): boolean {
    return !this.#stopping.signal.aborted;
  }

  get clientId(): string {
    return this.#around.clientId;
  }

  get groupId(): string {
    return this.#around.groupId;
  }

  get eachBatchAutoResolve(): boolean {
    return this.#config.eachBatchAutoResolve ?? true;
  }

  get #automatic(): boolean {
    return this.#config.autoCommit ?? true;
  }

  start(): void {
    this.#loop = this.#takeAndWork();
  }

  /**
   * Commits the start offsets of newly assigned partitions that have no committed offset. `positioned`
   * resolves once the partitions are at their start positions.
   */
  keepStarts(partitions: readonly TopicPartition[], placed: Promise<void>): void {
    if (!this.#automatic) return;
    const { signal } = this.#stopped;
    const keeping = placed
      .then(() => this.#starts.keep(partitions, signal))
      .catch((error: Error) => {
        if (!signal.aborted)
          this.#around.logger.warn(`Failed to commit the group's start offsets: ${error.message}`);
      })
      .finally(() => this.#keeping.delete(keeping));
    this.#keeping.add(keeping);
  }

  /** Waits for running batches, then commits. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#schedule.stop();
    await this.#loop;
    await this.#schedule.over();
    if (this.#automatic)
      await waitAtMost(
        this.#around.clock,
        LAST_COMMIT,
        Promise.all([this.#commits.commit(), ...this.#keeping]),
      );
    this.#stopped.abort();
  }

  /**
   * Called after a seek. Marks the partition's running batch as stale. `offset` is undefined for a seek to
   * earliest or latest.
   */
  moved(at: TopicPartition, offset: number | undefined): void {
    this.#makeStale([at]);
    this.#starts.forget([at]);
    this.#failures.delete(`${at.topic}:${at.partition}`);
    if (offset === undefined || !this.#automatic) this.#ledger.forget([at]);
    else {
      this.#ledger.resolve(at, offset, 0);
      void this.#commits.commit();
    }
  }

  isPaused(topic: string, partition: number): boolean {
    return this.#around.paused.has(topic, partition);
  }

  /** Called after partitions have been resumed. */
  resumed(): void {
    this.#schedule.resumed();
  }

  pause(topic: string, partition: number): () => void {
    const selection = [{ topic, partitions: [partition] }];
    this.#around.pause(selection);
    return () => this.#around.resume(selection);
  }

  resolved(work: BatchWork, next: number, messages: number): void {
    const { partition } = work.taken;
    this.#failures.delete(`${partition.topic}:${partition.partition}`);
    this.#ledger.resolve(partition, next, messages);
    if (this.#automatic && this.#due()) void this.#commits.commit();
  }

  async commitIfNecessary(): Promise<void> {
    if (this.#due()) await this.#commits.commit();
  }

  /** Commits the given offsets, or all resolved offsets if the list is empty. @throws KafkaError */
  async commit({ topics }: Offsets): Promise<void> {
    const given = topics.flatMap(({ topic, partitions }) =>
      partitions.map(({ partition, offset, ...more }) => {
        const { metadata } = more as { metadata?: string | null };
        const at = { topic, partition, offset: parseOffset(offset) };
        return typeof metadata === 'string' ? { ...at, metadata } : at;
      }),
    );
    const offsets = given.length === 0 ? this.#ledger.uncommitted() : given;
    if (offsets.length === 0) return;
    await this.#consumer.commit(offsets);
    this.#ledger.committed(offsets, Date.now());
    this.#tellCommitted(offsets);
  }

  uncommitted(): OffsetsByTopicPartition {
    const offsets = asTexts(this.#ledger.uncommitted());
    return { topics: byTopic(offsets, ({ partition, offset }) => ({ partition, offset })) };
  }

  #due(): boolean {
    const { autoCommitInterval = null, autoCommitThreshold = null } = this.#config;
    return this.#ledger.due(autoCommitInterval, autoCommitThreshold, Date.now());
  }

  async #takeAndWork(): Promise<void> {
    const { signal } = this.#stopping;
    try {
      while (!signal.aborted) {
        await this.#schedule.room();
        const taken = await this.#source.take(MAX_BATCH, signal);
        if (taken === undefined) return;
        // A seek happened after this batch was fetched. Drop it; fetching resumes at the new position.
        if (taken.partition.signal.aborted) continue;
        this.#starts.taken(taken.partition, taken.records[0]?.offset ?? taken.nextOffset);
        this.#source.hold(taken.partition);
        if (taken.records.length === 0) {
          this.#source.done(taken.partition, taken.nextOffset);
          this.#source.release(taken.partition);
        } else this.#schedule.add(new BatchWork(taken, this));
      }
    } catch (error) {
      if (signal.aborted) return;
      const { retries, initialRetryTime } = this.#around.retry;
      this.#crash(asFinalError(error, retries, initialRetryTime));
    }
  }

  async #processBatch(work: BatchWork): Promise<void> {
    const began = Date.now();
    const { eachMessage, eachBatch } = this.#config;
    try {
      const event =
        this.#around.instrumentation.has(CONSUMER_EVENTS.START_BATCH_PROCESS) ||
        this.#around.instrumentation.has(CONSUMER_EVENTS.END_BATCH_PROCESS)
          ? batchEvent(work.taken)
          : undefined;
      if (event !== undefined) this.#around.instrumentation.emit(CONSUMER_EVENTS.START_BATCH_PROCESS, event);
      await processing([this.#around.owner], async () => {
        if (eachMessage !== undefined && eachMessage !== null) await work.eachMessage(eachMessage);
        else if (eachBatch !== undefined && eachBatch !== null) await work.eachBatch(eachBatch);
      });
      if (event !== undefined)
        this.#around.instrumentation.emit(CONSUMER_EVENTS.END_BATCH_PROCESS, {
          ...event,
          duration: Date.now() - began,
        });
      this.#goOn(work, 0);
      if (this.#automatic) void this.#commits.commit();
    } catch (error) {
      if (this.#automatic) void this.#commits.commit();
      this.#failed(work, error);
    }
  }

  /** Reschedules the rest of the batch after `delayMs`, or releases the partition for the next batch. */
  #goOn(work: BatchWork, pause: number): void {
    const { partition, nextOffset } = work.taken;
    const rest = work.finished || work.stale || work.revoking ? undefined : work.rest();
    if (rest !== undefined) {
      // Always use a timer. A handler that resolves nothing would otherwise starve the event loop.
      this.#schedule.addLater(rest, pause);
      return;
    }
    if (work.finished) this.#source.done(partition, nextOffset);
    else if (!work.stale) this.#source.rewind(partition, work.next);
    this.#source.release(partition);
  }

  #failed(work: BatchWork, error: unknown): void {
    const { partition } = work.taken;
    if (work.isRebalance(error)) {
      this.#goOn(work, 0);
      return;
    }
    const { topic, partition: number } = partition;
    const { logger, retry } = this.#around;
    const { message, stack, name } = error as Error;
    const what = this.#config.eachMessage === undefined ? 'eachBatch' : 'eachMessage';
    const where = { topic, partition: number, offset: String(work.next) };
    logger.error(`Error when calling ${what}`, { ...where, error: message, stack });
    const key = `${topic}:${number}`;
    const failures = (this.#failures.get(key) ?? 0) + 1;
    this.#failures.set(key, failures);
    const retryTime = retryPause(retry, failures, Math.random);
    if ((error as { retriable?: boolean }).retriable === false || UNRECOVERABLE.includes(name))
      this.#crash(new KafkaJSNonRetriableError(error as Error, { cause: (error as Error).cause ?? error }));
    else if (failures > retry.retries)
      this.#crash(
        new KafkaJSNumberOfRetriesExceeded(error as Error, { retryCount: retry.retries, retryTime }),
      );
    else this.#goOn(work, retryTime);
  }

  async #revoked(partitions: readonly OwnedPartition[], deadline: AbortSignal): Promise<void> {
    const { groupId, instrumentation } = this.#around;
    const memberId = this.#consumer.groupMetadata?.memberId ?? '';
    if (this.running) instrumentation.emit(CONSUMER_EVENTS.REBALANCING, { groupId, memberId });
    const theirs = ({ taken: { partition: own } }: BatchWork): boolean =>
      partitions.some(({ topic, partition }) => topic === own.topic && partition === own.partition);
    this.#schedule.drop(theirs);
    for (const work of this.#schedule.working) if (theirs(work)) work.revoking = true;
    const late = new Promise<void>((resolve) =>
      deadline.addEventListener('abort', () => resolve(), { once: true }),
    );
    await Promise.race([this.#schedule.over(theirs), late]);
    // Batches that missed the deadline have lost their partitions, so their progress is ignored.
    for (const work of this.#schedule.working) if (theirs(work)) work.stale = true;
    if (this.#automatic && !deadline.aborted) await Promise.race([this.#commits.commit(), late]);
    this.#ledger.forget(partitions);
    this.#starts.forget(partitions);
  }

  #lost(partitions: readonly TopicPartition[]): void {
    const { groupId, instrumentation } = this.#around;
    this.#makeStale(partitions);
    this.#ledger.forget(partitions);
    this.#starts.forget(partitions);
    const memberId = this.#consumer.groupMetadata?.memberId ?? '';
    instrumentation.emit(CONSUMER_EVENTS.REBALANCING, { groupId, memberId });
  }

  /** Marks running batches of these partitions as stale and drops waiting ones. */
  #makeStale(partitions: readonly TopicPartition[]): void {
    const keys = new Set(partitions.map(({ topic, partition }) => `${topic}:${partition}`));
    const theirs = ({ taken: { partition } }: BatchWork): boolean =>
      keys.has(`${partition.topic}:${partition.partition}`);
    for (const work of this.#schedule.working) if (theirs(work)) work.stale = true;
    this.#schedule.drop(theirs);
  }

  #tellCommitted(offsets: readonly ResolvedOffset[]): void {
    const { groupId, instrumentation } = this.#around;
    if (!instrumentation.has(CONSUMER_EVENTS.COMMIT_OFFSETS)) return;
    const member = this.#consumer.groupMetadata;
    instrumentation.emit(CONSUMER_EVENTS.COMMIT_OFFSETS, {
      groupId,
      memberId: member?.memberId ?? '',
      groupGenerationId: member?.generationId ?? -1,
      topics: byTopic(asTexts(offsets), ({ partition, offset }) => ({ partition, offset })),
    });
  }

  #crash(error: unknown): void {
    if (!this.running) return;
    this.#stopping.abort();
    this.#around.crashed(error as Error);
  }
}

function batchEvent(taken: BytesTaken): Record<string, unknown> {
  const batch = batchOf({ ...taken, records: [taken.records[0]!] });
  return {
    topic: batch.topic,
    partition: batch.partition,
    highWatermark: batch.highWatermark,
    offsetLag: batch.offsetLag(),
    offsetLagLow: batch.offsetLagLow(),
    batchSize: taken.records.length,
    firstOffset: batch.firstOffset(),
    lastOffset: batch.lastOffset(),
  };
}
