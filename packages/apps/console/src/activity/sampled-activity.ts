// Derives activity from Kafka's standard APIs, for clusters without DescribeActivity. A rate is the
// difference between two samples, so rates and history begin when someone opens the console.
//
// Invariants:
// - It needs only DESCRIBE permissions. With READ, it also recognizes a transaction marker.
// - Lag in seconds is 0 if no record is left to read, even if the lag includes deleted offsets.
// - History and timestamp lookups are bounded.
import { KafkaError, type Kafka, type TopicPartition } from '@moldau/client';
import type { GroupDescription } from '@moldau/client/admin';
import type { TopicInfo } from '@moldau/client/cluster';
import { CONNECT_ASSIGNOR, GROUP_STALLED_AFTER_MS } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import type { ClusterSample, GroupActivity, LagSample, TopicActivity } from './activity-contract.ts';
import {
  type ActivitySource,
  lagOf,
  maxKnown,
  partitionName,
  sumKnown,
  withTotals,
} from './activity-source.ts';
import { MarkerLookup } from './marker-lookup.ts';

const CALL = { timeout: 20_000 };
const MAX_SAMPLES = 360;
const MAX_GROUPS_WITH_HISTORY = 200;
/** Lag in seconds is estimated for this many partitions, those with the largest lag. */
const MAX_ESTIMATED_PARTITIONS = 200;
/** The ages at which offsets are looked up: 1 second, 4 seconds and so on, up to 48 days. */
const LOOKUP_AGES_MS = Array.from({ length: 12 }, (_, step) => 1000 * 4 ** step);

interface Position extends TopicPartition {
  /** Undefined if the group has no offset in the partition's topic. */
  readonly offset: number | undefined;
  /** Only for a share group, which may have processed some records after its offset. */
  readonly lag?: number | undefined;
}

interface Backlog extends TopicPartition {
  readonly group: string;
  readonly isCommitted: boolean;
  /** The first offset that the group can still read. */
  readonly offset: number;
  readonly lag: number | null;
  /** The part of the lag that has not been deleted. */
  readonly unread: number | null;
  /** The committed offset. Unlike `offset`, it does not move when records are deleted. */
  readonly processed: number;
}

interface TimedOffset {
  readonly offset: number;
  readonly timestamp: number;
}

export class SampledActivity implements ActivitySource {
  readonly #kafka: Kafka;
  readonly #clock: Clock;
  readonly #topicRates = new Rates();
  readonly #groupRates = new Rates();
  readonly #history: ClusterSample[] = [];
  readonly #markers: MarkerLookup;
  /** Since when each group has had unread records in a partition without progress, as of the last sample. */
  #waiting = new Map<string, { readonly processed: number; readonly sinceMs: number }>();
  /** Ordered by last use, so that a group whose history is on screen is not evicted. */
  readonly #groupHistories = new Map<string, LagSample[]>();

  constructor(kafka: Kafka, clock: Clock) {
    this.#kafka = kafka;
    this.#clock = clock;
    this.#markers = new MarkerLookup(kafka);
  }

  metadata(): Promise<readonly TopicInfo[]> {
    return this.#kafka.cluster.allTopics(CALL);
  }

