// The scheduler of `run()`. It performs no I/O. It receives polled records and task outcomes, and emits
// effects that say which tasks to start, which offsets are committable and which partitions to hold (stop
// polling).
//
//   polled ──> queues ──start──> running ──finished──> completed prefix ──done──> commits
//
// The completed prefix of a partition is all of its records before the first unfinished one.
//
// Order `partition` uses one queue per partition. Order `key` uses one queue per key. Records with a null key
// share a queue, so they keep their partition order. Order `none` also uses one queue per partition, but
// starts the next record without waiting for the running ones.
//
// Unfinished records are limited by `maxRecords` and `maxBytes`, plus one poll per partition. At the limit,
// one more record can still be polled for each partition that has no unfinished record. Stuck partitions
// therefore do not block the others, even if they use up the limit.
//
// After a seek, queued records are dropped and the results of running tasks are ignored. A record from the
// new position does not start until the old task with the same key has ended.
//
// A partition's committable offset, `next`, is the offset of its first unfinished record. Records can finish
// out of order:
//
//   polled     5   6   7   9   10 (and markers up to 12)
//   finished   x   x       x   x          next = 7, so 9 and 10 are reprocessed after a crash
//
// A task is one record, or one batch of consecutive records from a queue.
//
//                 slot free                  handler failed
//   (queued) ─────────────> running ──────────────────────────────> waiting
//                             │  ^                                     │ backoff ends
//                             │  └──────────── ready <─────────────────┘
//                             │ attempts exhausted
//                             ├───────────────> recovering ──┐
//                             │ success                      │ dead letter acknowledged
//                             v                              v
//                           ended <──────────────────────────┘     also from any state on revocation or loss
//
// Only `running` occupies a `concurrency` slot. A waiting or recovering task blocks only its own queue.
//
// Invariants:
// - A partition's `done` offset never passes an unfinished record.
// - Two records of one queue never run concurrently, except with order `none`.
// - At most `concurrency` tasks run at a time.
// - Every polled record is processed, unless `stopPartition()` drops it first.
// - A partition's `next` offset never decreases and never passes an unfinished record.

import assert from 'node:assert/strict';
import { Fifo } from '@moldau/primitives';
import type { FetchedRecords, OwnedPartition } from '../record-source.ts';

/** A polled record that is not yet part of the completed prefix. */
interface PendingOffset {
  readonly offset: number;
  /** The offset after this record, including any markers and compacted offsets that follow it. */
  next: number;
  finished: boolean;
}

export interface TaskEntry<R> extends PendingOffset {
  readonly record: R;
  /** Estimated memory size of the record. */
  readonly bytes: number;
}

type TaskState = 'ready' | 'running' | 'waiting' | 'recovering' | 'ended';

export interface Task<R> {
  readonly queue: OrderedQueue<R>;
  /** The task's records. Never empty. */
  readonly entries: readonly TaskEntry<R>[];
  state: TaskState;
  /** The attempt number, starting at 1. */
  attempt: number;
}

export type ProcessingOrder = 'partition' | 'key' | 'none';

export interface SchedulerLimits {
  /** Maximum number of running tasks. */
  readonly concurrency: number;
  readonly order: ProcessingOrder;
  /** Maximum number of records per task. */
  readonly batch: number;
  /** Maximum number of unfinished records across all partitions. */
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** Maximum number of records beyond one partition's completed prefix. */
  readonly maxRecordsPerPartition: number;
}

/** Accessors for the record properties that the scheduler needs. */
export interface RecordTraits<R> {
  offset(record: R): number;
  /** Returns an id that is equal for records with the same key. Used only with order `key`. */
  queueId(record: R): string;
  /** Returns the record's estimated memory size. */
  bytes(record: R): number;
}

export type SchedulerEffect<R> =
  | { readonly kind: 'start'; readonly task: Task<R> }
  | { readonly kind: 'done'; readonly partition: OwnedPartition; readonly nextOffset: number }
  | { readonly kind: 'hold'; readonly partition: OwnedPartition }
  | { readonly kind: 'release'; readonly partition: OwnedPartition }
  /** Cancels the pending retry of a task. */
  | { readonly kind: 'cancel'; readonly task: Task<R> };

