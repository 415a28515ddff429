// Compares one sink with its topics, and returns the records that `__moldau_sinks` lacks about it.
//
//     an input partition       starts after the position of a sink without tasks    a gap
//     a dead-letter partition  has records that no consumer group has committed     a gap that can close
//                              starts after the first of those                      a gap
//
// Invariants:
// - A running task reports its own gaps, because it can have read beyond its committed offset.
// - A gap only grows, until someone accepts it.

import { isDeepStrictEqual } from 'node:util';
import type { Kafka, TopicPartition } from '@moldau/client';
import {
  type ListedSink,
  type SinkGap,
  type SinkId,
  type SinkList,
  type SinkListRecord,
  toSinkListRecord,
} from '@moldau/protocol/records/sink-list';
import { hasMembers } from '../sink/offset-keeper.ts';
import { consumesTopic, type SinkConfig } from '../sink/sink-config.ts';
import { defaultDeadLetterTopic } from '../runtime/dead-letter-topic.ts';
import { isRejection } from '../toolkit/retry.ts';

export interface WatchedSink extends SinkId {
  readonly config: Pick<SinkConfig, 'topics' | 'topics.regex' | 'errors.deadletterqueue.topic.name'>;
  /** True if the sink ignores the records before its first start. */
  readonly startsAtEnd: boolean;
}

export interface Place extends TopicPartition {
  readonly topicId: string;
}

interface Extent extends Place {
  readonly start: number;
  readonly end: number;
}

interface Survey {
  readonly kafka: Kafka;
  readonly list: SinkList;
  readonly owner: string;
  /** Apache Kafka does not read the list, so it gets only the sinks that have something to report. */
  readonly isMoldau: boolean;
  readonly signal: AbortSignal;
}

/** @throws KafkaError */
export async function sinkSurvey(survey: Survey, sink: WatchedSink): Promise<SinkListRecord[]> {
  const { kafka, list, owner, isMoldau, signal } = survey;
  const { group, connector, config } = sink;
  const deadLetterTopic = config['errors.deadletterqueue.topic.name'] ?? defaultDeadLetterTopic(connector);
  const pattern = config['topics.regex'];
  const topics =
    config.topics ??
    (await kafka.admin.topics.list({ signal }))
      .flatMap(({ name }) => (consumesTopic(config, name) ? name : []))
      .sort();
  const listed = list.findSink(sink);
  const extents = await listExtents(survey, [...new Set([...topics, deadLetterTopic])]);
  const commits = await readCommits(survey, group);
  const committed = new Map(commits?.map((commit) => [toName(commit), commit.offset]));
  const starts: Record<string, number> = {};
  const missed: SinkGap[] = [];
  const deadLetters: SinkGap[] = [];
  for (const extent of extents) {
    const name = toName(extent);
    if (extent.topic === deadLetterTopic) {
      deadLetters.push(...(await followDeadLetters(survey, sink, extent)));
      continue;
    }
    // A sink that may not use its group is listed all the same.
    if (commits === undefined) continue;
    if (!committed.has(name) && !sink.startsAtEnd)
      starts[name] = Math.min(listed?.starts[name] ?? Infinity, extent.start);
    missed.push(...extendGap(list, sink, extent, committed.get(name) ?? starts[name], extent.start));
  }
  const gaps = missed.length === 0 || (await hasMembers(kafka, group, signal)) ? [] : missed;
  const entry: ListedSink = {
    group,
    connector,
    owner,
    topics: [...topics],
    ...(pattern !== undefined && { pattern }),
    deadLetterTopic,
    starts,
  };
  const changed = [...gaps, ...deadLetters];
  const isWanted = isMoldau || listed !== undefined || changed.some(({ start, end }) => start < end);
  if (!isWanted) return [];
  return [...(isDeepStrictEqual(entry, listed) ? [] : [entry]), ...changed].map(toSinkListRecord);
}

/** Returns the gap of a sink that has lost the offsets from `from` up to `end`, unless that is known. */
export function extendGap(
  list: SinkList,
  { group, connector }: SinkId,
  { topic, topicId, partition }: Place,
  from: number | undefined,
  end: number,
): SinkGap[] {
  const id = { group, connector, topic, partition };
  const known = list.findGap(id, topicId);
  const start = Math.max(from ?? end, known?.end ?? 0);
  if (start >= end) return [];
  return [
    { ...id, topicId, start: known !== undefined && known.start < known.end ? known.start : start, end },
  ];
}

/** Returns the key of a partition in `ListedSink.starts`. */
export function toName({ topic, partition }: TopicPartition): string {
  return `${topic}-${partition}`;
}

/** Returns the partition's new gap, if it has changed. */
async function followDeadLetters(survey: Survey, sink: WatchedSink, extent: Extent): Promise<SinkGap[]> {
  const { kafka, list } = survey;
  const { topic, topicId, partition, end } = extent;
  const id = { group: sink.group, connector: sink.connector, topic, partition };
  const known = list.findGap(id, topicId);
  // A lost dead letter stays in the gap, also if the later ones are handled.
  if (known !== undefined && known.start < known.end && known.waitsSinceMs === undefined)
    return extendGap(list, sink, extent, known.end, extent.start);
  // A topic that is newer than the sink's entry has had only its dead letters.
  const first = known?.start ?? (list.findSink(sink)?.deadLetterTopic === topic ? 0 : extent.start);
  const start = Math.min(end, first < end ? Math.max(first, await findHandledEnd(survey, extent)) : first);
  const waitsSinceMs = known?.waitsSinceMs ?? Math.floor(kafka.cluster.clock.now());
  const gap =
    start < extent.start
      ? { ...id, topicId, start, end: extent.start }
      : { ...id, topicId, start, end, ...(start < end && { waitsSinceMs }) };
  return isDeepStrictEqual(gap, known) ? [] : [gap];
}

/** A dead letter counts as handled once any consumer group has committed it, as a redrive does. */
async function findHandledEnd(survey: Survey, { topic, partition }: Place): Promise<number> {
  let end = 0;
  for (const { group } of await survey.kafka.admin.groups.list({ signal: survey.signal })) {
    for (const commit of (await readCommits(survey, group)) ?? [])
      if (commit.topic === topic && commit.partition === partition) end = Math.max(end, commit.offset);
  }
  return end;
}

/** Resolves to undefined if the group is denied, or of a type that has no such offsets. */
function readCommits({ kafka, signal }: Survey, group: string) {
  return kafka.admin.groups.committed(group, { signal }).catch((error: unknown) => {
    if (isRejection(error)) return undefined;
    throw error;
  });
}

/** Omits the topics that are missing or denied, and the partitions that are offline. */
async function listExtents({ kafka: { admin }, signal }: Survey, topics: string[]): Promise<Extent[]> {
  const { values } = await admin.topics.describe(topics, { signal });
  const places = values.flatMap(({ name: topic, id, partitions }) =>
    partitions.flatMap(({ partition, leader }) =>
      leader < 0 ? [] : { topic, topicId: id ?? '', partition },
    ),
  );
  if (places.length === 0) return [];
  const list = (at: 'earliest' | 'latest') =>
    admin.offsets.list(
      places.map(({ topic, partition }) => ({ topic, partition, at })),
      { signal },
    );
  const starts = [...(await list('earliest'))];
  const ends = [...(await list('latest'))];
  return places.flatMap((place, index) => {
    const start = starts[index]!.value?.offset;
    const end = ends[index]!.value?.offset;
    return start === undefined || end === undefined ? [] : { ...place, start, end };
  });
}
