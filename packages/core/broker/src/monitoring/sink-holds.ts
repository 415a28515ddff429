// Makes the default retention wait for the sinks of a topic, and describes the sinks for the
// health report. A log asks only when it has expired records, so there is no timer.
//
//     __moldau_sinks --> the topic's sinks --> their lowest offset, or the first unhandled dead letter
//
// Invariants:
// - A sink without a committed offset needs the whole partition.
// - If the sinks or their offsets cannot be read, all records wait.
// - Nothing waits while the disk is short of space.
import { ErrorCode, errorName, uuidToString } from '@moldau/protocol';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import { type ListedSink, type SinkList, SINKS_TOPIC } from '@moldau/protocol/records/sink-list';
import { RESTORED_PREFIX } from '@moldau/protocol/reserved-names';
import { isShortOfSpace } from '../api/admin/deleted-topics.ts';
import type { BrokerContext } from '../api/context.ts';
import { GROUP_METADATA_TOPIC } from '../config/internal-topics.ts';
import { CachedProbe } from '../instrumentation/health/cached-probe.ts';
import type { SinkFacts } from '../instrumentation/health/sink-problems.ts';
import type { RetentionHolds } from '../partition/partition-manager.ts';
import { PeerError } from '../peers/peers.ts';
import { type BoundedPattern, compileBoundedPattern } from '../resources/bounded-pattern.ts';
import type { PartitionId } from '../storage/partition-log.ts';
import { SinkListReader } from './sink-list-reader.ts';

const OFFSET_FETCH = { request: offsetFetchRequest, response: offsetFetchResponse };
/** The partitions of one retention check share what was read. */
const MAX_AGE_MS = 2000;
/** An unreachable broker must not delay the retention of other topics for long. */
const MAX_WAIT_MS = 5000;
/** A running sink needs a moment for imported records that are about to expire. */
const LONG_WAIT_MS = 600_000;
/** No `topics.regex` matches these topics. */
const UNMATCHED_PREFIXES = ['dlq.connect-', 'redrive.connect-', RESTORED_PREFIX];

interface Snapshot {
  readonly list: SinkList;
  readonly readAtMs: number;
  /** The committed offsets of each group, by topic ID and partition. Undefined if they are unknown. */
  readonly offsets: Map<string, Promise<ReadonlyMap<string, number> | undefined>>;
}

interface Wait {
  readonly topic: string;
  readonly connectors: readonly string[];
  readonly sinceMs: number;
  readonly checkedAtMs: number;
}

export class SinkHolds implements RetentionHolds {
  readonly #broker: BrokerContext;
  readonly #snapshot: CachedProbe<Snapshot | undefined>;
  readonly #patterns = new WeakMap<ListedSink, BoundedPattern | undefined>();
  /** The partitions whose last retention check had to wait, by topic ID and partition. */
  readonly #waits = new Map<string, Wait>();
  #lastList: SinkList | undefined;

