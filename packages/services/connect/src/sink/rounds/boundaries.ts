// Collects the boundaries of the sources that write a sink's topics, and hands them out as the targets of
// rounds. It does no I/O.
//
//     a source's commit ──> its unreleased ends ── at a boundary ──> the queue ── take() ──> a round
//
// Invariants:
// - The targets that have been taken, together, are one boundary of each source.
// - A boundary from before a takeover is never queued. The replica can be ahead of it.

import type { TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import type { PartitionEnd, SourceCommit, SourceUpdate, TableDifference } from '../../api/round-api.ts';

/** By `partitionKey`. */
export type Ends = Map<string, PartitionEnd>;

/** With `restarted`, the earlier targets can be unreachable, and the next one has every partition. */
export type Continuity = 'continued' | 'restarted';

interface Source {
  readonly connector: string;
  commit: SourceCommit;
  readonly ends: Ends;
  /** The ends that no queued boundary has. */
  readonly unreleased: Ends;
  /** The offsets that `unreleased` adds. */
  size: number;
}

/** A sink with a backlog commits after about this many offsets. */
const ROUND_OFFSETS = 20_000;
/** Beyond this, the last round grows instead. */
const MAX_QUEUED_ROUNDS = 1000;

export class Boundaries {
  readonly #consumes: (topic: string) => boolean;
  readonly #sources = new Map<string, Source>();
  /** The source that has written each partition last. */
  readonly #writers = new Map<string, Source>();
  #queue: { readonly ends: Ends; size: number }[] = [];
  /** Undefined until the cluster has reported it. -1 for Apache Kafka. */
  #ownerEpoch: number | undefined;

  constructor(consumes: (topic: string) => boolean) {
    this.#consumes = consumes;
  }

  /** Whether the last commit of every source is a boundary. */
  get areAllAtBoundary(): boolean {
    return this.#ownerEpoch !== undefined && this.#listWriters().every((each) => this.#isAtBoundary(each));
  }

  get differences(): TableDifference[] {
    return this.#listWriters()
      .flatMap(({ commit }) => commit.differences)
      .filter(({ topic }) => this.#consumes(topic));
  }

  /** Returns the offset after the last record that a source is known to have written. */
  findEnd(partition: TopicPartition): number | undefined {
    const key = partitionKey(partition);
    return this.#writers.get(key)?.ends.get(key)?.end;
  }

  /** Returns whether a source that writes the topic has offsets that cannot be read yet. */
  isInDoubt(topic: string): boolean {
    return this.#sources
      .values()
      .some(({ commit }) => commit.state === 'unreadable' && commit.ends.some((end) => end.topic === topic));
  }

  /** Returns a sentence that says why the partition's latest records are in no boundary, if they are not. */
  explainWait(partition: TopicPartition): string | undefined {
    const source = this.#writers.get(partitionKey(partition));
    if (source === undefined || !source.unreleased.has(partitionKey(partition))) return undefined;
    const { state, reason } = source.commit;
    if (state !== 'boundary') return `The source ${source.connector} ${reason}.`;
    return this.#isAtBoundary(source)
      ? `The source ${source.connector} is copying ${partition.topic}.`
      : `The source ${source.connector} has not run since the cluster has taken over.`;
  }

  setOwnerEpoch(epoch: number | undefined): Continuity {
    if (this.#ownerEpoch !== undefined && (epoch ?? -1) <= this.#ownerEpoch) return 'continued';
    this.#ownerEpoch = epoch ?? -1;
    return this.restart();
  }

  apply({ id, connector, commit }: SourceUpdate): Continuity {
    const known = this.#sources.get(id);
    if (commit === undefined) {
      this.#sources.delete(id);
      return known === undefined || known.ends.size === 0 ? 'continued' : this.restart();
    }
    const source = known ?? { connector, commit, ends: new Map(), unreleased: new Map(), size: 0 };
    this.#sources.set(id, source);
    source.commit = commit;
    if (commit.state === 'unreadable') return 'continued';
    let mustRestart = false;
    for (const end of commit.ends) {
      const key = partitionKey(end);
      const previous = source.ends.get(key)?.end;
      if (end.end === previous || (previous === undefined && !this.#consumes(end.topic))) continue;
      mustRestart ||= end.end < (previous ?? 0) || (this.#writers.get(key) ?? source) !== source;
      source.size += end.end - (previous ?? 0);
      source.ends.set(key, end);
      source.unreleased.set(key, end);
      this.#writers.set(key, source);
    }
    if (this.#ownerEpoch !== undefined && this.setOwnerEpoch(commit.ownerEpoch) === 'restarted')
      return 'restarted';
    if (mustRestart) return this.restart();
    this.#release(source);
    return 'continued';
  }

  /** Queues records that no known source has written. Each of their batches counts as a boundary. */
  addForeign(end: PartitionEnd, size: number): void {
    this.#enqueue([end], size);
  }

  /** Drops what is known about a partition whose log lacks the source's last record. */
  forget(partition: TopicPartition): void {
    const key = partitionKey(partition);
    for (const { ends, unreleased } of this.#sources.values())
      for (const map of [ends, unreleased]) map.delete(key);
    for (const { ends } of this.#queue) ends.delete(key);
    this.#writers.delete(key);
  }

  /** Returns the partitions that the next boundary changes. */
  take(): Ends | undefined {
    return this.#queue.shift()?.ends;
  }

  restart(): 'restarted' {
    this.#queue = [];
    this.#writers.clear();
    // The offsets of a deleted connector stay, and its successor can write the same topics.
    const sources = [...this.#sources.values()].sort((a, b) => b.commit.timeMs - a.commit.timeMs);
    for (const source of sources) {
      source.unreleased.clear();
      for (const [key, end] of source.ends) {
        if (this.#writers.has(key)) continue;
        this.#writers.set(key, source);
        source.unreleased.set(key, end);
      }
      this.#release(source);
    }
    return 'restarted';
  }

  #listWriters(): Source[] {
    return [...new Set(this.#writers.values())];
  }

  #isAtBoundary({ commit }: Source): boolean {
    return commit.state === 'boundary' && (commit.ownerEpoch ?? -1) >= (this.#ownerEpoch ?? Infinity);
  }

  #release(source: Source): void {
    if (!this.#isAtBoundary(source)) return;
    const held = new Set(source.commit.heldTopics);
    const released = [...source.unreleased.values()].filter(({ topic }) => !held.has(topic));
    if (released.length === 0) return;
    for (const end of released) source.unreleased.delete(partitionKey(end));
    this.#enqueue(released, source.size);
    source.size = 0;
  }

  #enqueue(ends: readonly PartitionEnd[], size: number): void {
    const isFull = (this.#queue.at(-1)?.size ?? Infinity) >= ROUND_OFFSETS;
    if (isFull && this.#queue.length < MAX_QUEUED_ROUNDS) this.#queue.push({ ends: new Map(), size: 0 });
    const last = this.#queue.at(-1)!;
    last.size += size;
    for (const end of ends) last.ends.set(partitionKey(end), end);
  }
}
