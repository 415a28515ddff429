// The part of a sink task that handles a changed log, destination or owner. Records do not pass through it.
//
//     open ──> refills.ts: has the destination lost records?
//               └─> rewound-logs.ts: open the writer, check its history, delete the rows of lost records
//
// A sink that deletes the rows of lost records must do that even if the partition gets no new record. It must
// then read every record after the rewind, although the group can have committed a later offset. After a
// takeover, a sink likewise claims its idle partitions, to which the former owner could still write. An
// undeletion can put unread records before the group's offset, so it too needs a check without a new record.
//
// Invariants:
// - A partition is never checked while a pipeline of this task can write to it.
// - The group's offset is at or before the rewind until the destination has a later record.

import { type Consumer, type Kafka, KafkaError, type Logger, type TopicPartition } from '@moldau/client';
import { toCommitMetadata } from '@moldau/client/service';
import { Mutex, partitionKey } from '@moldau/primitives';
import { RetriableError, RewindError } from '../../api/connector.ts';
import type { BufferingSinkWriter } from '../../api/writer-api.ts';
import type { PartitionPipeline } from '../partition-pipeline.ts';
import type { PartitionRetries } from '../partition-retries.ts';
import { watchOwner } from '../../runtime/cluster-recovery.ts';
import { errorMessage, retry, type RetryOptions } from '../../toolkit/retry.ts';
import type { OffsetCommitter } from '../offset-committer.ts';
import { isAtChange } from './check-history.ts';
import { findMissedDeletes } from './missed-deletes.ts';
import type { Refills } from './refills.ts';
import type { CheckedWriter, RewoundLogs } from './rewound-logs.ts';

export interface SinkRecoveryOptions {
  readonly kafka: Kafka;
  readonly writer: BufferingSinkWriter;
  readonly logs: RewoundLogs;
  readonly refills: Refills | undefined;
  readonly consumer: Pick<
    Consumer,
    'assignment' | 'commit' | 'committed' | 'pause' | 'paused' | 'position' | 'resume' | 'seek'
  >;
  readonly group: string;
  readonly pipelines: ReadonlyMap<string, PartitionPipeline>;
  readonly retries: PartitionRetries;
  readonly committer: OffsetCommitter;
  /** Returns options with which the task's status shows a failure, until a retry under that name succeeds. */
  readonly retryOptions: (name: string) => RetryOptions;
  readonly forgetError: (name: string) => void;
  readonly logger: Logger;
  /** Aborted when the task ends. */
  readonly signal: AbortSignal;
  readonly onFailure: (error: unknown) => void;
  readonly onOwner: (epoch: number | undefined) => void;
  /** Called when no partition is left to check. */
  readonly onChecked: () => void;
}

const MAX_CHECK_RETRIES = 8;

export class SinkRecovery {
  /** Set if the sink keeps a replica, and has resumed so late that its topic can lack tombstones. */
  missedDeletes: string | undefined;
  readonly #options: SinkRecoveryOptions;
  readonly #locks = new Map<string, Mutex>();
  readonly #unchecked = new Map<string, TopicPartition>();
  /** The offset to which each partition was moved. Its first record can have a higher one. */
  readonly #sought = new Map<string, number>();
  /** Whether each topic was undeleted. An entry is dropped when one of its partitions needs a new check. */
  readonly #undeleted = new Map<string, Promise<boolean>>();
  #isChecking = false;
  #ownerEpoch = 0;

  constructor(options: SinkRecoveryOptions) {
    this.#options = options;
  }

  get isChecking(): boolean {
    return this.#isChecking;
  }

