// Commits the offsets of one sink task, and restores those that have expired while it was disconnected.
//
// Invariants:
// - All records before a committed offset are durable in the destination, or precede the task's start.
// - A gap is stored before an offset after it is committed.
// - A restored offset is not committed if the sink has been reset.

import type { Consumer, TopicPartition } from '@moldau/client';
import { EXTERNAL_OFFSETS_METADATA, toCommitMetadata } from '@moldau/client/service';
import { partitionKey } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure } from '../api/connector.ts';
import { STALL_AFTER_MS } from '../runtime/task-scope.ts';
import type { PartitionPipeline } from './partition-pipeline.ts';
import { errorMessage } from '../toolkit/retry.ts';
import type { Refills } from './recovery/refills.ts';
import type { SinkConfig } from './sink-config.ts';

export interface OffsetCommitterOptions {
  readonly consumer: Pick<Consumer, 'assignment' | 'commit' | 'paused' | 'position' | 'seek'>;
  readonly clock: Clock;
  readonly config: SinkConfig;
  readonly storesOffsets: boolean;
  readonly refills: Refills | undefined;
  readonly backup: TaskOffsetBackup;
  readonly gaps?: TaskGaps | undefined;
  /** Fails the task. */
  readonly onFailure: (error: ConnectorFailure) => void;
}

/** The copy of the sink's offsets. Only a member can commit to its group, so a task restores them itself. */
export interface TaskOffsetBackup {
  /** Returns the offset that a partition had, if it can have expired while the task was disconnected. */
  readonly expiredOffset: (partition: TopicPartition) => number | undefined;
  /** Returns true if the sink has been reset, so that an expired offset must not be committed. */
  readonly wasReset: () => Promise<boolean>;
  readonly onAssigned: () => void;
  readonly onCommit: () => void;
}

/** Stores the ranges that a task has to skip, because their records were deleted. */
export interface TaskGaps {
  /** @param from the position before the skip, or undefined if the group has no offset */
  readonly onSkip: (partition: TopicPartition, from: number | undefined, end: number) => void;
  /** Resolves when every skip is stored. */
  readonly store: () => Promise<void>;
  /** Resolves to the first offset of a gap that precedes the sink's first commit in the partition. */
  readonly findLeadingGap: (partition: TopicPartition) => Promise<number | undefined>;
  readonly onCommit: () => void;
}

/** A broker stores a commit as one batch, which must stay below message.max.bytes. */
const MAX_COMMIT_PARTITIONS = 1000;
/** The lowest value of offsets.retention.minutes. */
const MIN_RETENTION_MS = 60_000;
const START_TIME = /\bmoldau\.started=(\d+)/;
const DIFFERS_SINCE = /\bmoldau\.differs=(\d+)/;

export class OffsetCommitter {
  readonly #options: OffsetCommitterOptions;
  #committedAt = 0;
  #isCommitting = false;
  /** The start and the last error of a series of periodic commits of which none has succeeded. */
  #failingCommits: { readonly since: number; error?: string } | undefined;
  /** The partitions that were reset, and have neither delivered a batch nor committed their start since. */
  readonly #unstarted = new Set<string>();
  /** The part of a commit's metadata that START_TIME matches, by partition. */
  readonly #startTimes = new Map<string, string>();
  /** The same for DIFFERS_SINCE. */
  readonly #differences = new Map<string, string>();
  readonly #createdAt: number;
  #hasRestored = false;
  /** Whether the task has restored an offset, and has not yet ruled out a reset. */
  #mayUndoReset = false;

  constructor(options: OffsetCommitterOptions) {
    this.#options = options;
    this.#createdAt = options.clock.now();
  }

  onReset(partition: TopicPartition): void {
    this.#unstarted.add(partitionKey(partition));
  }

  onBatch(partition: TopicPartition): void {
    this.#unstarted.delete(partitionKey(partition));
  }