  async topics(): Promise<ReadonlyMap<string, TopicActivity>> {
    // A request for an offline partition would be retried until the timeout.
    const listed = (await this.#kafka.cluster.allTopics(CALL)).map(({ name, internal, partitions }) => ({
      name,
      internal,
      partitions: partitions
        .filter(({ leader }) => leader >= 0)
        .map(({ partition }) => ({ topic: name, partition })),
    }));
    const all = listed.flatMap(({ partitions }) => partitions);
    const [starts, ends, logDirs] = await Promise.all([
      this.#listOffsets(all, 'earliest'),
      this.#listOffsets(all, 'latest'),
      this.#kafka.admin.logDirs.describe('all', CALL).then(({ values }) => values.flat()),
    ]);
    const sizes = new Map<string, number>();
    for (const replica of logDirs.flatMap(({ replicas }) => replicas))
      sizes.set(partitionName(replica), Math.max(replica.size, sizes.get(partitionName(replica)) ?? 0));
    const rateOf = this.#topicRates.nextSample(this.#clock.monotonic());
    const topics = new Map<string, TopicActivity>();
    for (const { name, partitions } of listed) {
      const keys = partitions.map(partitionName);
      const countRecords = (key: string): number | null => {
        const start = starts.get(key);
        const end = ends.get(key);
        return start === undefined || end === undefined ? null : end.offset - start.offset;
      };
      topics.set(name, {
        sizeBytes: sumKnown(keys.map((key) => sizes.get(key) ?? null)),
        records: sumKnown(keys.map(countRecords)),
        recordsInPerSecond: sumKnown(keys.map((key) => rateOf(key, ends.get(key)?.offset ?? null))),
        bytesInPerSecond: null,
        bytesOutPerSecond: null,
      });
    }
    const [fullest] = logDirs
      .filter(({ totalBytes }) => totalBytes > 0)
      .sort((a, b) => a.usableBytes - b.usableBytes);
    appendSample(this.#history, {
      timeMs: this.#clock.now(),
      metrics: {
        recordsInPerSecond: sumKnown(
          listed.map(({ name, internal }) => (internal ? null : topics.get(name)!.recordsInPerSecond)),
        ),
      },
      diskFreeBytes: fullest?.usableBytes ?? null,
      diskTotalBytes: fullest?.totalBytes ?? null,
    });
    return topics;
  }

  async groups(): Promise<readonly GroupActivity[]> {
    const { admin } = this.#kafka;
    const listed = await admin.groups.list(CALL);
    const names = (isShare: boolean) =>
      listed.filter(({ type }) => (type === 'share') === isShare).map(({ group }) => group);
    const [described, committed, shareOffsets] = await Promise.all([
      admin.groups.describe(
        listed.filter(({ state }) => state !== 'Empty').map(({ group }) => group),
        CALL,
      ),
      admin.groups.committed(names(false), CALL),
      admin.shareGroups.offsets(names(true), CALL),
    ]);
    const descriptions = new Map(described.values.map((description) => [description.group, description]));
    const positions = new Map<string, Position[]>();
    for (const { item, value = [] } of committed) positions.set(item, [...value]);
    for (const { item, value = [] } of shareOffsets)
      positions.set(
        item,
        value.flatMap(({ startOffset: offset, ...rest }) => (offset < 0 ? [] : { ...rest, offset })),
      );
    for (const description of described.values)
      positions
        .get(description.group)
        ?.push(...listUncommitted(description, positions.get(description.group)!));
    const backlogs = await this.#measure(positions);
    const secondsBehind = await this.#lagEstimator(backlogs);
    const secondsStalled = this.#trackStalls(backlogs);
    const rateOf = this.#groupRates.nextSample(this.#clock.monotonic());
    const byGroup = Map.groupBy(backlogs, ({ group }) => group);
    const groups = listed.map(({ group, type = 'classic', state }) =>
      withTotals({
        name: group,
        type,
        state: state ?? descriptions.get(group)?.state ?? 'Unknown',
        members: state === 'Empty' ? 0 : (descriptions.get(group)?.members.length ?? null),
        topics: Array.from(
          Map.groupBy(byGroup.get(group) ?? [], ({ topic }) => topic),
          ([name, partitions]) => ({
            name,
            lag: sumKnown(partitions.map(({ lag }) => lag)),
            lagSeconds: maxKnown(partitions.map(secondsBehind)),
            recordsPerSecond: rateOf(
              `${name}/${group}`,
              sumKnown(partitions.map(({ processed, isCommitted }) => (isCommitted ? processed : null))),
            ),
            stalledSeconds: maxKnown(partitions.map(secondsStalled)) ?? 0,
            neverCommitted: !partitions[0]!.isCommitted,
          }),
        ),
      }),
    );
    for (const { name, lag, lagSeconds } of groups) {
      const history =
        this.#groupHistories.get(name) ??
        (this.#groupHistories.size < MAX_GROUPS_WITH_HISTORY ? [] : undefined);
      if (history !== undefined)
        this.#groupHistories.set(name, appendSample(history, { timeMs: this.#clock.now(), lag, lagSeconds }));
    }
    return groups;
  }

  groupHistory(group: string): Promise<LagSample[]> {
    const histories = this.#groupHistories;
    const history = histories.get(group) ?? [];
    histories.delete(group);
    histories.set(group, history);
    if (histories.size > MAX_GROUPS_WITH_HISTORY) histories.delete(histories.keys().next().value!);
    return Promise.resolve([...history]);
  }

  history(): Promise<ClusterSample[]> {
    return Promise.resolve([...this.#history]);
  }

  /** Compares the positions of each group with the start and the end of their partitions. */
  async #measure(positions: ReadonlyMap<string, readonly Position[]>): Promise<Backlog[]> {
    const all = Array.from(positions, ([group, own]) =>
      own.map((position) => ({ ...position, group })),
    ).flat();
    const used = new Set(all.map(partitionName));
    // A request for an offline or deleted partition would be retried until the timeout.
    const online = (used.size === 0 ? [] : await this.metadata())
      .flatMap(({ name: topic, partitions }) =>
        partitions.flatMap(({ partition, leader }) => (leader < 0 ? [] : { topic, partition })),
      )
      .filter((partition) => used.has(partitionName(partition)));
    const [starts, ends] = await Promise.all([
      this.#listOffsets(online, 'earliest'),
      this.#listOffsets(online, 'latest'),
    ]);
    const backlogs = all.map(({ group, topic, partition, ...position }): Backlog => {
      const [start = 0, end] = [starts, ends].map(
        (found) => found.get(partitionName({ topic, partition }))?.offset,
      );
      const committed = position.offset ?? start;
      const offset = Math.max(committed, start);
      const lag = position.lag ?? lagOf(committed, end);
      const unread = lag === null || end === undefined ? null : Math.min(lag, lagOf(offset, end)!);
      const isCommitted = position.offset !== undefined;
      return { group, topic, partition, isCommitted, offset, lag, unread, processed: committed };
    });
    const isLastOffset = (backlog: Backlog) =>
      backlog.offset + 1 === ends.get(partitionName(backlog))?.offset;
    const isMarker = await this.#markers.next(backlogs.filter(isLastOffset));
    return backlogs.map((backlog) => (isMarker(backlog) ? { ...backlog, unread: 0 } : backlog));
  }

  /** Returns a function that says for how many seconds a group has been stalled in a partition, or 0. */
  #trackStalls(backlogs: readonly Backlog[]): (backlog: Backlog) => number {
    const previous = this.#waiting;
    const nowMs = this.#clock.monotonic();
    const idOf = (backlog: Backlog): string => `${partitionName(backlog)}/${backlog.group}`;
    const waiting = (this.#waiting = new Map() as typeof previous);
    for (const backlog of backlogs.filter(({ isCommitted, unread }) => isCommitted && (unread ?? 0) > 0)) {
      const { processed } = backlog;
      const before = previous.get(idOf(backlog));
      waiting.set(idOf(backlog), before?.processed === processed ? before : { processed, sinceMs: nowMs });
    }
    return (backlog) => {
      const waitedMs = nowMs - (waiting.get(idOf(backlog))?.sinceMs ?? nowMs);
      return waitedMs < GROUP_STALLED_AFTER_MS ? 0 : waitedMs / 1000;
    };
  }

  /** Looks up offsets by time, and returns a function that estimates the age of a group's next record. */
  async #lagEstimator(backlogs: readonly Backlog[]): Promise<(backlog: Backlog) => number | null> {
    const lagging = backlogs.filter(({ unread }) => (unread ?? 0) > 0).sort((a, b) => b.unread! - a.unread!);
    const partitions = [
      ...new Map(lagging.map((position) => [partitionName(position), position])).values(),
    ].slice(0, MAX_ESTIMATED_PARTITIONS);
    const nowMs = this.#clock.now();
    const lookups = await Promise.all([
      ...[nowMs, ...LOOKUP_AGES_MS].map((ageMs) =>
        this.#listOffsets(partitions, { time: Math.max(0, Math.round(nowMs - ageMs)) }),
      ),
      this.#listOffsets(partitions, 'max-timestamp'),
    ]);
    return (position) => {
      if (position.unread === null || position.unread === 0) return position.unread;
      const timestamp = interpolateTimestamp(
        lookups.flatMap((found) => found.get(partitionName(position)) ?? []),
        position.offset,
      );
      return timestamp === undefined ? null : Math.max(0, nowMs - timestamp) / 1000;
    };
  }

  /** Returns the offsets that were found, by partition. */
  async #listOffsets(
    partitions: readonly TopicPartition[],
    at: 'earliest' | 'latest' | 'max-timestamp' | { readonly time: number },
  ): Promise<ReadonlyMap<string, TimedOffset>> {
    const specs = partitions.map(({ topic, partition }) => ({ topic, partition, at }));
    const results = await this.#kafka.admin.offsets.list(specs, CALL).catch((error: unknown) => {
      // `max-timestamp` needs Kafka 3.0.
      if (error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') return [];
      throw error;
    });
    const found = new Map<string, TimedOffset>();
    for (const { item, value } of results)
      if (value !== undefined && value.offset >= 0) found.set(partitionName(item), value);
    return found;
  }
}

