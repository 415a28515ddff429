// The scheduler of `run()`, without I/O. It receives polled records and task outcomes. It emits which tasks
// to start, which offsets are committable and which partitions to hold.
//
//   polled ──> queues ──start──> running ──finished──> completed prefix ──done──> commits
//
// Order `partition` uses one queue per partition and `key` one per key. `none` uses one queue that does not
// wait for running records. Records with a null key share a queue, so they keep their partition order.
//
// Unfinished records are limited by `maxRecords` and `maxBytes`, plus one poll per partition. At the limit, a
// partition with no unfinished record may still poll one. Stuck partitions can therefore fill the budget
// without blocking others.
//
// After a seek, queued records are dropped and the results of running tasks are ignored. The new position's
// queue waits until the old task with the same key has ended.
//
// Invariants:
// - A partition's `done` offset never passes an unfinished record.
// - Two records of one queue never run concurrently, except with order `none`.
// - At most `concurrency` tasks run at a time.
// - Every polled record starts unless its partition is revoked.

import assert from 'node:assert/strict';

import type { OwnedPartition, TakenRecords } from '../record-source.ts';
import { PartitionWork } from './partition-work.ts';
import type { WorkLane } from './work-lane.ts';
import type { Work, WorkEntry } from './work.ts';

export type ProcessingOrder = 'partition' | 'key' | 'none';

export interface ScheduleLimits {
  /** Maximum number of running tasks. */
  readonly concurrency: number;
  readonly order: ProcessingOrder;
  /** Maximum number of records per task. */
  readonly batch: number;
  /** Maximum number of unfinished records across all partitions. */
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** Maximum number of records beyond one partition's completed prefix. */
  readonly maxRecordsOfPartition: number;
}

/** Accessors for the record properties that the scheduler needs. */
export interface RecordTraits<R> {
  offset(record: R): number;
  /** Returns an id that is equal for records with the same key. Used only with order `key`. */
  lane(record: R): string;
  /** Returns the record's estimated memory size. */
  bytes(record: R): number;
}

export type ScheduleEffect<R> =
  | { readonly kind: 'start'; readonly work: Work<R> }
  | { readonly kind: 'done'; readonly partition: OwnedPartition; readonly nextOffset: number }
  | { readonly kind: 'hold'; readonly partition: OwnedPartition }
  | { readonly kind: 'release'; readonly partition: OwnedPartition }
  /** Cancels the pending retry of a task. */
  | { readonly kind: 'cancel'; readonly work: Work<R> };

export class WorkSchedule<R> {
  readonly #limits: ScheduleLimits;
  readonly #traits: RecordTraits<R>;
  readonly #partitions = new Map<OwnedPartition, PartitionWork<R>>();
  /** Revoked or lost partitions. A poll in progress may still return their records. */
  readonly #closed = new WeakSet<OwnedPartition>();
  /** Queues with a task to start, in round-robin order. */
  readonly #readyLanes = new Set<WorkLane<R>>();
  /** Tasks whose backoff has ended. They start before new tasks. */
  readonly #readyWorks = new Set<Work<R>>();
  readonly #dirty = new Set<PartitionWork<R>>();
  /** Running tasks from before a position change. */
  readonly #outdated = new Set<Work<R>>();
  #effects: ScheduleEffect<R>[] = [];
  #running = 0;
  #records = 0;
  #bytes = 0;
  /** Set when the budget is exhausted, and cleared when half of it is free. */
  #full = false;
  #stopped = false;

