// Receives the log's events for one partition and maintains its high watermark, producer state and pending
// appends.
//
// During recovery, `restore` loads a producer snapshot and `replay` applies each later batch. `attach` ends
// recovery. After that, the log calls `durable`, `discarded` and `startMoved`. On a follower, it also
// continues to call `replay`.
// Invariants:
// - The high watermark is the durable end offset, so every record that a consumer has seen survives a power
//   failure.
// - No append is acknowledged before it is durable. All waiters are woken when the high watermark moves.
import assert from 'node:assert';
import { Fifo } from '@moldau/primitives';
import {
  batchBaseOffset,
  batchIsControl,
  batchMaxTimestamp,
  batchProducerId,
} from '@moldau/protocol/records';
import type { AbortedTransaction } from '../storage/aborted-transaction.ts';
import { readMarker } from '../storage/batches.ts';
import type { LogError, LogObserver, PartitionLog, ProducerLastRecord } from '../storage/partition-log.ts';
import { type AppendResult, fromLogError } from './append-result.ts';
import { decodeProducerSnapshot, encodeProducerSnapshot } from './producer-snapshot.ts';
import { type ProducerMemory, ProducerStateManager } from './producer-state-manager.ts';
import { readSequencedBatch } from './producer-validation.ts';

// PendingAppends tracks a partition's appends that are not yet durable. It also tracks callers that wait for
// those appends, such as a producer that sent a duplicate batch.
//
// Invariants:
// - Each entry completes exactly once. Appends complete in offset order.
// - No entry succeeds before all of its records are durable.
// - A completed entry is dropped at once, because its callback references the whole request.

interface PendingAppend {
  readonly lastOffset: number;
  /** The result to report once the append is durable. */
  readonly outcome: AppendResult;
  readonly done: (outcome: AppendResult) => void;
}

class PendingAppends {
  /** The appends, oldest first. */
  readonly #appends = new Fifo<PendingAppend>();
  /**
   * Entries that wait for an earlier append to become durable, in any order. They come from duplicate batches
   * and from `Partition.drain`.
   */
  #dependents: PendingAppend[] = [];

  add(append: PendingAppend): void {
    this.#appends.push(append);
  }

  addDependent(entry: PendingAppend): void {
    this.#dependents.push(entry);
  }

  /** Completes the entries whose last offset is before `endOffset`, the log's new durable end offset. */
  onDurable(endOffset: number): void {
    while ((this.#appends.first()?.lastOffset ?? Infinity) < endOffset) {
      const { done, outcome } = this.#appends.shift()!;
      done(outcome);
    }
    if (this.#dependents.length === 0) return;
    const completed = this.#dependents.filter((pending) => pending.lastOffset < endOffset);
    this.#dependents = this.#dependents.filter((pending) => pending.lastOffset >= endOffset);
    for (const pending of completed) pending.done(pending.outcome);
  }

  /**
   * Completes all entries after the log has discarded its records at or after `endOffset`. Entries with
   * discarded records fail, and the others succeed.
   */
  onDiscarded(endOffset: number, error: LogError): void {
    const entries = [...this.#appends.drain(), ...this.#dependents];
    this.#dependents = [];
    for (const pending of entries) {
      if (pending.lastOffset < endOffset) pending.done(pending.outcome);
      else pending.done(fromLogError(error));
    }
  }
}

/**
 * A request that waits for new records. `wake` may be called spuriously, so the waiter must recheck its
 * condition.
 */
export interface PartitionWaiter {
  wake(): void;
}

export class PartitionObserver implements LogObserver {
  readonly producers: ProducerStateManager;
  readonly pending = new PendingAppends();
  readonly waiters = new Set<PartitionWaiter>();
  /** The offset after the last record that consumers may see. */
  highWatermark = 0;
  #log: PartitionLog | undefined;
  /** Aborted transactions found during recovery. They are passed to the log once it is attached. */
  #replayedAborts: AbortedTransaction[] = [];

  constructor(producerMemory: ProducerMemory | undefined) {
    this.producers = new ProducerStateManager(producerMemory);
  }

  /**
   * Attaches the log that was opened with this observer. Before this call, only `restore` and `replay` may be
   * called.
   */
  attach(log: PartitionLog): void {
    assert(this.#log === undefined, 'a log is already attached to the partition');
    this.#log = log;
    this.highWatermark = log.durableEndOffset;
    this.producers.onDurable(this.highWatermark);
    for (const aborted of this.#replayedAborts) log.recordAborted(aborted);
    this.#replayedAborts = [];
  }

  get log(): PartitionLog {
    assert(this.#log !== undefined, 'the partition log is not open');
    return this.#log;
  }

  wake(): void {
    for (const waiter of this.waiters) waiter.wake();
  }

  durable(endOffset: number): void {
    if (endOffset <= this.highWatermark) return;
    this.highWatermark = endOffset;
    this.producers.onDurable(endOffset);
    this.pending.onDurable(endOffset);
    this.wake();
  }

  discarded(endOffset: number, error: LogError): void {
    this.producers.discard(endOffset);
    this.pending.onDiscarded(endOffset, error);
  }

  startMoved(): void {
    this.wake();
  }

  /** Returns the last stable offset. */
  stableEndOffset(): number {
    const unstable = this.producers.transactions.firstUnstableOffset;
    if (unstable === undefined) return this.highWatermark;
    // An open transaction may begin before the log start offset.
    return Math.min(this.highWatermark, Math.max(unstable, this.log.startOffset));
  }

  lastRecordForProducer(producerId: number): ProducerLastRecord | undefined {
    const entry = this.producers.get(producerId);
    return entry && { lastDataOffset: entry.batches.at(-1)?.lastOffset ?? -1, epoch: entry.epoch };
  }

  takeSnapshot(): Uint8Array | undefined {
    return encodeProducerSnapshot(this.producers);
  }

  restore(snapshot: Uint8Array | undefined): boolean {
    this.producers.clear();
    this.#replayedAborts = [];
    if (snapshot === undefined) return true;
    const entries = decodeProducerSnapshot(snapshot);
    if (entries === undefined) return false;
    for (const [producerId, entry] of entries) this.producers.load(producerId, entry);
    return true;
  }

  replay(bytes: Uint8Array, position: number): void {
    if (batchProducerId(bytes, position) < 0) return;
    const timestamp = batchMaxTimestamp(bytes, position);
    const offset = batchBaseOffset(bytes, position);
    if (!batchIsControl(bytes, position)) {
      this.producers.replay(readSequencedBatch(bytes, position), offset, timestamp, timestamp);
      return;
    }
    const marker = readMarker(bytes, position);
    if (marker === undefined) return;
    const aborted = this.producers.replayMarker(marker, offset, timestamp, timestamp);
    if (aborted === undefined) return;
    // On a follower, replay continues after the log is attached.
    if (this.#log === undefined) this.#replayedAborts.push(aborted);
    else this.#log.recordAborted(aborted);
  }
}
