// Reads a partition again after its pipeline has failed, while the task's other partitions continue.
//
//     RewindError                        read again, with a backoff if it repeats
//     BlockedError, ConnectorFailure     set aside: report it, pause the partition, back off, read again
//
// Invariants:
// - No record is skipped. Each attempt starts at the durable offset.
// - A partition that is set aside holds no fetched records, and none of `max.in.flight.requests`.
// - The limits on retries apply, and fail the task.

import type { Consumer, Logger, TopicPartition } from '@moldau/client';
import type { SupervisedLoop } from '@moldau/client/service';
import { partitionKey, sleep } from '@moldau/primitives';
import { ConnectorFailure, RetriableError, RewindError } from '../api/connector.ts';
import type { BufferingSinkWriter, SetAsideTable } from '../api/writer-api.ts';
import { BlockedError } from '../toolkit/blocked-error.ts';
import { LookAheadError } from '../toolkit/look-ahead-error.ts';
import {
  asSentence,
  createRetryLoop,
  errorMessage,
  isTransient,
  type RetryOptions,
} from '../toolkit/retry.ts';
import type { RawConsumerRecord } from './convert-records.ts';
import type { PartitionPipeline } from './partition-pipeline.ts';
import { describeSince } from './rounds/round-warnings.ts';
import type { SinkConfig } from './sink-config.ts';

export interface PartitionRetriesOptions {
  readonly config: SinkConfig;
  readonly isReplica: boolean;
  readonly writer: BufferingSinkWriter;
  readonly consumer: Consumer<RawConsumerRecord>;
  readonly retryOptions: RetryOptions;
  readonly commit: (pipeline: PartitionPipeline) => Promise<void>;
  /** Resolves when a partition whose backoff has ended may be read again. */
  readonly waitForTurn: (partition: TopicPartition) => Promise<void> | undefined;
  readonly logger: Logger;
  /** Aborted when the task ends. */
  readonly signal: AbortSignal;
}

/** A partition that has made no progress since it has failed. */
interface Retry {
  /** The durable offset, or IDLE. */
  readonly offset: number;
  readonly loop: SupervisedLoop;
  skipped?: ReadonlySet<number>;
  error?: string | undefined;
  setAside?: SetAsideTable | undefined;
  backoff?: AbortController;
}

/** The partition's writer could not be opened for a check, before it had any record. */
const IDLE = -1;

export class PartitionRetries {
  /** False if nothing else could continue, or if each attempt could duplicate records in the destination. */
  readonly setsAside: boolean;
  readonly #options: PartitionRetriesOptions;
  readonly #retries = new Map<string, Retry>();

  constructor(options: PartitionRetriesOptions) {
    const { config, isReplica, writer } = options;
    this.#options = options;
    this.setsAside = isReplica || (config.topics?.length !== 1 && writer.storesHistory === true);
  }

  /** The error of a partition that is not set aside. */
  get lastError(): string | undefined {
    return this.#retries.values().find(({ error }) => error !== undefined)?.error;
  }

