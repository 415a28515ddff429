// Delivers a replica's batches in rounds. A round writes every partition up to one boundary of its source, in
// one transaction of the destination. See docs/internals/replica-rounds.md.
//
//     idle ── a boundary ──> writing ── every partition is at its target ──> committing ──> idle
//                               └── any doubt ──> aborting: roll back, rewind ──> writing
//
// Invariants:
// - No record at or after its partition's limit is delivered. The limits are one boundary of each source.
// - A transaction commits only while nothing writes, and every partition is at its limit or is set aside.
// - After a rollback, each partition that has written is read again from where the round began.

import { type Consumer, KafkaError, type OwnedPartition, type TopicPartition } from '@moldau/client';
import type { SupervisedLoop } from '@moldau/client/service';
import { invariant, partitionKey, sleep } from '@moldau/primitives';
import type { PartitionEnd, SharedTransaction } from '../../api/round-api.ts';
import { BlockedError } from '../../toolkit/blocked-error.ts';
import { createRetryLoop, isTransient, type RetryOptions } from '../../toolkit/retry.ts';
import type { RawConsumerRecord } from '../convert-records.ts';
import type { Boundaries, Continuity, Ends } from './boundaries.ts';
import { describeDifferences, describeForeign, describeWait } from './round-warnings.ts';
import type { SourceFeed } from './source-feed.ts';
import { type Batch, type Waiting, WaitingBatches } from './waiting-batches.ts';

export interface RoundsOptions {
  readonly consumer: Consumer<RawConsumerRecord>;
  readonly transaction: SharedTransaction;
  readonly boundaries: Boundaries;
  readonly feed: SourceFeed;
  /** Writes a batch and releases nothing. It never rejects, and resolves to false after a failure. */
  readonly deliver: (batch: Batch) => Promise<boolean>;
  readonly onCommitted: (partitions: readonly TopicPartition[]) => void;
  /** Ends the backoff of a partition that is set aside. */
  readonly retryNow: (key: string) => void;
  /** The checks of idle partitions, which can rewind one or delete its rows. */
  readonly checks: { readonly isChecking: boolean; check(partitions: readonly TopicPartition[]): void };
  readonly retryOptions: RetryOptions;
  readonly signal: AbortSignal;
  readonly onFailure: (error: unknown) => void;
}

/** The destination writes one batch while the sink converts the next. */
const MAX_DELIVERIES = 2;
const EVICT_AFTER_MS = 2000;
/** A source's offsets arrive just after its records, so a record is rarely foreign before this time. */
const VERIFY_AFTER_MS = 500;
const REPORT_AFTER_MS = 10_000;

export class Rounds {
  readonly #options: RoundsOptions;
  readonly #waiting: WaitingBatches;
  #state: 'idle' | 'writing' | 'committing' | 'aborting' = 'idle';
  /** Aborted while the task has no partition, or is giving them up. */
  #assignment = new AbortController();
  /** Set from a failure until the next commit. */
  #failures: SupervisedLoop | undefined;
  readonly #limits: Ends = new Map();
  /** The partitions of this round, and those among them that have not been seen at their limits. */
  readonly #targets = new Set<string>();
  readonly #remaining = new Set<string>();
  /** The partitions whose parked batch starts before their limit. */
  readonly #due = new Set<string>();
  /** The partitions that have used the transaction. The offset is that of their first batch, if any. */
  readonly #participants = new Map<string, { readonly partition: TopicPartition; offset?: number }>();
  /** The calls that are using the transaction. */
  readonly #work = new Map<string, Promise<unknown>>();
  /** Their positions say nothing until they are rewound, which invalidates the handle. */
  readonly #failed = new Map<string, OwnedPartition>();
  /** The topic of each partition that is set aside, and of each that is trying to return in this round. */
  readonly #setAside = new Map<string, string>();
  readonly #returning = new Map<string, string>();
  /** The topic of each partition whose latest records no known source has written. */
  readonly #foreign = new Map<string, string>();
  /** The current commit or abort. It never rejects. */
  #ending: Promise<void> = Promise.resolve();
  /** Resolves when the partitions that are set aside may retry. */
  #turn = Promise.withResolvers<void>();
  #verification: 'none' | 'running' | 'due-again' = 'none';
  #isProbing = false;

  constructor(options: RoundsOptions) {
    this.#options = options;
    this.#waiting = new WaitingBatches(options.consumer);
    this.#assignment.abort();
  }

