// Computes the partition counts of a topology's internal topics:
//
// - A repartition topic has the configured count, or else that of the writing subtopology's largest input.
// - Co-partitioned (joined) topics must have equal counts. Repartition topics are adjusted to match.
// - A changelog topic has one partition per task of its subtopology.
//
// An invalid topology produces an error. Conflicting partition counts produce a status, which suspends
// assignment.
import { DeadlineQueue } from '../../deadline-queue.ts';
import { refused, type Refusal } from '../consumer/consumer-answer.ts';
import type { Topology } from './streams-group.ts';
import { status, type Status } from './streams-status.ts';

/** Returns a topic's partition count, or undefined if the topic does not exist. */
export type Existing = (topic: string) => number | undefined;

/** @param existing must know all source topics */
export function partitionsOfTopics(
  topology: Topology,
  existing: Existing,
): ReadonlyMap<string, number> | Refusal | Status {
  const decided = repartitionTopics(topology, existing);
  if ('error' in decided) return decided;
  const partitionsOf = (topic: string): number => existing(topic) ?? decided.get(topic) ?? 0;
  const isFixed = new Map(
    topology.subtopologies.flatMap(({ repartitionSourceTopics }) =>
      repartitionSourceTopics.map(({ name, partitions }) => [name, partitions !== 0] as const),
    ),
  );
  for (const { sourceTopics, repartitionSourceTopics, copartitionGroups } of topology.subtopologies)
    for (const group of copartitionGroups) {
      const topics = new Set([
        ...group.sourceTopics.map((at) => sourceTopics[at] ?? ''),
        ...group.repartitionSourceTopics.map((at) => repartitionSourceTopics[at]?.name ?? ''),
      ]);
      const same = copartitioned([...topics], isFixed, partitionsOf);
      if (typeof same !== 'number') return same;
      for (const topic of topics) if (isFixed.has(topic)) decided.set(topic, same);
    }
  for (const { subtopologyId, stateChangelogTopics, ...reads } of topology.subtopologies) {
    const sources = [...reads.sourceTopics, ...reads.repartitionSourceTopics.map(({ name }) => name)];
    if (sources.length === 0) return invalid(`No source topics found for subtopology ${subtopologyId}`);
    const tasks = largest(sources.map(partitionsOf));
    for (const { name } of stateChangelogTopics) decided.set(name, tasks);
  }
  return decided;
}

/** Avoids `Math.max(...)`, because the array may exceed the limit on call arguments. */
export const largest = (counts: readonly number[]): number =>
  counts.reduce((most, count) => Math.max(most, count), 0);

const invalid = (text: string): Refusal => refused('STREAMS_INVALID_TOPOLOGY', text);

function repartitionTopics({ subtopologies }: Topology, existing: Existing): Map<string, number> | Refusal {
  const decided = new Map<string, number>();
  for (const { repartitionSourceTopics } of subtopologies)
    for (const { name, partitions } of repartitionSourceTopics)
      if (partitions !== 0) decided.set(name, partitions);
  decideSinks(subtopologies, existing, decided);
  const isOpen = subtopologies.some(({ repartitionSinkTopics }) =>
    repartitionSinkTopics.some((sink) => !decided.has(sink)),
  );
  if (isOpen)
    return invalid(
      'Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot be resolved.',
    );
  const isWritten = subtopologies.every(({ repartitionSourceTopics }) =>
    repartitionSourceTopics.every(({ name }) => decided.has(name)),
  );
  return isWritten
    ? decided
    : invalid(
        'Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a sink topic.',
      );
}

/**
 * Derives the counts of repartition sink topics from each subtopology's inputs. Kafka loops over all
 * subtopologies repeatedly and resolves each as soon as one of its inputs is known. A priority queue
 * reproduces that order but visits each subtopology once, which avoids quadratic time.
 */
function decideSinks(
  subtopologies: Topology['subtopologies'],
  existing: Existing,
  decided: Map<string, number>,
): void {
  const readers = new Map<string, number[]>();
  const turns = new DeadlineQueue<number>();
  for (const [at, { sourceTopics, repartitionSourceTopics }] of subtopologies.entries()) {
    const known = (topic: string): boolean => existing(topic) !== undefined;
    if (sourceTopics.some(known) || repartitionSourceTopics.some(({ name }) => decided.has(name)))
      turns.set(at, at);
    for (const { name } of repartitionSourceTopics) {
      const found = readers.get(name);
      if (found === undefined) readers.set(name, [at]);
      else found.push(at);
    }
  }
  const had = new Set<number>();
  for (let next = turns.earliest(); next !== undefined; next = turns.earliest()) {
    const { key: at, atMs: turn } = next;
    turns.delete(at);
    had.add(at);
    const { sourceTopics, repartitionSourceTopics, repartitionSinkTopics } = subtopologies[at]!;
    const reads = [
      ...repartitionSourceTopics.map(({ name }) => decided.get(name)),
      ...sourceTopics.map(existing),
    ];
    const partitions = largest(reads.filter((count) => count !== undefined));
    for (const sink of repartitionSinkTopics) {
      if (decided.has(sink)) continue;
      decided.set(sink, partitions);
      for (const reader of readers.get(sink) ?? [])
        if (!had.has(reader) && turns.get(reader) === undefined)
          turns.set(reader, turn + reader - at + (reader > at ? 0 : subtopologies.length));
    }
  }
}

/** @param isFixed for each repartition topic, whether the application sets its partition count */
function copartitioned(
  topics: readonly string[],
  isFixed: ReadonlyMap<string, boolean>,
  partitionsOf: (topic: string) => number,
): number | Status {
  const unfit = (text: string): Status => status('INCORRECTLY_PARTITIONED_TOPICS', text);
  const others = topics.filter((topic) => !isFixed.has(topic));
  const fixed = topics.filter((topic) => isFixed.get(topic) === true);
  const [leader] = others.length > 0 ? others : fixed;
  if (leader === undefined) return largest(topics.map(partitionsOf));
  const partitions = partitionsOf(leader);
  if (others.some((topic) => partitionsOf(topic) !== partitions))
    return unfit(differing(others, partitionsOf));
  const misfit = fixed.find((topic) => partitionsOf(topic) !== partitions);
  if (misfit === undefined) return partitions;
  return unfit(
    others.length === 0
      ? differing(topics, partitionsOf)
      : `Number of partitions [${partitionsOf(misfit)}] of repartition topic [${misfit}] doesn't match number of partitions [${partitions}] of the source topic.`,
  );
}

function differing(topics: readonly string[], partitionsOf: (topic: string) => number): string {
  const counts = topics.toSorted().map((topic) => `${topic}=${partitionsOf(topic)}`);
  return `Following topics do not have the same number of partitions: [{${counts.join(', ')}}]`;
}