  /** Has one entry for each partition. */
  get setAside(): SetAsideTable[] {
    return [...this.#retries.values()].flatMap(({ setAside }) => setAside ?? []);
  }

  /**
   * @param timestamp of the first record that the partition could not write, if it had one
   * @throws the error that must fail the task
   */
  async onFailure(pipeline: PartitionPipeline, error: unknown, timestamp = -1): Promise<void> {
    if (error instanceof RewindError) return await this.#rewind(pipeline, error);
    if (!this.canSetAside(error)) throw error;
    const { consumer, commit, waitForTurn, signal } = this.#options;
    const { partition } = pipeline;
    consumer.source.hold(partition);
    // An operator can then skip exactly the rejected record. The next attempt repeats a step that fails.
    await pipeline.end(signal).catch(() => {});
    await commit(pipeline).catch(() => {});
    await pipeline.discard();
    if (partition.signal.aborted || signal.aborted) return;
    this.onProgress(pipeline);
    this.#getOrCreate(partition, pipeline.durable).skipped = pipeline.skipped;
    consumer.pause([partition]);
    consumer.source.rewind(partition, pipeline.durable);
    await this.#setAside(partition, pipeline.durable, error, timestamp);
    await waitForTurn(partition);
    if (signal.aborted) return;
    consumer.resume(consumer.paused.filter((each) => partitionKey(each) === partitionKey(partition)));
  }

  /**
   * Resolves when the idle partition is due for another check.
   *
   * @throws the error that must fail the task
   */
  async onCheckFailure(partition: TopicPartition, error: unknown): Promise<void> {
    await this.#setAside(partition, IDLE, error);
  }

  /** Returns the offsets whose dead letters the earlier attempts have written. */
  getSkipped(partition: TopicPartition): ReadonlySet<number> | undefined {
    return this.#retries.get(partitionKey(partition))?.skipped;
  }

  /** @param key the `partitionKey` of a partition that is set aside */
  endBackoff(key: string): void {
    this.#retries.get(key)?.backoff?.abort();
  }

  onChecked(partition: TopicPartition): void {
    this.onProgress({ partition, durable: 0 });
  }

  onProgress({ partition, durable }: { readonly partition: TopicPartition; readonly durable: number }): void {
    if (this.#retries.size === 0) return;
    const retry = this.#retries.get(partitionKey(partition));
    if (retry === undefined || durable <= retry.offset) return;
    this.forget(partition);
    if ((retry.error ?? retry.setAside) !== undefined) this.#options.retryOptions.onRecovery();
  }

  forget(partition: TopicPartition): void {
    this.#retries.delete(partitionKey(partition));
  }

  forgetUnassigned(): void {
    if (this.#retries.size === 0) return;
    const assigned = new Set(this.#options.consumer.assignment.map(partitionKey));
    for (const name of this.#retries.keys()) if (!assigned.has(name)) this.#retries.delete(name);
  }

  canSetAside(error: unknown): boolean {
    if (error instanceof BlockedError) return true;
    if (!this.setsAside || this.#options.config['errors.tolerance'] === 'none') return false;
    // With a transient cause, a limit on retries has been reached.
    return error instanceof ConnectorFailure && !isTransient(error.cause);
  }

  async #setAside(partition: TopicPartition, offset: number, error: unknown, timestamp = -1): Promise<void> {
    const { writer, isReplica, logger, retryOptions, signal } = this.#options;
    const retry = this.#getOrCreate(partition, offset);
    const delayMs = retry.loop.reportFailure(error);
    const table = writer.findTable?.(partition.topic);
    const name = table ?? partition.topic;
    // The other tables need not continue, because they can have the same cause, such as a changed password.
    const reason =
      `The ${table === undefined ? 'topic' : 'table'} ${name} is set aside. ` +
      `${asSentence(errorMessage(error))} Once that is corrected, the sink resumes it by itself.` +
      (isReplica && timestamp >= 0 ? ` ${describeSince(timestamp)}` : '');
    if (!this.setAside.some((each) => each.name === name))
      logger.warn({ event: 'sink.table_set_aside', table: name, reason }, 'a table cannot continue');
    retry.error = undefined;
    retry.setAside = { name, reason };
    retry.backoff = new AbortController();
    await sleep(retryOptions.clock, delayMs, signal, retry.backoff.signal);
  }

  async #rewind(pipeline: PartitionPipeline, error: RewindError): Promise<void> {
    const { consumer, retryOptions, signal } = this.#options;
    const { partition } = pipeline;
    consumer.source.hold(partition);
    await pipeline.discard();
    this.onProgress(pipeline);
    if (partition.signal.aborted) return;
    const isRepeated = this.#retries.has(partitionKey(partition));
    const retry = this.#getOrCreate(partition, pipeline.durable);
    if (error instanceof LookAheadError) retry.skipped = pipeline.skipped;
    if (isRepeated || error.cause instanceof RetriableError) {
      const delayMs = retry.loop.reportFailure(error);
      retryOptions.onFailure(error, delayMs);
      retry.error = errorMessage(error);
      await sleep(retryOptions.clock, delayMs, partition.signal, signal);
    }
    if (!signal.aborted) consumer.source.rewind(partition, pipeline.durable);
  }

  #getOrCreate(partition: TopicPartition, offset: number): Retry {
    const { retryOptions, signal } = this.#options;
    const retry = this.#retries.get(partitionKey(partition)) ?? {
      offset,
      loop: createRetryLoop({ ...retryOptions, onFailure() {} }, signal, () => true),
    };
    this.#retries.set(partitionKey(partition), retry);
    return retry;
  }
}