  get warning(): string | undefined {
    const { boundaries, feed } = this.#options;
    if (this.#assignment.signal.aborted) return undefined;
    const overdue = this.#waiting.list().filter((each) => this.#findAge(each) >= REPORT_AFTER_MS);
    const [wait] = overdue
      .sort((a, b) => a.timestamp - b.timestamp)
      .flatMap(({ partition, timestamp }) => {
        const cause = boundaries.explainWait(partition);
        return cause === undefined ? [] : describeWait(timestamp, cause);
      });
    const foreign = describeForeign([...this.#foreign.values()], feed.denial);
    const sentences = [describeDifferences(boundaries.differences), foreign, wait];
    return sentences.filter((text) => text !== undefined).join(' ') || undefined;
  }

  start(): void {
    const { feed, boundaries } = this.#options;
    feed.start((update) => this.#onBoundaries(boundaries.apply(update)));
  }

  /** Returns the first offset that the partition has fetched but not delivered, if there is one. */
  findWaiting(partition: TopicPartition): number | undefined {
    return this.#waiting.get(partitionKey(partition))?.offset;
  }

  onOwner(epoch: number | undefined): void {
    this.#onBoundaries(this.#options.boundaries.setOwnerEpoch(epoch));
  }

  onAssigned(): void {
    this.#assignment.abort();
    for (const state of [this.#setAside, this.#returning, this.#failed]) state.clear();
    if (this.#options.consumer.assignment.length > 0) this.#assignment = new AbortController();
    this.#onBoundaries(this.#options.boundaries.restart());
  }

  /** Delivers nothing more until the next assignment. Resolves when a commit that has begun has ended. */
  async halt(): Promise<void> {
    this.#assignment.abort();
    await this.#ending;
  }

  /** Like `halt`, and rolls the transaction back. */
  async release(): Promise<void> {
    this.#assignment.abort();
    this.#forgetFailures();
    this.#abort();
    await this.#ending;
  }

  /** Takes a batch, whose partition the caller has put on hold. */
  offer(batch: Batch): void {
    const key = partitionKey(batch.partition);
    const waiting = this.#waiting.park(batch, this.#now());
    if (waiting.offset < (this.#limits.get(key)?.end ?? 0)) this.#due.add(key);
    else if (this.#options.boundaries.findEnd(batch.partition) !== undefined) this.#foreign.delete(key);
    else if (this.#foreign.has(key)) this.#addForeign(batch);
    else this.#verify();
    this.#step(key);
  }

  /** Runs a write that belongs to no batch. It commits with the next round. */
  async include<T>(partition: TopicPartition, write: () => Promise<T>): Promise<T> {
    const key = partitionKey(partition);
    if (this.#work.has(key)) return await write();
    while (this.#state === 'committing' || this.#state === 'aborting') await this.#ending;
    if (!this.#participants.has(key)) this.#participants.set(key, { partition });
    const writing = write();
    this.#work.set(
      `idle ${key}`,
      writing.catch(() => {}),
    );
    try {
      return await writing;
    } finally {
      this.#work.delete(`idle ${key}`);
      if (this.#options.transaction.isBroken()) this.#abort();
    }
  }

  /**
   * Called when a partition has failed. Returns true if the whole round starts again instead. A lock must not
   * set a table aside, because the other tables would get ahead of it whenever a report delays a migration.
   */
  onError(partition: TopicPartition, error: unknown, setsAside: boolean): boolean {
    const key = partitionKey(partition);
    const isLocked = error instanceof BlockedError && error.isLock && !this.#foreign.has(key);
    if (isLocked || this.#options.transaction.isBroken()) {
      this.#abort(error);
      return this.#participants.get(key)?.offset !== undefined;
    }
    if (!setsAside) return false;
    this.#setAside.set(key, partition.topic);
    this.#returning.delete(key);
    return false;
  }

  /** Delays the retry of a partition that is set aside. Overlapping retries would keep the round open. */
  async waitForTurn(partition: TopicPartition): Promise<void> {
    if (this.#state === 'writing' && this.#setAside.has(partitionKey(partition))) await this.#turn.promise;
  }

  /** Call it every second, and when the checks have ended. A position can advance without a batch. */
  tick(): void {
    const { boundaries } = this.#options;
    for (const waiting of this.#waiting.list()) {
      const key = partitionKey(waiting.partition);
      if (this.#due.has(key) || this.#work.has(key)) continue;
      const ageMs = this.#findAge(waiting);
      if (waiting.offset >= (boundaries.findEnd(waiting.partition) ?? 0)) {
        if (ageMs >= VERIFY_AFTER_MS) this.#verify();
      } else if (ageMs >= EVICT_AFTER_MS) this.#waiting.evict(waiting);
    }
    for (const key of this.#remaining) if (this.#hasArrived(key)) this.#remaining.delete(key);
    this.#step();
    if (this.#state === 'writing' && this.#work.size === 0) this.#probe();
  }

  #onBoundaries(continuity: Continuity): void {
    if (continuity === 'continued') return this.#step();
    for (const state of [this.#limits, this.#targets, this.#remaining, this.#due]) state.clear();
    this.#abort();
  }

  /** @param changed a partition that can have arrived at its limit */
  #step(changed?: string): void {
    const { boundaries, checks, signal } = this.#options;
    if (signal.aborted || this.#assignment.signal.aborted) return;
    if (changed !== undefined && this.#remaining.has(changed) && this.#hasArrived(changed))
      this.#remaining.delete(changed);
    if (this.#state === 'idle') {
      const ends = boundaries.take();
      const hasDeletes = this.#participants.size > 0 && boundaries.areAllAtBoundary;
      if (ends === undefined && this.#due.size === 0 && !hasDeletes) return;
      this.#begin(ends?.values() ?? []);
    }
    if (this.#state !== 'writing') return;
    for (const key of this.#due) {
      if (this.#work.size >= MAX_DELIVERIES) return;
      if (!this.#work.has(key)) this.#deliver(key);
    }
    if (this.#work.size > 0 || this.#remaining.size > 0 || checks.isChecking) return;
    this.#recallSiblings();
    // A partition can have been rewound since it has arrived.
    for (const key of this.#targets) if (!this.#hasArrived(key)) this.#remaining.add(key);
    if (this.#remaining.size === 0) this.#commit();
  }

  #begin(ends: Iterable<PartitionEnd>): void {
    this.#state = 'writing';
    for (const end of ends) {
      const key = partitionKey(end);
      this.#limits.set(key, end);
      this.#targets.add(key);
    }
    const behind = [...this.#targets].filter((key) => !this.#hasArrived(key));
    this.#waiting.resume(behind);
    for (const key of behind) {
      this.#remaining.add(key);
      if (this.#waiting.get(key) !== undefined) this.#due.add(key);
    }
    if (behind.some((key) => this.#findPosition(this.#limits.get(key)!) === 'unassigned')) this.#probe();
  }

  #deliver(key: string): void {
    const { consumer, deliver } = this.#options;
    const waiting = this.#waiting.get(key);
    const end = this.#limits.get(key)?.end ?? 0;
    this.#due.delete(key);
    if (waiting?.batch === undefined || waiting.offset >= end) return;
    const batch = this.#waiting.take(key, end);
    const participant = this.#participants.get(key) ?? { partition: waiting.partition };
    participant.offset = Math.min(participant.offset ?? Infinity, waiting.offset);
    this.#participants.set(key, participant);
    // A table that was set aside returns with all that it lacks.
    if (this.#setAside.delete(key)) this.#returning.set(key, waiting.partition.topic);
    this.#targets.add(key);
    this.#remaining.add(key);
    const work = deliver(batch).then((isWritten) => {
      this.#work.delete(key);
      if (!isWritten) this.#failed.set(key, batch.partition);
      else if (this.#waiting.get(key) === undefined) consumer.source.release(batch.partition);
      this.#step(key);
    });
    this.#work.set(key, work.catch(this.#options.onFailure));
  }

  /** The partitions of a table return together, although each has its own backoff. */
  #recallSiblings(): void {
    if (this.#returning.size === 0) return;
    const topics = new Set(this.#returning.values());
    this.#returning.clear();
    for (const [key, topic] of this.#setAside) {
      if (!topics.has(topic)) continue;
      this.#setAside.delete(key);
      this.#targets.add(key);
      this.#options.retryNow(key);
    }
    this.#giveTurn();
  }

  #giveTurn(): void {
    this.#turn.resolve();
    this.#turn = Promise.withResolvers();
  }

  #forgetFailures(): void {
    this.#failures?.reportProgress();
    this.#failures = undefined;
  }

  #hasArrived(key: string): boolean {
    const limit = this.#limits.get(key);
    if (this.#work.has(key)) return false;
    if (limit === undefined || this.#setAside.has(key)) return true;
    if (this.#failed.get(key)?.signal.aborted === false) return false;
    this.#failed.delete(key);
    const position = this.#waiting.get(key)?.offset ?? this.#findPosition(limit);
    return typeof position === 'number' && position >= limit.end;
  }

  #findPosition(partition: TopicPartition): number | 'unknown' | 'unassigned' {
    try {
      return this.#options.consumer.position(partition) ?? 'unknown';
    } catch (error) {
      if (error instanceof KafkaError) return 'unassigned';
      throw error;
    }
  }

  #commit(): void {
    const { transaction, onCommitted, onFailure } = this.#options;
    invariant(this.#due.size === 0, 'a round commits before a batch that belongs to it');
    const partitions = Array.from(this.#participants.values(), ({ partition }) => partition);
    const isComplete =
      this.#setAside.size === 0 && !this.#targets.values().some((key) => this.#foreign.has(key));
    this.#state = 'committing';
    const commit = async (): Promise<void> => {
      try {
        if (partitions.length > 0) await transaction.commit(isComplete);
      } catch (error) {
        if (!isTransient(error)) onFailure(error);
        return await this.#rollBack(error);
      }
      this.#participants.clear();
      this.#targets.clear();
      this.#forgetFailures();
      this.#state = 'idle';
      onCommitted(partitions);
    };
    this.#end(commit());
  }

  /** A commit that has begun is a true state, whatever has changed since. */
  #abort(error?: unknown): void {
    if (this.#state === 'committing' || this.#state === 'aborting') return;
    this.#end(this.#rollBack(error));
  }

  #end(ending: Promise<void>): void {
    this.#giveTurn();
    this.#ending = ending.then(() => this.#step()).catch(this.#options.onFailure);
  }

  async #rollBack(failure: unknown): Promise<void> {
    const { consumer, transaction, checks, retryOptions, signal } = this.#options;
    this.#state = 'aborting';
    const participants = [...this.#participants.values()];
    // A seek closes the pipeline, which ends its retries.
    for (const { partition, offset = Infinity } of participants) {
      const position = this.#findPosition(partition);
      if (typeof position === 'number' && position >= offset) consumer.seek(partition, offset);
    }
    try {
      await Promise.all(this.#work.values());
      if (participants.length > 0) await transaction.rollback();
      if (failure !== undefined && !signal.aborted && !this.#assignment.signal.aborted) {
        this.#failures ??= createRetryLoop(retryOptions, signal, () => true);
        await sleep(
          retryOptions.clock,
          this.#failures.reportFailure(failure),
          signal,
          this.#assignment.signal,
        );
      }
    } finally {
      this.#participants.clear();
      this.#waiting.resume();
      this.#state = this.#targets.size > 0 ? 'writing' : 'idle';
    }
    // Their deletes are lost too.
    if (!this.#assignment.signal.aborted) checks.check(participants.map(({ partition }) => partition));
  }

  #addForeign({ partition: { topic, partition }, records, nextOffset }: Batch): void {
    this.#foreign.set(partitionKey({ topic, partition }), topic);
    this.#options.boundaries.addForeign({ topic, partition, end: nextOffset }, records.length);
  }

  /** Finds out which of the parked batches no known source has written. */
  #verify(): void {
    const { feed, boundaries } = this.#options;
    if (this.#verification !== 'none') return void (this.#verification = 'due-again');
    this.#verification = 'running';
    const parked = this.#waiting.list();
    this.#runAside(async () => {
      await feed.catchUp();
      for (const waiting of parked) {
        const { partition, offset, batch } = waiting;
        const key = partitionKey(partition);
        const end = Math.max(boundaries.findEnd(partition) ?? 0, this.#limits.get(key)?.end ?? 0);
        if (this.#waiting.get(key) !== waiting || offset < end || boundaries.isInDoubt(partition.topic))
          continue;
        if (batch === undefined) this.#waiting.resume([key]);
        else this.#addForeign(batch);
      }
      const isDue = this.#verification === 'due-again';
      this.#verification = 'none';
      if (isDue) this.#verify();
      this.#step();
    });
  }

  /** Excuses the partitions that can never arrive. If their source still runs, it repairs them. */
  #probe(): void {
    const { feed, boundaries, consumer } = this.#options;
    if (this.#isProbing) return;
    const doubtful = [...this.#remaining]
      .flatMap((key) => this.#limits.get(key) ?? [])
      .filter((limit) => (consumer.lagOf(limit)?.endOffset ?? -1) < limit.end);
    if (doubtful.length === 0) return;
    this.#isProbing = true;
    this.#runAside(async () => {
      const found = await feed.findUnreachable(doubtful);
      this.#isProbing = false;
      if (found === undefined) return;
      // After a restore or a failover, the whole round is void instead.
      this.onOwner(found.ownerEpoch);
      for (const limit of found.ends) {
        const key = partitionKey(limit);
        if (this.#limits.get(key) !== limit) continue;
        boundaries.forget(limit);
        this.#limits.delete(key);
        this.#step(key);
      }
    });
  }

  #runAside(work: () => Promise<void>): void {
    const { signal, onFailure } = this.#options;
    work().catch((error: unknown) => (signal.aborted ? undefined : onFailure(error)));
  }

  #findAge({ sinceMs }: Waiting): number {
    return this.#now() - sinceMs;
  }

  #now(): number {
    return this.#options.retryOptions.clock.monotonic();
  }
}
