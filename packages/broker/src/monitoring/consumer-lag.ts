// Measures the lag of the groups that this process coordinates, in offsets and in time. The result is plain
// data.
//
//   1. find the consumed partitions   from the groups' committed offsets
//   2. sample their end offsets       local partitions directly; others from their leaders, all in parallel
//   3. estimate each group's lag      from the AppendHistory of its partitions
//   4. look up record timestamps      only where a history requests it, and estimate those groups again
//
// Steps 2 and 4 wait only briefly (see BackgroundTasks). Nothing runs between two measurements, except for
// requests that were still in flight. docs/internals/consumer-lag.md defines lag in seconds.
//
// Invariants:
// - A measurement completes even if no other broker responds. It then uses the last known end offsets.
// - A history exists only for a partition in which some group has a committed offset.
import { TimeSlicer } from '@moldau/metrics';
import { Mutex } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { GroupType } from '../coordinator/group/group-decision.ts';
import type { GroupSummary } from '../coordinator/group/group-summaries.ts';
import type { MetadataImage, TopicImage } from '../metadata/image/image.ts';
import { AppendHistory, type NextRecord } from './append-history.ts';
import { BackgroundTasks } from './background-tasks.ts';

/** The maximum number of partitions in one request for end offsets. It bounds the work of one slice. */
const PARTITIONS_PER_REQUEST = 500;
/** The maximum number of lookups per leader and measurement. Each can cost a read from object storage. */
export const MAX_LOOKUPS_PER_LEADER = 200;

interface PartitionLag {
  readonly partition: number;
  readonly committedOffset: number;
  /** The high watermark. Undefined if the leader has never responded. `lag` and `lagMs` are then 0. */
  readonly endOffset: number | undefined;
  /** The end offset minus the committed offset, or 0 if that is negative. */
  readonly lag: number;
  /** The age of the oldest unconsumed record in milliseconds, or 0 if there is none. */
  readonly lagMs: number;
  /** True if the leader did not respond in time. `endOffset` is then from an earlier measurement. */
  readonly isStale: boolean;
}

export interface TopicLag {
  readonly topic: string;
  /** The partitions that have a committed offset. */
  readonly partitions: readonly PartitionLag[];
}

export interface GroupLag {
  readonly groupId: string;
  readonly type: GroupType;
  /** The state as ListGroups reports it, such as `Stable`. */
  readonly state: string;
  readonly members: number;
  /** Empty for a share group, which commits no offsets. */
  readonly topics: readonly TopicLag[];
}

export interface TopicPartition {
  readonly topic: TopicImage;
  readonly partition: number;
}

/** Queries partition leaders. A result is undefined if the leader is unreachable or returns an error. */
export interface LeaderQueries {
  /** Returns the high watermark if this process leads the partition. */
  localEndOffset(id: TopicPartition): number | undefined;
  /** Returns one high watermark for each of `ids`, or undefined if the request as a whole failed. */
  endOffsets(leader: number, ids: readonly TopicPartition[]): Promise<(number | undefined)[] | undefined>;
  nextRecord(leader: number, id: TopicPartition, offset: number): Promise<NextRecord | undefined>;
  maxTimestamp(leader: number, id: TopicPartition): Promise<number | undefined>;
}

export interface ConsumerLagOptions {
  readonly clock: Clock;
  readonly leaders: LeaderQueries;
  image(): MetadataImage;
  /** Lists the groups that this process coordinates. The tracker yields to the event loop between groups. */
  groups(): Iterable<GroupSummary>;
  /** Called for a bug in a background task. */
  readonly onError: (error: unknown) => void;
}

interface TrackedPartition extends TopicPartition {
  topic: TopicImage;
  readonly history: AppendHistory;
  /** The numbers of the last measurement that used the partition, and of the last one with a new sample. */
  usedIn: number;
  sampledIn: number;
}

type MutablePartitionLag = { -readonly [Field in keyof PartitionLag]: PartitionLag[Field] };

/** A committed offset whose age a lookup would improve. */
interface Position {
  readonly tracked: TrackedPartition;
  readonly commitMs: number;
  readonly result: MutablePartitionLag;
}

export class ConsumerLagTracker {
  readonly #options: ConsumerLagOptions;
  /** By topic ID, then by partition index. */
  readonly #tracked = new Map<string, Map<number, TrackedPartition>>();
  readonly #samplers: BackgroundTasks<number>;
  readonly #lookups: BackgroundTasks<number>;
  readonly #slicer: TimeSlicer;
  readonly #mutex = new Mutex();
  #measurement = 0;