  constructor(limits: ScheduleLimits, traits: RecordTraits<R>) {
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
  get takeSize(): number {
    if (this.#full) return 1;
    return Math.max(1, Math.min(this.#limits.maxRecordsOfPartition, this.#limits.maxRecords - this.#records));
  }

  /** Returns the number of active tasks of a partition, including those of earlier positions. */
  inWork(partition: OwnedPartition): number {
    return (this.#partitions.get(partition)?.works.size ?? 0) + this.#outdatedOf(partition).length;
  }

  /** Number of active tasks across all partitions. */
  get allInWork(): number {
    let sum = this.#outdated.size;
    for (const partition of this.#partitions.values()) sum += partition.works.size;
    return sum;
  }

  /** Returns the effects since the last call, in order. */
  drain(): readonly ScheduleEffect<R>[] {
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

  /** Adds polled records. Records of a revoked partition are ignored. */
  taken(polled: TakenRecords<R>): void { const owned = polled.partition;
    if (this.#stopped || this.#closed.has(owned) || owned.signal.aborted) return;
    let partition = this.#partitions.get(owned);
    if (partition === undefined) {
      partition = new PartitionWork<R>(owned);
      this.#partitions.set(owned, partition);
    }
    for (const record of polled.records) this.#enter(partition, record);
    if (partition.prefix.skipTo(polled.nextOffset)) this.#dirty.add(partition);
    this.#setFull();
    this.#setHeld(partition);
    this.#startWhatMay();
  }

  /** Marks one record of a running task as finished. */
  finishedEntry(work: Work<R>, entry: WorkEntry<R>): void {
    if (work.state === 'over' || entry.finished) return;
    const { partition } = work.lane;
    this.#records--;
    this.#bytes -= entry.bytes;
    if (partition.prefix.finish(entry, ignore) && !partition.moved) this.#dirty.add(partition);
    if (this.#full) this.#setFull();
    this.#setHeld(partition);
  }

  /** Ends a task and marks its records as processed. */
  finished(work: Work<R>): void {
    if (work.state === 'over') return;
    for (const entry of work.entries) this.finishedEntry(work, entry);
    this.#end(work);
    this.#startWhatMay();
  }

  /** Parks a failed task until its retry. This frees its slot but keeps its queue blocked. */
  waits(work: Work<R>): void {
    if (work.state === 'over') return;
    assert(work.state === 'running');
    if (work.lane.partition.givenUp) {
      this.#end(work);
    } else {
      this.#running--;
      work.state = 'waiting';
    }
    this.#startWhatMay();
  }

  /** Makes a parked task ready after its backoff. */
  retry(work: Work<R>): void {
    if (work.state !== 'waiting') return;
    work.state = 'ready';
    work.attempt++;
    this.#readyWorks.add(work);
    this.#startWhatMay();
  }

  /** Marks a task as being handled by `onFailure`. This frees its slot but keeps its queue blocked. */
  settles(work: Work<R>): void {
    if (work.state === 'over') return;
    assert(work.state === 'running');
    this.#running--;
    work.state = 'settling';
    this.#startWhatMay();
  }

  /** Ends a task with unprocessed records, and stops its partition so that no later offset is committed. */
  abandoned(work: Work<R>): void {
    if (work.state === 'over') return;
    const { partition } = work.lane;
    this.#end(work);
    this.giveUp(partition.partition);
    this.#startWhatMay();
  }

  /** Starts no more tasks for the partition. Running tasks may still finish and count. */
  giveUp(owned: OwnedPartition): void {
    this.#closed.add(owned);
    const partition = this.#partitions.get(owned);
    if (partition === undefined || partition.givenUp) return;
    partition.givenUp = true;
    for (const lane of partition.lanes.values()) {
      for (const entry of lane.shift(lane.waiting)) this.#drop(entry);
      this.#readyLanes.delete(lane);
      lane.queued = false;
    }
    for (const work of partition.works) {
      if (work.state !== 'waiting' && work.state !== 'ready') continue;
      this.#effects.push({ kind: 'cancel', work });
      this.#end(work);
    }
    this.#setFull();
  }

  /** Removes a partition and ignores the results of its running tasks. */
  forget(owned: OwnedPartition): void {
    this.#closed.add(owned);
    for (const work of this.#outdatedOf(owned)) this.#end(work);
    const partition = this.#partitions.get(owned);
    if (partition !== undefined) {
      this.giveUp(owned);
      for (const work of partition.works) this.#end(work);
      this.#partitions.delete(owned);
      this.#dirty.delete(partition);
    }
    this.#setFull();
    this.#startWhatMay();
  }

  /**
   * Handles a position change. Polled records are discarded, and new ones wait for the tasks that are still
   * running.
   */
  moved(owned: OwnedPartition): void {
    this.giveUp(owned);
    const partition = this.#partitions.get(owned);
    if (partition === undefined) return;
    partition.moved = true;
    for (const work of partition.works) this.#outdated.add(work);
    this.#partitions.delete(owned);
    this.#dirty.delete(partition);
    this.#startWhatMay();
  }

  /** Stops waiting for tasks from earlier positions. */
  forgetMoved(): void {
    for (const work of this.#outdated) this.#end(work);
  }

  /** Starts no more tasks for any partition. */
  stop(): void {
    this.#stopped = true;
    for (const owned of this.#partitions.keys()) this.giveUp(owned);
  }

  #enter(partition: PartitionWork<R>, record: R): void {
    const offset = this.#traits.offset(record);
    const entry: WorkEntry<R> = {
      record,
      offset,
      next: offset + 1,
      bytes: this.#traits.bytes(record),
      finished: false,
    };
    partition.prefix.add(entry);
    this.#records++;
    this.#bytes += entry.bytes;
    const lane = partition.lane(this.#limits.order === 'key' ? this.#traits.lane(record) : '');
    lane.push(entry);
    this.#queue(lane);
  }

  #queue(lane: WorkLane<R>): void {
    if (lane.queued || lane.busy || lane.waiting === 0 || this.#waitsForOutdated(lane)) return;
    lane.queued = true;
    this.#readyLanes.add(lane);
  }

  #startWhatMay(): void {
    while (this.#running < this.#limits.concurrency) {
      const again = first(this.#readyWorks);
      if (again !== undefined) {
        this.#readyWorks.delete(again);
        this.#start(again);
        continue;
      }
      const lane = first(this.#readyLanes);
      if (lane === undefined) return;
      this.#readyLanes.delete(lane);
      lane.queued = false;
      const work: Work<R> = { lane, entries: lane.shift(this.#limits.batch), state: 'ready', attempt: 1 };
      lane.busy = this.#limits.order !== 'none';
      lane.partition.works.add(work);
      this.#start(work);
      this.#queue(lane);
    }
  }

  #start(work: Work<R>): void {
    work.state = 'running';
    this.#running++;
    this.#effects.push({ kind: 'start', work });
  }

  /** Frees a task's slot and queue, and drops its unfinished records. */
  #end(work: Work<R>): void {
    const { lane } = work;
    if (work.state === 'running') this.#running--;
    this.#readyWorks.delete(work);
    work.state = 'over';
    lane.partition.works.delete(work);
    for (const entry of work.entries) if (!entry.finished) this.#drop(entry);
    lane.busy = false;
    this.#queue(lane);
    if (this.#outdated.delete(work)) this.#freeSuccessors(lane);
    if (lane.waiting === 0 && this.#limits.order === 'key') lane.partition.lanes.delete(lane.id);
  }

  #outdatedOf(owned: OwnedPartition): readonly Work<R>[] {
    if (this.#outdated.size === 0) return [];
    return [...this.#outdated].filter(({ lane }) => isSamePlace(lane.partition.partition, owned));
  }

  #waitsForOutdated({ id, partition }: WorkLane<R>): boolean {
    if (this.#outdated.size === 0 || this.#limits.order === 'none') return false;
    return this.#outdatedOf(partition.partition).some(({ lane }) => lane.id === id);
  }

  /** Unblocks the queue that replaced the queue of an outdated task. */
  #freeSuccessors(before: WorkLane<R>): void {
    for (const [owned, partition] of this.#partitions) {
      const lane = isSamePlace(owned, before.partition.partition)
        ? partition.lanes.get(before.id)
        : undefined;
      if (lane !== undefined) this.#queue(lane);
    }
  }

  #drop(entry: WorkEntry<R>): void {
    this.#records--;
    this.#bytes -= entry.bytes;
  }

  #setFull(): void {
    const { maxRecords, maxBytes } = this.#limits;
    const full = this.#full
      ? this.#records > maxRecords / 2 || this.#bytes > maxBytes / 2
      : this.#records >= maxRecords || this.#bytes >= maxBytes;
    if (full === this.#full) return;
    this.#full = full;
    for (const partition of this.#partitions.values()) this.#setHeld(partition);
  }

  /** Holds a partition at its limit, and releases it once half of its records are finished. */
  #setHeld(partition: PartitionWork<R>): void {
    if (partition.givenUp) return;
    const share = this.#full ? 1 : this.#limits.maxRecordsOfPartition;
    const { size } = partition.prefix;
    const held = partition.held && !this.#full ? size > share / 2 : size >= share;
    if (held === partition.held) return;
    partition.held = held;
    this.#effects.push(
      held
        ? { kind: 'hold', partition: partition.partition }
        : { kind: 'release', partition: partition.partition },
    );
  }
}

function first<T>(set: ReadonlySet<T>): T | undefined {
  for (const one of set) return one;
  return undefined;
}

function isSamePlace(a: OwnedPartition, b: OwnedPartition): boolean {
  return a.topic === b.topic && a.partition === b.partition;
}

function ignore(): void {
  // The scheduler has already counted the record as finished.
}
