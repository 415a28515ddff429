// Implements RecordSource over the partition buffers. Readable partitions wait in a round-robin queue. A poll
// reads one slice (a run of consecutive records) from the first partition, and requeues the partition if it
// has more records.
//
// Invariants:
// - Every pollable partition is in the queue.
// - No reader keeps waiting while the queue is not empty.
// - After `fail()` every poll throws that error. After `close()` every poll returns undefined.

import { Fifo, partitionKey } from '@moldau/primitives';
import { abortedError, clientError, type KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord, TopicPartition } from '../../record.ts';
import { type AssignedPartition, OwnedPosition } from '../assigned-partition.ts';
import type { ReadRecords } from '../fetch/partition-buffer.ts';
import type { LogPosition } from '../position/log-position.ts';
import {
  DeserializationError,
  type FetchedRecords,
  type OwnedPartition,
  type RawRecord,
  type RecordSource,
  type SkippedRecord,
} from '../record-source.ts';

export interface SourceHooks {
  /** Returns the monotonic time, in ms. */
  now(): number;
  /**
   * Called after a partition's records were read or processed, or its backpressure was released. Another
   * fetch might then be possible.
   */
  onDrained(partition: AssignedPartition): void;
  /** Called when a reader starts waiting for records. */
  onWaiting(): void;
  /** Commits all processed offsets. */
  commit(signal: AbortSignal | undefined): Promise<void>;
  /** Suspends auto-commit. Resolves with a function that resumes it. */
  suspendCommits(): Promise<() => void>;
  /** Called after a position change, to trigger a fetch. */
  onPositionChanged(): void;
  stopLoggingStalls(): void;
  watchNewTopics(): void;
  /** Returns whether to skip a record that failed deserialization. */
  shouldSkip(error: DeserializationError): boolean;
}

export type RevokeListener = (partitions: readonly OwnedPartition[], deadline: AbortSignal) => Promise<void>;

/** `FetchedRecords` with the internal state needed to return records to the buffer. */
export interface PolledSlice extends FetchedRecords {
  readonly partition: OwnedPosition;
  readonly read: ReadRecords;
}

export class BufferedSource implements RecordSource {
  stallReason: (() => string | undefined) | undefined;
  pollsEmpty = false;
  readonly #partitions: ReadonlyMap<string, AssignedPartition>;
  readonly #hooks: SourceHooks;
  readonly #queue = new Fifo<AssignedPartition>();
  /** The functions that wake the waiting readers, by partition. Undefined stands for any partition. */
  readonly #waiters = new Map<AssignedPartition | undefined, Set<() => void>>();
  readonly #revokeListeners = new Set<RevokeListener>();
  #failure: unknown;
  #closed = false;

  constructor(partitions: ReadonlyMap<string, AssignedPartition>, hooks: SourceHooks) {
    this.#partitions = partitions;
    this.#hooks = hooks;
  }

  get closed(): boolean {
    return this.#closed;
  }

  get failure(): unknown {
    return this.#failure;
  }

  /** Queues the partition if it is pollable. */
  offer(partition: AssignedPartition): void {
    if (!partition.pollable) return;
    if (!partition.queued) {
      partition.queued = true;
      this.#queue.push(partition);
    }
    // Wake waiters even if the partition was already queued, because a reader of a single partition reads its
    // buffer directly and does not use the queue.
    this.#wake(undefined);
    this.#wake(partition);
  }

  async poll(maxRecords: number, signal?: AbortSignal): Promise<PolledSlice | undefined> {
    return this.pollPartition(undefined, maxRecords, signal);
  }