  constructor(options: ConsumerLagOptions) {
    this.#options = options;
    this.#samplers = new BackgroundTasks(options.clock, options.onError);
    this.#lookups = new BackgroundTasks(options.clock, options.onError);
    this.#slicer = new TimeSlicer(options.clock);
  }

  /** Returns every group of this process with its lag, in no particular order. */
  async measure(): Promise<readonly GroupLag[]> {
    const groups: GroupLag[] = [];
    await this.forEachGroup((group) => groups.push(group));
    return groups;
  }

  /**
   * Like `measure`, but passes each group to `visit`. With many groups, this is much cheaper if the caller
   * keeps only totals, because the results do not survive a garbage collection. Concurrent calls run in turn.
   */
  forEachGroup(visit: (group: GroupLag) => void): Promise<void> {
    return this.#mutex.run(async () => {
      this.#measurement += 1;
      await this.#slicer.forEach(this.#options.groups(), (group) => this.#trackPartitions(group));
      await this.#sampleEndOffsets();
      await this.#estimateGroups(visit);
    });
  }

  #trackPartitions({ offsets }: GroupSummary): void {
    const image = this.#options.image();
    for (const [name, committed] of offsets) {
      const topic = image.topics.get(name);
      if (topic === undefined) continue;
      let partitions = this.#tracked.get(topic.id);
      if (partitions === undefined) this.#tracked.set(topic.id, (partitions = new Map()));
      for (const [partition] of committed) {
        let tracked = partitions.get(partition);
        if (tracked === undefined) {
          if (partition >= topic.partitions.length) continue;
          tracked = { topic, partition, history: new AppendHistory(), usedIn: 0, sampledIn: 0 };
          partitions.set(partition, tracked);
        }
        tracked.topic = topic;
        tracked.usedIn = this.#measurement;
      }
    }
  }

  /** Lists the partitions that the current measurement uses, and evicts the others. */
  *#allTracked(): Generator<TrackedPartition> {
    for (const [topicId, partitions] of this.#tracked) {
      for (const tracked of partitions.values()) {
        if (tracked.usedIn === this.#measurement) yield tracked;
        else partitions.delete(tracked.partition);
      }
      if (partitions.size === 0) this.#tracked.delete(topicId);
    }
  }

  async #sampleEndOffsets(): Promise<void> {
    const { leaders, clock } = this.#options;
    const remote = new Map<number, TrackedPartition[]>();
    const nowMs = clock.now();
    await this.#slicer.forEach(this.#allTracked(), (tracked) => {
      tracked.history.prune();
      const endOffset = leaders.localEndOffset(tracked);
      if (endOffset === undefined) addForLeader(remote, tracked, tracked);
      else this.#addSample(tracked, endOffset, nowMs);
    });
    await this.#samplers.run(
      [...remote].map(([leader, partitions]) => [leader, () => this.#sampleLeader(leader, partitions)]),
    );
  }

  async #sampleLeader(leader: number, partitions: readonly TrackedPartition[]): Promise<void> {
    const { leaders, clock } = this.#options;
    for (let from = 0; from < partitions.length; from += PARTITIONS_PER_REQUEST) {
      const page = partitions.slice(from, from + PARTITIONS_PER_REQUEST);
      const endOffsets = await leaders.endOffsets(leader, page);
      if (endOffsets === undefined) return;
      const nowMs = clock.now();
      for (const [index, endOffset] of endOffsets.entries())
        if (endOffset !== undefined) this.#addSample(page[index] as TrackedPartition, endOffset, nowMs);
    }
  }

  #addSample(tracked: TrackedPartition, endOffset: number, nowMs: number): void {
    tracked.history.addSample(endOffset, nowMs);
    tracked.sampledIn = this.#measurement;
  }

  async #estimateGroups(visit: (group: GroupLag) => void): Promise<void> {
    const nowMs = this.#options.clock.now();
    const imprecise: Position[] = [];
    const deferred: GroupLag[] = [];
    // A group is listed twice if it changes its type or its coordinator while this loop yields.
    const seen = new Set<string>();
    await this.#slicer.forEach(this.#options.groups(), (summary) => {
      if (seen.size === seen.add(summary.groupId).size) return;
      const before = imprecise.length;
      const group = this.#estimateGroup(summary, nowMs, imprecise);
      if (imprecise.length === before) visit(group);
      else deferred.push(group);
    });
    const byLeader = new Map<number, Position[]>();
    await this.#slicer.forEach(imprecise, (position) => addForLeader(byLeader, position.tracked, position));
    await this.#lookups.run(
      [...byLeader].map(([leader, all]) => [leader, () => this.#lookUp(leader, this.#nextLookups(all))]),
    );
    // A lookup also serves the other groups that are at the same offset.
    await this.#slicer.forEach(imprecise, ({ tracked, commitMs, result }) =>
      this.#estimate(tracked, commitMs, result, nowMs),
    );
    await this.#slicer.forEach(deferred, visit);
  }

  /** Adds the positions that need a lookup to `imprecise`. */
  #estimateGroup(summary: GroupSummary, nowMs: number, imprecise: Position[]): GroupLag {
    const image = this.#options.image();
    const topics: TopicLag[] = [];
    for (const [name, committed] of summary.offsets) {
      const id = image.topics.get(name)?.id ?? '';
      const trackedPartitions = this.#tracked.get(id);
      const partitions: PartitionLag[] = [];
      for (const [partition, { offset, topicId = id, commitTimestampMs: commitMs }] of committed) {
        // An offset that was first committed during this measurement has no sample yet.
        const tracked = trackedPartitions?.get(partition);
        if (tracked === undefined || offset < 0 || topicId !== id) continue;
        const result = {
          partition,
          committedOffset: offset,
          endOffset: undefined,
          lag: 0,
          lagMs: 0,
          isStale: true,
        };
        partitions.push(result);
        if (!this.#estimate(tracked, commitMs, result, nowMs)) imprecise.push({ tracked, commitMs, result });
      }
      if (partitions.length > 0) topics.push({ topic: name, partitions });
    }
    const { groupId, type, state, members } = summary;
    return { groupId, type, state, members, topics };
  }

  /** Fills in `result`. Returns false if a lookup would improve it. */
  #estimate(
    { history, sampledIn }: TrackedPartition,
    commitMs: number,
    result: MutablePartitionLag,
    nowMs: number,
  ): boolean {
    const { endOffset } = history;
    if (endOffset === undefined) return true;
    const { ageMs, lookUpFrom, needsMaxTimestamp } = history.estimate(
      result.committedOffset,
      commitMs,
      nowMs,
    );
    result.endOffset = endOffset;
    result.lag = Math.max(0, endOffset - result.committedOffset);
    result.lagMs = Math.round(ageMs);
    result.isStale = sampledIn !== this.#measurement;
    return result.isStale || (lookUpFrom === undefined && needsMaxTimestamp !== true);
  }

  /** Selects the positions to look up. The selection rotates, so that failing lookups starve no others. */
  #nextLookups(all: readonly Position[]): readonly Position[] {
    if (all.length <= MAX_LOOKUPS_PER_LEADER) return all;
    const page = this.#measurement % Math.ceil(all.length / MAX_LOOKUPS_PER_LEADER);
    const from = Math.min(page * MAX_LOOKUPS_PER_LEADER, all.length - MAX_LOOKUPS_PER_LEADER);
    return all.slice(from, from + MAX_LOOKUPS_PER_LEADER);
  }

  async #lookUp(leader: number, positions: readonly Position[]): Promise<void> {
    const { leaders, clock } = this.#options;
    for (const { tracked, commitMs, result } of positions) {
      await this.#slicer.yieldIfNeeded();
      const { history } = tracked;
      const { lookUpFrom, needsMaxTimestamp } = history.estimate(
        result.committedOffset,
        commitMs,
        clock.now(),
      );
      if (lookUpFrom !== undefined) {
        const found = await leaders.nextRecord(leader, tracked, lookUpFrom);
        if (found === undefined) continue;
        history.addLookup(result.committedOffset, found);
      }
      if (needsMaxTimestamp === true) {
        const timestamp = await leaders.maxTimestamp(leader, tracked);
        if (timestamp !== undefined) history.addMaxTimestamp(timestamp, clock.now());
      }
    }
  }
}

/** Adds `item` to the list of the partition's leader. Does nothing if the partition has no leader. */
function addForLeader<Item>(lists: Map<number, Item[]>, id: TopicPartition, item: Item): void {
  const leader = id.topic.partitions[id.partition]?.leader ?? -1;
  if (leader < 0) return;
  const list = lists.get(leader);
  if (list === undefined) lists.set(leader, [item]);
  else list.push(item);
}