export class TaskScheduler<R> {
  readonly #limits: SchedulerLimits;
  readonly #traits: RecordTraits<R>;
  readonly #partitions = new Map<OwnedPartition, PartitionTasks<R>>();
  /**
   * Partitions that were stopped or removed. A poll in progress can still return their records, which are
   * then ignored.
   */
  readonly #closed = new WeakSet<OwnedPartition>();
  /** Queues with a task to start, in round-robin order. */
  readonly #readyQueues = new Set<OrderedQueue<R>>();
  /** Tasks whose backoff has ended. They start before new tasks. */
  readonly #readyTasks = new Set<Task<R>>();
  readonly #dirty = new Set<PartitionTasks<R>>();
  /** Running tasks from before a position change. */
  readonly #outdated = new Set<Task<R>>();
  #effects: SchedulerEffect<R>[] = [];
  #running = 0;
  #records = 0;
  #bytes = 0;
  /**
   * Set when the unfinished records reach `maxRecords` or `maxBytes`. Cleared when they are down to half of
   * both limits.
   */
  #full = false;
  #stopped = false;

  constructor(limits: SchedulerLimits, traits: RecordTraits<R>) {
    assert(limits.concurrency >= 1 && limits.batch >= 1 && limits.maxRecords >= 1);
    this.#limits = limits;
    this.#traits = traits;
  }

  /** Number of tasks that hold a concurrency slot. */
  get running(): number {
    return this.#running;
  }