  /** Like `poll()`. If `only` is set, reads just that partition, and returns undefined once it is revoked. */
  async pollPartition(
    only: AssignedPartition | undefined,
    maxRecords: number,
    signal?: AbortSignal,
  ): Promise<PolledSlice | undefined> {
    checkMax(maxRecords);
    for (;;) {
      if (signal?.aborted === true) throw abortedError(signal, 'waiting for records');
      if (only?.closed === true) return undefined;
      const slice = only === undefined ? this.tryPoll(maxRecords) : this.#readSlice(only, maxRecords);
      if (slice !== undefined || this.#closed) return slice;
      await this.#wait(only, signal);
    }
  }

  tryPoll(maxRecords: number): PolledSlice | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closed) return undefined;
    while (this.#queue.length > 0) {
      const partition = this.#queue.shift()!;
      partition.queued = false;
      if (!partition.pollable) continue;
      const slice = this.#readSlice(partition, maxRecords);
      if (slice !== undefined) return slice;
    }
    return undefined;
  }

  skip(error: KafkaError): SkippedRecord | undefined {
    if (!(error instanceof DeserializationError)) return undefined;
    const { topic, partition: number } = error.record;
    const partition = this.#partitions.get(`${topic}:${number}`);
    const nextOffset = partition?.skip(error);
    if (partition === undefined || nextOffset === undefined) return undefined;
    this.offer(partition);
    return { partition: partition.owned, record: error.record, nextOffset };
  }

  raw(record: ConsumerRecord): RawRecord {
    const partition = this.#partitions.get(partitionKey(record));
    const raw = partition?.buffer.raw(record.offset);
    if (raw !== undefined) return raw;
    throw clientError(
      'INVALID_STATE',
      'the raw record is no longer available because it was processed or its partition was revoked',
      {
        topic: record.topic,
        partition: record.partition,
        offset: record.offset,
      },
    );
  }

  done(partition: OwnedPartition, nextOffset: number): void {
    const assigned = this.#resolveHandle(partition);
    if (assigned === undefined) return;
    assigned.done(nextOffset);
    this.#hooks.onDrained(assigned);
  }

  hold(partition: OwnedPartition): void {
    const assigned = this.#resolveHandle(partition);
    if (assigned !== undefined) assigned.backpressured = true;
  }

  release(partition: OwnedPartition): void {
    const assigned = this.#resolveHandle(partition);
    if (assigned !== undefined) this.#release(assigned);
  }

  redeliver(partition: OwnedPartition): void {
    const assigned = this.#resolveHandle(partition);
    if (assigned === undefined) return;
    if (assigned.hasUnprocessed && assigned.state.phase === 'ready') {
      assigned.startAt(assigned.processedOffset, assigned.processedEpoch, false);
      this.#hooks.onPositionChanged();
    }
    this.#release(assigned);
  }

  rewind(partition: OwnedPartition, offset: number): void {
    const assigned = this.#resolveHandle(partition);
    if (assigned === undefined) return;
    assigned.startAt(offset, -1, false);
    assigned.state = { phase: 'ready' };
    this.#hooks.onPositionChanged();
  }

  seekToStored(partition: TopicPartition, position: LogPosition): void {
    this.#partitions.get(partitionKey(partition))?.startAtStored(position, false);
    this.#hooks.onPositionChanged();
  }

  watchNewTopics(): void {
    this.#hooks.watchNewTopics();
  }

  stopLoggingStalls(): void {
    this.#hooks.stopLoggingStalls();
  }

  onRevoke(listener: RevokeListener): () => void {
    this.#revokeListeners.add(listener);
    return () => this.#revokeListeners.delete(listener);
  }

  commit(signal?: AbortSignal): Promise<void> {
    return this.#hooks.commit(signal);
  }

  suspendAutoCommit(): Promise<() => void> {
    return this.#hooks.suspendCommits();
  }

  committed(partition: OwnedPartition, nextOffset: number): void {
    const assigned = this.#resolveHandle(partition);
    if (assigned === undefined) return;
    assigned.markCommittedExternally(nextOffset, this.#hooks.now());
    this.#hooks.onDrained(assigned);
  }

  /**
   * Calls the revoke listeners and waits for them. Each listener should resolve when it has stopped
   * processing these partitions' records, or when `deadline` is aborted.
   */
  async waitForRevocation(partitions: readonly AssignedPartition[], deadline: AbortSignal): Promise<void> {
    const owned = partitions.map((partition) => partition.owned);
    await Promise.allSettled([...this.#revokeListeners].map(async (listener) => listener(owned, deadline)));
  }

  hasWaitingReader(partition: AssignedPartition): boolean {
    return this.#waiters.has(partition) || (!partition.backpressured && this.#waiters.has(undefined));
  }

  /** Wakes all waiters after an assignment change. */
  onAssignmentChanged(): void {
    this.#wakeAll();
  }

  fail(error: unknown): void {
    this.#failure ??= error;
    this.#wakeAll();
  }

  close(): void {
    this.#closed = true;
    this.#wakeAll();
  }

  #release(partition: AssignedPartition): void {
    partition.backpressured = false;
    this.offer(partition);
    this.#hooks.onDrained(partition);
  }

  #readSlice(partition: AssignedPartition, maxRecords: number): PolledSlice | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closed || !partition.pollable) return undefined;
    for (;;) {
      let read: ReadRecords | undefined;
      try {
        read = partition.poll(maxRecords, this.pollsEmpty);
      } catch (error) {
        if (
          error instanceof DeserializationError &&
          this.#hooks.shouldSkip(error) &&
          partition.discard(error)
        )
          continue;
        this.offer(partition);
        throw error;
      }
      this.#hooks.onDrained(partition);
      if (read === undefined) return undefined;
      this.offer(partition);
      const { records, nextOffset, highWatermark } = read;
      return { partition: partition.owned, records, nextOffset, highWatermark, read };
    }
  }

  /** Returns the partition of a handle, or undefined if the handle is no longer valid. */
  #resolveHandle(partition: OwnedPartition): AssignedPartition | undefined {
    return partition instanceof OwnedPosition && partition.valid ? partition.assigned : undefined;
  }

  #wait(only: AssignedPartition | undefined, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const waiters = this.#waiters.get(only) ?? new Set();
      const wake = (): void => {
        waiters.delete(wake);
        if (waiters.size === 0) this.#waiters.delete(only);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      this.#waiters.set(only, waiters.add(wake));
      signal?.addEventListener('abort', wake, { once: true });
      this.#hooks.onWaiting();
    });
  }

  /**
   * Wakes every waiter for `only`. Waking only one is not enough, because that waiter might have been
   * aborted and would read nothing.
   */
  #wake(only: AssignedPartition | undefined): void {
    this.#waiters.get(only)?.forEach((wake) => wake());
  }

  #wakeAll(): void {
    for (const only of this.#waiters.keys()) this.#wake(only);
  }
}

function checkMax(maxRecords: number): void {
  if (Number.isInteger(maxRecords) && maxRecords > 0) return;
  throw clientError(
    'INVALID_ARGUMENT',
    `the maximum number of records must be a positive integer, got ${maxRecords}`,
  );
}