  constructor(broker: BrokerContext) {
    const { clock } = broker;
    const reader = new SinkListReader(broker);
    this.#broker = broker;
    this.#snapshot = new CachedProbe(clock, MAX_AGE_MS, async () => {
      const list = await reader.read().catch(() => undefined);
      this.#lastList = list ?? this.#lastList;
      return list && { list, readAtMs: clock.monotonic(), offsets: new Map() };
    });
  }

  async limitExpiry(id: PartitionId, expiredEnd: number): Promise<number> {
    const { metadata, logs, clock } = this.#broker;
    if (!metadata.image.topics.has(SINKS_TOPIC)) return expiredEnd;
    const name = `${id.topicId} ${id.partition}`;
    if (logs.isDiskFull === true || (await isShortOfSpace(logs).catch(() => false))) {
      this.#waits.delete(name);
      return expiredEnd;
    }
    const snapshot = await this.#snapshot.get(MAX_WAIT_MS);
    if (snapshot === undefined || clock.monotonic() - snapshot.readAtMs > MAX_AGE_MS + MAX_WAIT_MS)
      return this.#onUnknown(id);
    const connectors: string[] = [];
    let limit = expiredEnd;
    for (const sink of snapshot.list.sinks) {
      const needed = await this.#findFirstNeeded(snapshot, sink, id);
      if (needed === undefined) return this.#onUnknown(id);
      if (needed < expiredEnd) connectors.push(sink.connector);
      limit = Math.min(limit, needed);
    }
    const checkedAtMs = clock.monotonic();
    const sinceMs = this.#waits.get(name)?.sinceMs ?? checkedAtMs;
    if (connectors.length === 0) this.#waits.delete(name);
    else this.#waits.set(name, { topic: id.topic, connectors, sinceMs, checkedAtMs });
    return limit;
  }

  async describe(maxWaitMs: number): Promise<SinkFacts | undefined> {
    const { metadata, clock, staticConfig } = this.#broker;
    if (!metadata.image.topics.has(SINKS_TOPIC)) return undefined;
    await this.#snapshot.get(maxWaitMs);
    // A log stops asking when it has no expired records, a chosen retention or another leader.
    const oldestMs = clock.monotonic() - 2 * staticConfig.logRetentionCheckIntervalMs - MAX_WAIT_MS;
    for (const [name, { checkedAtMs }] of this.#waits) if (checkedAtMs < oldestMs) this.#waits.delete(name);
    const waits = [...this.#waits.values()]
      .filter(({ sinceMs, checkedAtMs }) => checkedAtMs - sinceMs >= LONG_WAIT_MS)
      .flatMap(({ topic, connectors }) => connectors.map((connector) => ({ connector, topic })));
    return { waits, gaps: this.#lastList?.gaps ?? [] };
  }

  #onUnknown({ topic, partition }: PartitionId): number {
    this.#broker.logger.warn(
      { event: 'storage.sinks_unknown', topic, partition },
      'cannot read the positions of the sinks, so retention waits',
    );
    return 0;
  }

  /** Resolves to Infinity if the sink does not need the partition, and to undefined if that is unknown. */
  async #findFirstNeeded(snapshot: Snapshot, sink: ListedSink, id: PartitionId): Promise<number | undefined> {
    const { group, connector } = sink;
    if (sink.deadLetterTopic === id.topic)
      return snapshot.list.findGap({ group, connector, ...id }, id.topicId)?.start ?? 0;
    if (!this.#consumes(sink, id.topic)) return Infinity;
    const reading = snapshot.offsets.get(group) ?? this.#readOffsets(group).catch(() => undefined);
    snapshot.offsets.set(group, reading);
    const offsets = await reading;
    return offsets && (offsets.get(`${id.topicId} ${id.partition}`) ?? 0);
  }

  #consumes(sink: ListedSink, topic: string): boolean {
    if (sink.topics.includes(topic)) return true;
    if (sink.pattern === undefined || UNMATCHED_PREFIXES.some((prefix) => topic.startsWith(prefix)))
      return false;
    if (!this.#patterns.has(sink)) this.#patterns.set(sink, compileBoundedPattern(sink.pattern, 0, true));
    return this.#patterns.get(sink)?.matches(topic) === true;
  }

  /** @throws PeerError */
  async #readOffsets(groupId: string): Promise<ReadonlyMap<string, number>> {
    const { metadata, groups, peers } = this.#broker;
    const shard = metadata.image.topics.get(GROUP_METADATA_TOPIC)?.partitions[groups.partitionFor(groupId)];
    if (shard === undefined) return new Map();
    const request = newOffsetFetchRequest({
      groups: [newOffsetFetchRequestGroup({ groupId, topics: null })],
    });
    const send = () => peers.send(shard.leader, OFFSET_FETCH, request);
    // The other broker may just be closing the idle connection.
    const { errorCode, topics } = (await send().catch(send)).groups[0]!;
    if (errorCode !== ErrorCode.NONE)
      throw new PeerError('UNREACHABLE', `a group coordinator responded with ${errorName(errorCode)}`);
    return new Map(
      topics.flatMap(({ topicId, partitions }) =>
        partitions.map(
          (each) =>
            [`${uuidToString(topicId)} ${each.partitionIndex}`, Math.max(0, each.committedOffset)] as const,
        ),
      ),
    );
  }
}
