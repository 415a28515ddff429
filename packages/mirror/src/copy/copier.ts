// Copies the records of one mirror, for the partitions that this process leads. It has one task for each
// partition, and one fetcher for each broker of the source.
//
// Two activities keep the tasks going. `reconcile` needs only this cluster, so a failover works without the
// source. The routing loop reads the source's metadata, and the offsets of partitions that are out of range.
//
// Invariants:
// - A partition is fetched only from the cluster and the topic id that its copy came from.
// - A stop is stored in the metadata, so that a restart or another leader does not resume the partition.
import type { Logger } from '@moldau/client';
import { CooperativeScheduler, forEachConcurrent, partitionKey, sleep } from '@moldau/primitives';
import { ErrorCode, errorName, uuidFromString } from '@moldau/protocol';
import { MirrorError, type MirrorTarget, type PartitionStop } from '@moldau/protocol/mirror';
import type { Clock, Random, Timer } from '@moldau/runtime';
import type { PartitionStatus } from '../admin.ts';
import { type Comparison, LogComparer } from '../compare/log-comparer.ts';
import { describeError } from '../finding.ts';
import type { PartitionLeader, ReadLog, Site, SiteMetadata } from '../site/site.ts';
import { BrokerFetcher } from './broker-fetcher.ts';
import { PartitionCopy } from './partition-copy.ts';
import { PartitionTask, type Route } from './partition-task.ts';
import { RateLimiter } from './rate-limiter.ts';

const RECONCILE_MS = 1000;
const ROUTING_MS = { min: 100, max: 5000 };
const CONCURRENT_LOADS = 16;
const CONCURRENT_COMPARISONS = 32;

export interface CopierContext {
  readonly name: string;
  readonly target: MirrorTarget;
  /** A client of this cluster. */
  readonly local: Site;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** @throws MirrorError if the connection config cannot be decrypted */
  readonly openSource: () => Promise<Site>;
}

export class Copier {
  /** The bytes of all batches that this object has fetched. */
  fetchedBytes = 0;
  readonly #context: CopierContext;
  readonly #tasks = new Map<string, PartitionTask>();
  readonly #fetchers = new Map<number, BrokerFetcher>();
  readonly #limiter = new RateLimiter();
  readonly #scheduler: CooperativeScheduler;
  readonly #comparer: LogComparer;
  readonly #closed = new AbortController();
  readonly #storingStops = new Set<PartitionTask>();
  /** Aborted to start the next round of the routing loop early. */
  #attention = new AbortController();
  #comparisonCount = 0;
  #source: Site | undefined;
  #timer: Timer | undefined;

  constructor(context: CopierContext) {
    this.#context = context;
    this.#scheduler = new CooperativeScheduler(context.clock);
    this.#comparer = new LogComparer(context.clock);
    this.reconcile();
    void this.#runRouting();
  }