  /**
   * Opens the writer for a pipeline that reads from `readFrom` on.
   *
   * @throws RetriableError, ConnectorFailure, or the error of the sink
   */
  async open(partition: TopicPartition, signal: AbortSignal, readFrom?: number): Promise<CheckedWriter> {
    if (this.#options.writer.undoesInserts === true)
      this.missedDeletes = (await findMissedDeletes(this.#options, partition, signal)) ?? this.missedDeletes;
    return await this.#lock(partition).run(() => this.#open(partition, signal, readFrom));
  }

  /** Keeps `auto.offset.reset=latest` from skipping the records that follow a rewind of the log. */
  async continueAtRewind(partition: TopicPartition): Promise<void> {
    const { consumer, retryOptions } = this.#options;
    const name = partitionKey(partition);
    const done = new AbortController();
    const signal = AbortSignal.any([done.signal, this.#options.signal]);
    consumer.pause([partition]);
    const { writer, history } = await retry(retryOptions(name), signal, () =>
      this.#lock(partition).run(() => this.#open(partition, signal)),
    );
    await writer.discard();
    done.abort();
    if (!consumer.paused.some((paused) => partitionKey(paused) === name)) return;
    if (isAtChange(history.checked)) consumer.seek(partition, history.checked.position.offset);
    consumer.resume([partition]);
  }

  /** If the log has lost the records that a dropped pipeline had buffered, only this task can notice it. */
  async checkBufferedRecords({ partition, bufferedPosition }: PartitionPipeline): Promise<void> {
    if (bufferedPosition === undefined) return;
    const { logs, retryOptions, forgetError, signal, logger } = this.#options;
    const name = `lost ${partitionKey(partition)}`;
    try {
      await retry({ ...retryOptions(name), maxRetries: MAX_CHECK_RETRIES }, signal, () =>
        logs.check(partition, bufferedPosition, signal),
      );
    } catch (error) {
      // The topic can be gone, which must not stop the delivery of the others.
      forgetError(name);
      if (signal.aborted) return;
      logger.warn(
        { event: 'sink.log_check_failed', partition: partitionKey(partition), reason: errorMessage(error) },
        'cannot check that the log still has the records that were buffered',
      );
    }
  }

  /** Calls `reopen` for each open pipeline when the cluster becomes a drill, or takes over. */
  watchOwner(reopen: (pipeline: PartitionPipeline, error: RewindError) => void): void {
    const { kafka, consumer, pipelines, signal, onFailure, onOwner } = this.#options;
    watchOwner(kafka, signal, (state) => {
      if (state.kind === 'owner') onOwner(state.epoch);
      for (const pipeline of pipelines.values()) {
        const { history } = pipeline;
        if (
          history !== undefined &&
          (state.kind === 'drill' || state.epoch !== history.checked.epochs?.owner)
        )
          reopen(pipeline, new RewindError('The owner of the data has changed.'));
      }
      if (state.kind === 'drill' || state.epoch === undefined || state.epoch === this.#ownerEpoch) return;
      this.#ownerEpoch = state.epoch;
      this.check(consumer.assignment);
    }).catch(onFailure);
  }

  /** Starts to check partitions that were assigned or reset, one after the other. */
  check(partitions: readonly TopicPartition[]): void {
    const { writer, signal, onFailure } = this.#options;
    if (!this.#opensIdle && writer.storesHistory !== true) return;
    this.#check(partitions).catch((error: unknown) => {
      if (!signal.aborted) onFailure(error);
    });
  }

  /** Whether the writer is opened for every idle partition, and not only for one of an undeleted topic. */
  get #opensIdle(): boolean {
    const { undoesInserts = false, refills = false, storesHistory = false } = this.#options.writer;
    const mustClaim = storesHistory && this.#ownerEpoch > 0;
    return undoesInserts || refills || mustClaim || this.#options.writer.listSetAside !== undefined;
  }

  async #check(partitions: readonly TopicPartition[]): Promise<void> {
    const { retries, retryOptions, signal, onFailure } = this.#options;
    for (const { topic, partition } of partitions) {
      const name = partitionKey({ topic, partition });
      this.#unchecked.set(name, { topic, partition });
      this.#sought.delete(name);
      this.#undeleted.delete(topic);
    }
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      for (const [name, partition] of this.#unchecked) {
        this.#unchecked.delete(name);
        try {
          await retry({ ...retryOptions('idle partitions'), setsAside: retries.setsAside }, signal, () =>
            this.#checkIdle(partition),
          );
          retries.onChecked(partition);
        } catch (error) {
          if (signal.aborted || !retries.canSetAside(error)) throw error;
          retries.onCheckFailure(partition, error).then(() => this.check([partition]), onFailure);
        }
      }
    } finally {
      this.#isChecking = false;
    }
    this.#options.onChecked();
  }

  async #checkIdle(partition: TopicPartition): Promise<void> {
    const { pipelines, signal } = this.#options;
    const pipeline = pipelines.get(partitionKey(partition));
    // This waits for its last write.
    if (pipeline?.isClosed === true) await pipeline.discard();
    const done = new AbortController();
    try {
      if (!this.#opensIdle && !(await this.#wasUndeleted(partition.topic))) return;
      await this.#lock(partition).run(async () => {
        const current = pipelines.get(partitionKey(partition));
        if (!this.#isAssigned(partition) || (current?.isClosed === false && current.hasStarted)) return;
        const { writer } = await this.#open(partition, AbortSignal.any([done.signal, signal]));
        await writer.discard();
      });
    } catch (cause) {
      // The next owner checks the partition, unless its topic is gone.
      if (!this.#isAssigned(partition)) return;
      throw cause instanceof RewindError ? new RetriableError(cause.message, { cause }) : cause;
    } finally {
      done.abort();
    }
  }

  async #wasUndeleted(topic: string): Promise<boolean> {
    const { logs, signal } = this.#options;
    if (!this.#undeleted.has(topic)) this.#undeleted.set(topic, logs.wasUndeleted(topic, signal));
    try {
      return await this.#undeleted.get(topic)!;
    } catch (error) {
      this.#undeleted.delete(topic);
      throw error;
    }
  }

  async #open(partition: TopicPartition, signal: AbortSignal, readFrom?: number): Promise<CheckedWriter> {
    signal.throwIfAborted();
    const { logs, refills } = this.#options;
    const openWriter = (): Promise<CheckedWriter> => logs.open(partition, signal, readFrom);
    const opened = await (refills?.open(partition, { signal, readFrom }, openWriter) ?? openWriter());
    if (opened.rereadOffset === undefined) return opened;
    try {
      await this.#reread(partition, opened.rereadOffset, signal);
      // A seek closes the pipeline.
      signal.throwIfAborted();
      return opened;
    } catch (cause) {
      await opened.writer.discard();
      throw new RetriableError(errorMessage(cause), { cause });
    }
  }

  async #reread(partition: TopicPartition, offset: number, signal: AbortSignal): Promise<void> {
    const { consumer, pipelines, committer } = this.#options;
    // The position distinguishes this commit from an operator's.
    const position = toCommitMetadata({ offset, topicId: undefined, marks: [] });
    const metadata = `${committer.metadataPrefix} ${position}`.trim();
    const name = partitionKey(partition);
    const [committed] = await consumer.committed([partition], { signal });
    const isCommittedLater = committed !== undefined && committed.offset > offset;
    if (isCommittedLater) await consumer.commit([{ ...partition, offset, metadata }], { signal });
    const pipeline = pipelines.get(name);
    const start = pipeline?.isClosed === false ? pipeline.durable : consumer.position(partition);
    if (this.#sought.get(name) === offset || (start === undefined ? !isCommittedLater : start <= offset))
      return;
    this.#sought.set(name, offset);
    consumer.seek(partition, offset);
  }

  /** Listing the assignment for each partition would take quadratic time. */
  #isAssigned(partition: TopicPartition): boolean {
    try {
      this.#options.consumer.position(partition);
      return true;
    } catch (error) {
      if (error instanceof KafkaError) return false;
      throw error;
    }
  }

  #lock(partition: TopicPartition): Mutex {
    const name = partitionKey(partition);
    if (!this.#locks.has(name)) this.#locks.set(name, new Mutex());
    return this.#locks.get(name)!;
  }
}