/** Computes the rate of counters from their last two samples. */
class Rates {
  #previous = new Map<string, number>();
  #previousMs = 0;

  /** Returns a function that maps a counter's current value to its rate per second. */
  nextSample(nowMs: number): (key: string, value: number | null) => number | null {
    const previous = this.#previous;
    const seconds = (nowMs - this.#previousMs) / 1000;
    const current = new Map<string, number>();
    [this.#previous, this.#previousMs] = [current, nowMs];
    return (key, value) => {
      if (value === null) return null;
      current.set(key, value);
      const before = previous.get(key);
      return before === undefined || value < before || seconds <= 0 ? null : (value - before) / seconds;
    };
  }
}

function appendSample<Sample>(history: Sample[], sample: Sample): Sample[] {
  if (history.push(sample) > MAX_SAMPLES) history.shift();
  return history;
}

/** Interpolates the timestamp at `offset` between the nearest known records. */
export function interpolateTimestamp(known: readonly TimedOffset[], offset: number): number | undefined {
  const sorted = known.toSorted((a, b) => a.offset - b.offset);
  const before = sorted.findLast((record) => record.offset <= offset);
  const after = sorted.find((record) => record.offset > offset);
  if (before === undefined || after === undefined) return (before ?? after)?.timestamp;
  const fraction = (offset - before.offset) / (after.offset - before.offset);
  return before.timestamp + fraction * (after.timestamp - before.timestamp);
}

/** Returns the assigned partitions of the topics in which a consumer group has no offset at all. */
function listUncommitted(
  { type, assignor, members }: GroupDescription,
  known: readonly Position[],
): Position[] {
  if (type === 'share' || type === 'streams' || assignor === CONNECT_ASSIGNOR) return [];
  const committedTopics = new Set(known.map(({ topic }) => topic));
  const assigned = members
    .flatMap(({ assignment }) => assignment)
    .filter(({ topic }) => !committedTopics.has(topic));
  return [
    ...new Map(
      assigned.map((partition) => [partitionName(partition), { ...partition, offset: undefined }]),
    ).values(),
  ];
}
