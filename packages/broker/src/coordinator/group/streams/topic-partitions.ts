// Computes the partition counts of a topology's internal topics:
//
// - A repartition topic has the configured count, or else that of the writing subtopology's largest input.
// - Co-partitioned (joined) topics must have equal counts. Repartition topics are adjusted to match.
// - A changelog topic has one partition per task of its subtopology.
//
// An invalid topology produces an error. Conflicting partition counts produce a status, which suspends
// assignment.
import { DeadlineQueue } from '../../deadline-queue.ts';
import { groupError, type GroupError } from '../consumer/consumer-answer.ts';
import type { Topology } from './streams-group.ts';
import { status, type Status } from './streams-status.ts';

/** Returns a topic's partition count, or undefined if the topic does not exist. */
export type PartitionCountLookup = (topic: string) => number | undefined;

/** @param existing must know all source topics */
export function computeInternalPartitions(
  topology: Topology,
  existing: PartitionCountLookup,
): ReadonlyMap<string, number> | GroupError | Status {
  const resolved = repartitionTopics(topology, existing);
  if ('error' in resolved) return resolved;
  const partitionCount = (topic: string): number => existing(topic) ?? resolved.get(topic) ?? 0;
  const isFixed = new Map(
    topology.subtopologies.flatMap(({ repartitionSourceTopics }) =>
      repartitionSourceTopics.map(({ name, partitions }) => [name, partitions !== 0] as const),
    ),
  );
  for (const { sourceTopics, repartitionSourceTopics, copartitionGroups } of topology.subtopologies)
    for (const group of copartitionGroups) {
      const topics = new Set([
        ...group.sourceTopics.map((index) => sourceTopics[index] ?? ''),
        ...group.repartitionSourceTopics.map((index) => repartitionSourceTopics[index]?.name ?? ''),
      ]);
      const commonCount = enforceCopartitioning([...topics], isFixed, partitionCount);
      if (typeof commonCount !== 'number') return commonCount;
      for (const topic of topics) if (isFixed.has(topic)) resolved.set(topic, commonCount);
    }
  for (const { subtopologyId, stateChangelogTopics, ...inputs } of topology.subtopologies) {
    const sources = [...inputs.sourceTopics, ...inputs.repartitionSourceTopics.map(({ name }) => name)];
    if (sources.length === 0) return invalid(`No source topics found for subtopology ${subtopologyId}`);
    const tasks = largest(sources.map(partitionCount));
    for (const { name } of stateChangelogTopics) resolved.set(name, tasks);
  }
  return resolved;
}

/** Avoids `Math.max(...)`, because the array may exceed the limit on call arguments. */
export const largest = (counts: readonly number[]): number =>
  counts.reduce((max, count) => Math.max(max, count), 0);

const invalid = (text: string): GroupError => groupError('STREAMS_INVALID_TOPOLOGY', text);

function repartitionTopics({ subtopologies }: Topology, existing: PartitionCountLookup): Map<string, number> | GroupError {
  const resolved = new Map<string, number>();
  for (const { repartitionSourceTopics } of subtopologies)
    for (const { name, partitions } of repartitionSourceTopics)
      if (partitions !== 0) resolved.set(name, partitions);
  resolveSinks(subtopologies, existing, resolved);
  const hasUnresolvedSink = subtopologies.some(({ repartitionSinkTopics }) =>
    repartitionSinkTopics.some((sink) => !resolved.has(sink)),
  );
  if (hasUnresolvedSink)
    return invalid(
      'Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot be resolved.',
    );
  const isWritten = subtopologies.every(({ repartitionSourceTopics }) =>
    repartitionSourceTopics.every(({ name }) => resolved.has(name)),
  );
  return isWritten
    ? resolved
    : invalid(
        'Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a sink topic.',
      );
}

/**
 * Derives the counts of repartition sink topics from each subtopology's inputs. Kafka loops over all
 * subtopologies repeatedly and resolves each as soon as one of its inputs is known. A priority queue
 * reproduces that order but visits each subtopology once, which avoids quadratic time.
 */
function resolveSinks(
  subtopologies: Topology['subtopologies'],
  existing: PartitionCountLookup,
  resolved: Map<string, number>,
): void {
  const readers = new Map<string, number[]>();
  const queue = new DeadlineQueue<number>();
  for (const [index, { sourceTopics, repartitionSourceTopics }] of subtopologies.entries()) {
    const exists = (topic: string): boolean => existing(topic) !== undefined;
    if (sourceTopics.some(exists) || repartitionSourceTopics.some(({ name }) => resolved.has(name)))
      queue.set(index, index);
    for (const { name } of repartitionSourceTopics) {
      const found = readers.get(name);
      if (found === undefined) readers.set(name, [index]);
      else found.push(index);
    }
  }
  const visited = new Set<number>();
  for (let next = queue.earliest(); next !== undefined; next = queue.earliest()) {
    const { key: index, atMs: order } = next;
    queue.delete(index);
    visited.add(index);
    const { sourceTopics, repartitionSourceTopics, repartitionSinkTopics } = subtopologies[index]!;
    const inputs = [
      ...repartitionSourceTopics.map(({ name }) => resolved.get(name)),
      ...sourceTopics.map(existing),
    ];
    const partitions = largest(inputs.filter((count) => count !== undefined));
    for (const sink of repartitionSinkTopics) {
      if (resolved.has(sink)) continue;
      resolved.set(sink, partitions);
      for (const reader of readers.get(sink) ?? [])
        if (!visited.has(reader) && queue.get(reader) === undefined)
          queue.set(reader, order + reader - index + (reader > index ? 0 : subtopologies.length));
    }
  }
}

/** @param isFixed for each repartition topic, whether the application sets its partition count */
function enforceCopartitioning(
  topics: readonly string[],
  isFixed: ReadonlyMap<string, boolean>,
  partitionCount: (topic: string) => number,
): number | Status {
  const mismatchStatus = (text: string): Status => status('INCORRECTLY_PARTITIONED_TOPICS', text);
  const others = topics.filter((topic) => !isFixed.has(topic));
  const fixed = topics.filter((topic) => isFixed.get(topic) === true);
  const [reference] = others.length > 0 ? others : fixed;
  if (reference === undefined) return largest(topics.map(partitionCount));
  const partitions = partitionCount(reference);
  if (others.some((topic) => partitionCount(topic) !== partitions))
    return mismatchStatus(describeMismatch(others, partitionCount));
  const mismatched = fixed.find((topic) => partitionCount(topic) !== partitions);
  if (mismatched === undefined) return partitions;
  return mismatchStatus(
    others.length === 0
      ? describeMismatch(topics, partitionCount)
      : `Number of partitions [${partitionCount(mismatched)}] of repartition topic [${mismatched}] doesn't match number of partitions [${partitions}] of the source topic.`,
  );
}

function describeMismatch(topics: readonly string[], partitionCount: (topic: string) => number): string {
  const counts = topics.toSorted().map((topic) => `${topic}=${partitionCount(topic)}`);
  return `Following topics do not have the same number of partitions: [{${counts.join(', ')}}]`;
}