  /** Creates and removes tasks to match the metadata of this cluster, and starts their local work. */
  reconcile(): void {
    const { name, target, clock } = this.#context;
    const mirror = target.image.mirrors.get(name);
    if (this.#closed.signal.aborted || mirror === undefined) return;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(RECONCILE_MS, () => this.reconcile());
    for (const [key, task] of this.#tasks) if (!task.copy.log.isOpen) this.#tasks.delete(key);
    const unloaded: PartitionTask[] = [];
    let partitionCount = 0;
    for (const [topic, { mirror: owner, stopped, isClosing }] of target.image.mirroredTopics) {
      if (owner !== name) continue;
      for (const partition of target.image.topics.get(topic)!.partitions.keys()) {
        partitionCount += 1;
        const task = this.#tasks.get(partitionKey({ topic, partition })) ?? this.#addTask(topic, partition);
        if (task === undefined) continue;
        const { copy } = task;
        copy.stop ??= stopped[partition];
        if (isClosing) void task.seal();
        else if (copy.stop !== undefined) {
          if (stopped[partition] === undefined) void this.#storeStop(task, copy.stop);
        } else if (copy.step === 'unloaded' && !task.isReading && task.isDue(clock.monotonic())) {
          task.isReading = true;
          unloaded.push(task);
        }
      }
    }
    void forEachConcurrent(unloaded, CONCURRENT_LOADS, (task) => task.load());
    const { maxBytesPerSecond } = mirror.definition;
    const isLimited = maxBytesPerSecond > 0 && this.#tasks.size > 0;
    this.#limiter.bytesPerSecond = isLimited
      ? (maxBytesPerSecond * this.#tasks.size) / partitionCount
      : Infinity;
  }

  /** Returns undefined if this process has not opened the partition. */
  describe(topic: string, partition: number): PartitionStatus | undefined {
    const task = this.#tasks.get(partitionKey({ topic, partition }));
    return task?.copy.log.isOpen === true ? task.describe() : undefined;
  }

  close(): void {
    this.#closed.abort();
    this.#timer?.cancel();
    for (const fetcher of this.#fetchers.values()) fetcher.close();
  }

  #addTask(topic: string, partition: number): PartitionTask | undefined {
    const { name, target, clock, random } = this.#context;
    const log = target.openLog(topic, partition);
    if (log === undefined) return undefined;
    const { mirrors, mirroredTopics, topics } = target.image;
    const { initialEnds, sinceMs, attachedTimestamps } = mirroredTopics.get(topic)!;
    const completeAsOfMs = Math.max(sinceMs, mirrors.get(name)!.completeAsOfMs);
    const copy = new PartitionCopy({
      topic,
      partition,
      log,
      initialEnd: initialEnds[partition] ?? 0,
      completeAsOfMs,
      attachedTimestamp: attachedTimestamps?.[partition],
    });
    const task = new PartitionTask(copy, topics.get(topic)!.id, clock, random);
    this.#tasks.set(partitionKey({ topic, partition }), task);
    this.#requestRouting();
    return task;
  }

  #requestRouting(): void {
    // Every call of `abort` captures a stack trace, even if it has no effect.
    if (!this.#attention.signal.aborted) this.#attention.abort();
  }

  async #storeStop(task: PartitionTask, stop: PartitionStop): Promise<void> {
    if (this.#storingStops.has(task)) return;
    const { name: mirror, target, logger } = this.#context;
    const { topic, partition } = task.copy;
    this.#storingStops.add(task);
    logger.error(
      { event: 'mirror.partition_stopped', mirror, topic, partition, ...stop },
      'mirror stopped a partition',
    );
    // `reconcile` retries while the metadata lacks the stop.
    await target
      .apply(mirror, { kind: 'stop', topic, topicId: task.topicId, partition, stop })
      .catch(() => {});
    this.#storingStops.delete(task);
  }

  async #runRouting(): Promise<void> {
    const { clock, openSource } = this.#context;
    const { signal } = this.#closed;
    while (!signal.aborted) {
      this.#attention = new AbortController();
      const tasks = [...this.#tasks.values()].filter(({ copy }) => copy.stop === undefined);
      try {
        if (tasks.length > 0) await this.#route(await openSource(), tasks);
      } catch (error) {
        // A fetch that still works is not interrupted.
        for (const task of tasks) if (!task.copy.hasResponse) task.problem = describeError(error);
      }
      this.#assignFetchers();
      await sleep(clock, ROUTING_MS.min, signal);
      await sleep(clock, ROUTING_MS.max, signal, this.#attention.signal);
      if (this.#attention.signal.aborted) this.reconcile();
    }
  }

  async #route(source: Site, tasks: readonly PartitionTask[]): Promise<void> {
    if (source !== this.#source) {
      for (const fetcher of this.#fetchers.values()) fetcher.close();
      this.#fetchers.clear();
      for (const task of tasks) task.restart();
      this.#source = source;
    }
    const call = { signal: this.#closed.signal };
    const byTopic = Map.groupBy(tasks, ({ copy }) => copy.topic);
    const metadata = await source.metadata([...byTopic.keys()], call);
    for (const [topic, ofTopic] of byTopic) {
      const findRoute = this.#routesOf(topic, metadata);
      for (const task of ofTopic) task.setRoute(findRoute(task.copy.partition));
    }
    this.#assignFetchers();
    for (const task of tasks) {
      const isWaiting = task.copy.step === 'comparing' && !task.isReading && task.source !== undefined;
      if (isWaiting && this.#comparisonCount < CONCURRENT_COMPARISONS) void this.#runComparison(task, source);
    }
    const locating = tasks.filter((task) => task.copy.step === 'locating' && task.source !== undefined);
    const partitions = locating.map((task) => task.source!);
    const [starts, ends] = await Promise.all([
      source.offsets(partitions, 'start', call),
      source.offsets(partitions, 'end', call),
    ]);
    for (const task of locating) {
      const key = partitionKey(task.copy);
      const [start, end] = [starts.get(key)!, ends.get(key)!];
      if (task.copy.step !== 'locating') continue;
      if (typeof start === 'string' || typeof end === 'string')
        task.fail(typeof start === 'string' ? start : String(end));
      else task.copy.onLocated(start, end);
    }
    if (locating.length > 0) this.reconcile();
  }

  async #runComparison(task: PartitionTask, source: Site): Promise<void> {
    this.#comparisonCount += 1;
    await task.compare((at, outdated) => this.#compare(task.copy, source, at, outdated));
    this.#comparisonCount -= 1;
    this.#requestRouting();
  }

  async #compare(
    copy: PartitionCopy,
    source: Site,
    at: PartitionLeader,
    outdated: AbortSignal,
  ): Promise<Comparison> {
    const { local, target, clock } = this.#context;
    const call = { signal: AbortSignal.any([this.#closed.signal, outdated]) };
    const start = (await source.offsets([at], 'start', call)).get(partitionKey(at))!;
    if (typeof start === 'string') throw new MirrorError(ErrorCode.OFFSET_NOT_AVAILABLE, start);
    const readSource: ReadLog = async (offset, maxBytes) => {
      for (let delayMs; !call.signal.aborted && (delayMs = this.#limiter.delayMs(clock.monotonic())) >= 1;)
        await sleep(clock, Math.min(delayMs, RECONCILE_MS), call.signal);
      const sentMs = clock.monotonic();
      const response = await source.reader(at, call)(offset, maxBytes);
      for (const { length } of response.batches) this.#limiter.record(length, sentMs);
      return response;
    };
    const leader = target.image.topics.get(at.topic)?.partitions[at.partition]?.leader ?? -1;
    return await this.#comparer.compare({
      own: local.reader({ ...at, leader }, call),
      source: readSource,
      start: Math.max(start, copy.log.startOffset),
      end: copy.log.durableEndOffset,
      tombstonesSinceMs: clock.now() - (copy.log.tombstoneRetentionMs ?? Infinity),
      mayLackTombstones: copy.mayLackTombstones(clock.now()),
    });
  }

  #routesOf(name: string, { clusterId, topics }: SiteMetadata): (partition: number) => Route {
    const { mirrors, mirroredTopics } = this.#context.target.image;
    const expected = mirrors.get(this.#context.name)?.sourceClusterId;
    if (clusterId !== expected)
      return () => ({ state: 'stalled', reason: otherClusterMessage(clusterId, expected) });
    const {
      errorCode = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      id = '',
      partitions = [],
    } = topics.get(name) ?? {};
    if (errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      return () => ({ state: 'deleted', reason: 'The source has deleted the topic. The copy is kept.' });
    if (errorCode !== ErrorCode.NONE)
      return () => ({
        state: 'stalled',
        reason: `The source reports ${errorName(errorCode)} for the topic.`,
      });
    if (id !== mirroredTopics.get(name)?.sourceId) {
      const reason =
        'The source has recreated the topic. To copy the new topic, delete the old one on this cluster.';
      return () => ({ state: 'recreated', reason });
    }
    const topicId = uuidFromString(id);
    return (partition) => {
      const found = partitions[partition];
      if (found === undefined) return { state: 'deleted', reason: 'The source has no such partition.' };
      if (found.leader >= 0) return { ...found, topicId };
      this.#requestRouting();
      return { state: 'stalled', reason: 'The partition has no leader in the source.' };
    };
  }

  #assignFetchers(): void {
    const [source, { clock }] = [this.#source, this.#context];
    if (source === undefined || this.#closed.signal.aborted) return;
    const byLeader = Map.groupBy(this.#tasks.values(), (task) => task.source?.leader);
    for (const [broker, fetcher] of this.#fetchers) {
      const assigned = new Set(byLeader.get(broker));
      for (const task of fetcher.tasks) if (!assigned.has(task)) fetcher.tasks.delete(task);
      if (assigned.size > 0) continue;
      fetcher.close();
      this.#fetchers.delete(broker);
    }
    for (const [broker, tasks] of byLeader) {
      if (broker === undefined) continue;
      const running = this.#fetchers.get(broker);
      const fetcher =
        running ??
        new BrokerFetcher(broker, {
          source,
          clock,
          scheduler: this.#scheduler,
          limiter: this.#limiter,
          hasBackpressure: () => this.#context.target.hasBackpressure,
          onAttention: () => this.#requestRouting(),
          onBytes: (bytes) => (this.fetchedBytes += bytes),
        });
      for (const task of tasks) fetcher.tasks.add(task);
      this.#fetchers.set(broker, fetcher);
      if (running === undefined) void fetcher.run();
    }
  }
}

export const otherClusterMessage = (found: string, expected: string | undefined): string =>
  `The source's address leads to the cluster ${found}, but the mirror copies the cluster ${expected}.`;