  /** Returns when the sink first read a partition, if that is known. Its later commits keep that time. */
  trackStartTime(place: TopicPartition & { readonly offset: number }, metadata = ''): number | undefined {
    const nowMs = Math.floor(this.#options.clock.now());
    const match = START_TIME.exec(place.offset === 0 ? `moldau.started=${nowMs}` : metadata);
    this.#startTimes.set(partitionKey(place), match?.[0] ?? '');
    return match === null ? undefined : Number(match[1]);
  }

  /**
   * Returns since when the destination has differed from a partition, if it has. Its later commits keep that
   * time, until the sink is reset.
   */
  trackDifference(
    place: TopicPartition & { readonly offset: number },
    metadata: string,
    differsNow: boolean,
  ): number | undefined {
    const key = partitionKey(place);
    const now = differsNow ? `moldau.differs=${Math.floor(this.#options.clock.now())}` : '';
    const match = place.offset === 0 ? null : DIFFERS_SINCE.exec(`${metadata} ${now}`);
    if (match === null) this.#differences.delete(key);
    else this.#differences.set(key, match[0]);
    return match === null ? undefined : Number(match[1]);
  }

  /** Set if no periodic commit has succeeded for a while. */
  get stallReason(): string | undefined {
    const now = this.#options.clock.monotonic();
    const { since = now, error = 'the coordinator does not respond' } = this.#failingCommits ?? {};
    return now - since < STALL_AFTER_MS ? undefined : `offset commits are failing: ${error}`;
  }

  /** Commits every `offset.flush.interval.ms`. It never rejects. */
  async commitIfDue(pipelines: Iterable<PartitionPipeline>): Promise<void> {
    const { clock, config } = this.#options;
    const now = clock.monotonic();
    if (this.#isCommitting || now - this.#committedAt < config['offset.flush.interval.ms']) return;
    this.#committedAt = now;
    this.#isCommitting = true;
    const failing = (this.#failingCommits ??= { since: now });
    try {
      await this.commit([...pipelines]);
      this.#failingCommits = undefined;
    } catch (error) {
      failing.error = errorMessage(error);
    } finally {
      this.#isCommitting = false;
    }
  }

  async commit(pipelines: readonly PartitionPipeline[], signal?: AbortSignal): Promise<void> {
    if (this.#mayUndoReset && (await this.#options.backup.wasReset()))
      return this.#options.onFailure(
        new ConnectorFailure(
          "The sink's offsets were reset while this task was disconnected. Restart the task.",
        ),
      );
    this.#mayUndoReset = false;
    // Exclude revoked partitions, because a single revoked partition would fail the entire commit.
    const advanced = pipelines.filter(
      ({ partition, durable, committed }) => !partition.signal.aborted && durable > committed,
    );
    const prefix = this.metadataPrefix;
    const durable = advanced.map(({ partition: { topic, partition }, position }) => ({
      topic,
      partition,
      offset: position.offset,
      metadata: [
        prefix,
        this.#startTimes.get(partitionKey({ topic, partition })),
        this.#differences.get(partitionKey({ topic, partition })),
        this.#options.refills?.commitMetadata({ topic, partition }),
        toCommitMetadata(position),
      ]
        .filter(Boolean)
        .join(' '),
    }));
    const starts = this.#uncommittedStarts();
    if (durable.length + starts.length === 0) return;
    await this.#options.gaps?.store();
    const offsets = [...durable, ...starts.map((start) => ({ ...start, metadata: prefix }))];
    for (let index = 0; index < offsets.length; index += MAX_COMMIT_PARTITIONS)
      await this.#options.consumer.commit(
        offsets.slice(index, index + MAX_COMMIT_PARTITIONS),
        signal && { signal },
      );
    this.#options.backup.onCommit();
    this.#options.gaps?.onCommit();
    advanced.forEach((pipeline, index) => (pipeline.committed = durable[index]!.offset));
    for (const start of starts) this.#unstarted.delete(partitionKey(start));
  }

  get metadataPrefix(): string {
    return this.#options.storesOffsets ? EXTERNAL_OFFSETS_METADATA : '';
  }

  /** Moves a partition that has no committed offset to its expired one. Returns false if there is none. */
  restore(partition: TopicPartition): boolean {
    // Expired offsets were restored before the task started, so an operator has deleted this one.
    if (this.#options.clock.now() - this.#createdAt < MIN_RETENTION_MS) return false;
    const offset = this.#options.backup.expiredOffset(partition);
    if (offset === undefined) return false;
    this.#hasRestored = true;
    this.#mayUndoReset = true;
    this.#options.consumer.seek(partition, offset);
    return true;
  }

  /**
   * Such a task commits its start position even before it has delivered a record. Otherwise it would start
   * elsewhere after a restart, and skip or repeat the records in between.
   */
  get commitsStarts(): boolean {
    return this.#hasRestored || this.#options.config['auto.offset.reset'] === 'latest';
  }

  #uncommittedStarts(): readonly (TopicPartition & { readonly offset: number })[] {
    if (!this.commitsStarts) return [];
    const paused = new Set(this.#options.consumer.paused.map(partitionKey));
    return this.#options.consumer.assignment.flatMap((partition) => {
      const name = partitionKey(partition);
      const offset =
        this.#unstarted.has(name) && !paused.has(name)
          ? this.#options.consumer.position(partition)
          : undefined;
      return offset === undefined ? [] : { ...partition, offset };
    });
  }
}