  /** Number of unfinished records. */
  get records(): number {
    return this.#records;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Number of records to request in the next poll. */
  get pollSize(): number {
    if (this.#full) return 1;
    return Math.max(
      1,
      Math.min(this.#limits.maxRecordsPerPartition, this.#limits.maxRecords - this.#records),
    );
  }

  /**
   * Returns the number of a partition's tasks that have started and not ended, including tasks from before a
   * seek.
   */
  activeTasks(partition: OwnedPartition): number {
    return (this.#partitions.get(partition)?.tasks.size ?? 0) + this.#outdatedTasks(partition).length;
  }

  /** Number of active tasks across all partitions. */
  get totalActiveTasks(): number {
    let sum = this.#outdated.size;
    for (const partition of this.#partitions.values()) sum += partition.tasks.size;
    return sum;
  }

  /** Returns the effects since the last call, in order. */
  takeEffects(): readonly SchedulerEffect<R>[] {
    for (const partition of this.#dirty) {
      const { next } = partition.prefix;
      if (next !== undefined)
        this.#effects.push({ kind: 'done', partition: partition.partition, nextOffset: next });
    }
    this.#dirty.clear();
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  /** Adds polled records. They are ignored if `stopPartition()` has been called for their partition. */
  add(polled: FetchedRecords<R>): void {
    const owned = polled.partition;
    if (this.#stopped || this.#closed.has(owned) || owned.signal.aborted) return;
    let partition = this.#partitions.get(owned);
    if (partition === undefined) {
      partition = new PartitionTasks<R>(owned);
      this.#partitions.set(owned, partition);
    }
    for (const record of polled.records) this.#addRecord(partition, record);
    if (partition.prefix.skipTo(polled.nextOffset)) this.#dirty.add(partition);
    this.#updateFull();
    this.#updateHeld(partition);
    this.#startReadyTasks();
  }

  /** Marks one record of a running task as finished. */
  finishEntry(task: Task<R>, entry: TaskEntry<R>): void {
    if (task.state === 'ended' || entry.finished) return;
    const { partition } = task.queue;
    this.#records--;
    this.#bytes -= entry.bytes;
    if (partition.prefix.finish(entry, ignore) && !partition.moved) this.#dirty.add(partition);
    if (this.#full) this.#updateFull();
    this.#updateHeld(partition);
  }

  /** Ends a task and marks its records as processed. */
  finish(task: Task<R>): void {
    if (task.state === 'ended') return;
    for (const entry of task.entries) this.finishEntry(task, entry);
    this.#end(task);
    this.#startReadyTasks();
  }

  /**
   * Puts a failed task into the `waiting` state until its retry. This frees its slot but keeps its queue
   * blocked. If the partition is stopping, ends the task instead.
   */
  backOff(task: Task<R>): void {
    if (task.state === 'ended') return;
    assert(task.state === 'running');
    if (task.queue.partition.stopping) {
      this.#end(task);
    } else {
      this.#running--;
      task.state = 'waiting';
    }
    this.#startReadyTasks();
  }

  /** Makes a `waiting` task ready after its backoff. */
  retry(task: Task<R>): void {
    if (task.state !== 'waiting') return;
    task.state = 'ready';
    task.attempt++;
    this.#readyTasks.add(task);
    this.#startReadyTasks();
  }

  /** Marks a task as being handled by `onFailure`. This frees its slot but keeps its queue blocked. */
  startRecovery(task: Task<R>): void {
    if (task.state === 'ended') return;
    assert(task.state === 'running');
    this.#running--;
    task.state = 'recovering';
    this.#startReadyTasks();
  }

  /** Ends a task with unprocessed records, and stops its partition so that no later offset is committed. */
  abandon(task: Task<R>): void {
    if (task.state === 'ended') return;
    const { partition } = task.queue;
    this.#end(task);
    this.stopPartition(partition.partition);
    this.#startReadyTasks();
  }

  /**
   * Starts no more tasks for the partition and drops its queued records. Running tasks are allowed to finish,
   * and their offsets are then committable. Called on a revocation, a position change, an abandoned task and
   * shutdown.
   */
  stopPartition(owned: OwnedPartition): void {
    this.#closed.add(owned);
    const partition = this.#partitions.get(owned);
    if (partition === undefined || partition.stopping) return;
    partition.stopping = true;
    for (const queue of partition.queues.values()) {
      for (const entry of queue.shift(queue.size)) this.#drop(entry);
      this.#readyQueues.delete(queue);
      queue.ready = false;
    }
    for (const task of partition.tasks) {
      if (task.state !== 'waiting' && task.state !== 'ready') continue;
      this.#effects.push({ kind: 'cancel', task });
      this.#end(task);
    }
    this.#updateFull();
  }

  /** Removes a partition and ignores the results of its running tasks. */
  remove(owned: OwnedPartition): void {
    this.#closed.add(owned);
    for (const task of this.#outdatedTasks(owned)) this.#end(task);
    const partition = this.#partitions.get(owned);
    if (partition !== undefined) {
      this.stopPartition(owned);
      for (const task of partition.tasks) this.#end(task);
      this.#partitions.delete(owned);
      this.#dirty.delete(partition);
    }
    this.#updateFull();
    this.#startReadyTasks();
  }

  /**
   * Handles a position change. Queued records are discarded. Unless the order is `none`, a record from the
   * new position waits for any unfinished task that has the same queue id.
   */
  moved(owned: OwnedPartition): void {
    this.stopPartition(owned);
    const partition = this.#partitions.get(owned);
    if (partition === undefined) return;
    partition.moved = true;
    for (const task of partition.tasks) this.#outdated.add(task);
    this.#partitions.delete(owned);
    this.#dirty.delete(partition);
    this.#startReadyTasks();
  }

  /** Ends the tasks that started before a position change, without waiting for their handlers. */
  dropOutdated(): void {
    for (const task of this.#outdated) this.#end(task);
  }

  /** Starts no more tasks for any partition. */
  stop(): void {
    this.#stopped = true;
    for (const owned of this.#partitions.keys()) this.stopPartition(owned);
  }

  #addRecord(partition: PartitionTasks<R>, record: R): void {
    const offset = this.#traits.offset(record);
    const entry: TaskEntry<R> = {
      record,
      offset,
      next: offset + 1,
      bytes: this.#traits.bytes(record),
      finished: false,
    };
    partition.prefix.add(entry);
    this.#records++;
    this.#bytes += entry.bytes;
    const queue = partition.queue(this.#limits.order === 'key' ? this.#traits.queueId(record) : '');
    queue.push(entry);
    this.#markReady(queue);
  }

  #markReady(queue: OrderedQueue<R>): void {
    if (queue.ready || queue.busy || queue.size === 0 || this.#waitsForOutdated(queue)) return;
    queue.ready = true;
    this.#readyQueues.add(queue);
  }

  #startReadyTasks(): void {
    while (this.#running < this.#limits.concurrency) {
      const retryTask = first(this.#readyTasks);
      if (retryTask !== undefined) {
        this.#readyTasks.delete(retryTask);
        this.#start(retryTask);
        continue;
      }
      const queue = first(this.#readyQueues);
      if (queue === undefined) return;
      this.#readyQueues.delete(queue);
      queue.ready = false;
      const task: Task<R> = { queue, entries: queue.shift(this.#limits.batch), state: 'ready', attempt: 1 };
      queue.busy = this.#limits.order !== 'none';
      queue.partition.tasks.add(task);
      this.#start(task);
      this.#markReady(queue);
    }
  }

  #start(task: Task<R>): void {
    task.state = 'running';
    this.#running++;
    this.#effects.push({ kind: 'start', task });
  }

  /** Frees a task's slot and queue, and drops its unfinished records. */
  #end(task: Task<R>): void {
    const { queue } = task;
    if (task.state === 'running') this.#running--;
    this.#readyTasks.delete(task);
    task.state = 'ended';
    queue.partition.tasks.delete(task);
    for (const entry of task.entries) if (!entry.finished) this.#drop(entry);
    queue.busy = false;
    this.#markReady(queue);
    if (this.#outdated.delete(task)) this.#unblockSuccessor(queue);
    if (queue.size === 0 && this.#limits.order === 'key') queue.partition.queues.delete(queue.id);
  }

  #outdatedTasks(owned: OwnedPartition): readonly Task<R>[] {
    if (this.#outdated.size === 0) return [];
    return [...this.#outdated].filter(({ queue }) => isSamePartition(queue.partition.partition, owned));
  }

  #waitsForOutdated({ id, partition }: OrderedQueue<R>): boolean {
    if (this.#outdated.size === 0 || this.#limits.order === 'none') return false;
    return this.#outdatedTasks(partition.partition).some(({ queue }) => queue.id === id);
  }

  /**
   * Called when a task from before a position change ends. Unblocks the new position's queue that has the
   * same id as the task's queue.
   */
  #unblockSuccessor(outdatedQueue: OrderedQueue<R>): void {
    for (const [owned, partition] of this.#partitions) {
      const queue = isSamePartition(owned, outdatedQueue.partition.partition)
        ? partition.queues.get(outdatedQueue.id)
        : undefined;
      if (queue !== undefined) this.#markReady(queue);
    }
  }

  #drop(entry: TaskEntry<R>): void {
    this.#records--;
    this.#bytes -= entry.bytes;
  }

  #updateFull(): void {
    const { maxRecords, maxBytes } = this.#limits;
    const full = this.#full
      ? this.#records > maxRecords / 2 || this.#bytes > maxBytes / 2
      : this.#records >= maxRecords || this.#bytes >= maxBytes;
    if (full === this.#full) return;
    this.#full = full;
    for (const partition of this.#partitions.values()) this.#updateHeld(partition);
  }

  /**
   * Holds a partition that has reached its record limit, and releases it once it is down to half of the
   * limit.
   */
  #updateHeld(partition: PartitionTasks<R>): void {
    if (partition.stopping) return;
    const limit = this.#full ? 1 : this.#limits.maxRecordsPerPartition;
    const { size } = partition.prefix;
    const held = partition.held && !this.#full ? size > limit / 2 : size >= limit;
    if (held === partition.held) return;
    partition.held = held;
    this.#effects.push(
      held
        ? { kind: 'hold', partition: partition.partition }
        : { kind: 'release', partition: partition.partition },
    );
  }
}

/** Computes a partition's committable offset, which is the offset of its first unfinished record. */
class CompletedPrefix<E extends PendingOffset> {
  /** Entries in offset order. */
  readonly #entries = new Fifo<E>();
  #next: number | undefined;

  /** The committable offset, or undefined if nothing has finished yet. */
  get next(): number | undefined {
    return this.#next;
  }

  /** Number of records after the completed prefix: running, queued or finished out of order. */
  get size(): number {
    return this.#entries.length;
  }

  add(entry: E): void {
    this.#entries.push(entry);
  }

  /**
   * Skips the transaction markers and compacted offsets between the last record and `nextOffset`. Returns
   * whether `next` advanced.
   */
  skipTo(nextOffset: number): boolean {
    const last = this.#entries.last();
    if (last !== undefined) {
      last.next = Math.max(last.next, nextOffset);
      return false;
    }
    if (this.#next !== undefined && nextOffset <= this.#next) return false;
    this.#next = nextOffset;
    return true;
  }

  /**
   * Marks an entry as finished and calls `onPassed` for each entry that joins the prefix. Returns whether
   * `next` advanced.
   */
  finish(entry: E, onPassed: (entry: E) => void): boolean {
    entry.finished = true;
    let advanced = false;
    for (let first = this.#entries.first(); first?.finished === true; first = this.#entries.first()) {
      this.#next = first.next;
      this.#entries.shift();
      onPassed(first);
      advanced = true;
    }
    return advanced;
  }
}

/**
 * A queue of records that must be processed in order: those of one partition or one key. With order `none`, a
 * partition's queue does not wait for its running records.
 */
export class OrderedQueue<R> {
  readonly partition: PartitionTasks<R>;
  /** An id derived from the record key, or the empty string if the key is null or the order is not `key`. */
  readonly id: string;
  /**
   * Whether a task from this queue has started and not ended, which blocks the next task. Always false with
   * order `none`.
   */
  busy = false;
  /** Whether the queue is in the scheduler's ready set. */
  ready = false;
  readonly #entries = new Fifo<TaskEntry<R>>();

  constructor(partition: PartitionTasks<R>, id: string) {
    this.partition = partition;
    this.id = id;
  }

  get size(): number {
    return this.#entries.length;
  }

  push(entry: TaskEntry<R>): void {
    this.#entries.push(entry);
  }

  /** Removes and returns up to `max` records. */
  shift(max: number): TaskEntry<R>[] {
    return this.#entries.drain(max);
  }
}

/** The scheduler's state of one partition. */
export class PartitionTasks<R> {
  readonly partition: OwnedPartition;
  readonly prefix = new CompletedPrefix<TaskEntry<R>>();
  /** The queues by record key. Without key ordering there is a single queue, whose id is the empty string. */
  readonly queues = new Map<string, OrderedQueue<R>>();
  /** Tasks that have started and not ended. */
  readonly tasks = new Set<Task<R>>();
  /** Set by `stopPartition()`. No new task starts. */
  stopping = false;
  /**
   * Whether the position has changed. Running tasks keep their slot and queue, but their results are ignored.
   */
  moved = false;
  held = false;

  constructor(partition: OwnedPartition) {
    this.partition = partition;
  }

  /** Returns the queue with this id, creating it if necessary. */
  queue(id: string): OrderedQueue<R> {
    const existing = this.queues.get(id);
    if (existing !== undefined) return existing;
    const queue = new OrderedQueue<R>(this, id);
    this.queues.set(id, queue);
    return queue;
  }
}

function first<T>(set: ReadonlySet<T>): T | undefined {
  for (const item of set) return item;
  return undefined;
}

function isSamePartition(a: OwnedPartition, b: OwnedPartition): boolean {
  return a.topic === b.topic && a.partition === b.partition;
}

function ignore(): void {
  // The scheduler has already counted the record as finished.
}
