// Resolves a Kafka Streams topology against the existing topics. Determines the number of tasks per
// subtopology and the internal topics that must be created.
//
// The partition counts of internal topics follow these rules:
//
// - A repartition topic has its configured count. If none is configured, it has as many partitions as the
//   largest input topic of the subtopology that writes to it.
// - Co-partitioned (joined) topics must have equal counts. Repartition topics without a configured count are
//   adjusted to match.
// - A changelog topic has one partition per task of its subtopology.
//
// An invalid topology produces an error. Conflicting partition counts produce a `Status` for the heartbeat
// response instead, and no tasks are assigned until the conflict is resolved.
import { PriorityQueue } from '@moldau/primitives';
import { groupError, type GroupError } from '../group-error.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { groupHash } from '../topic-hash.ts';
import { status, type Status, type Topology } from './streams-group.ts';

/** A repartition or changelog topic, which the broker creates for the application. */
export interface InternalTopic {
  readonly name: string;
  readonly partitions: number;
  /** The replication factor, or 0 for the broker's default. */
  readonly replicationFactor: number;
  readonly topicConfigs: readonly { readonly key: string; readonly value: string }[];
}

export interface Subtopology {
  /** The number of tasks in the subtopology. */
  readonly tasks: number;
  /** Whether the subtopology has changelog topics. Only stateful subtopologies get standby tasks. */
  readonly isStateful: boolean;
}

export interface ConfiguredTopology {
  /** Hash of the metadata of all topics that the topology uses. */
  readonly metadataHash: bigint;
  /**
   * The subtopologies, keyed and sorted by ID. Undefined if source topics are missing, partition counts
   * conflict or the topology has too many tasks.
   */
  readonly subtopologies: ReadonlyMap<string, Subtopology> | undefined;
  /**
   * Partition counts of the source topics and internal topics, by topic name. Empty if `subtopologies` is
   * undefined.
   */
  readonly partitions: ReadonlyMap<string, number>;
  /** The internal topics that do not exist yet. Empty if `subtopologies` is undefined. */
  readonly missing: readonly InternalTopic[];
  /** The reason why tasks cannot be assigned yet, or undefined if they can. */
  readonly notReadyStatus: Status | undefined;
}

/**
 * Maximum number of tasks per group. The limit exists because computing an assignment blocks the event loop,
 * and the result must fit in the group's records.
 */
const MAX_TASKS = 20_000;

/**
 * Caches the result of `configureTopology` until the topic metadata changes, because every heartbeat needs
 * it.
 */
const CONFIGURED_CACHE = new WeakMap<
  Topology,
  { readonly version: object; readonly configured: Configured }
>();

type Configured = ConfiguredTopology | GroupError;

export function configureTopology(topology: Topology, topics: TopicCatalog): Configured {
  const { version } = topics;
  const cached = CONFIGURED_CACHE.get(topology);
  if (cached?.version === version) return cached.configured;
  const configured = configure(topology, topics);
  CONFIGURED_CACHE.set(topology, { version, configured });
  return configured;
}

function configure(topology: Topology, topics: TopicCatalog): Configured {
  const existingCount = (topic: string): number | undefined => topics.topic(topic)?.partitions;
  const metadataHash = hashTopologyTopics(topology, topics);
  const notReady = (notReadyStatus: Status): ConfiguredTopology => ({
    metadataHash,
    subtopologies: undefined,
    partitions: new Map(),
    missing: [],
    notReadyStatus,
  });
  const sources = new Set(topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics));
  const absent = [...sources].filter((topic) => existingCount(topic) === undefined).toSorted();
  if (absent.length > 0)
    return notReady(status('MISSING_SOURCE_TOPICS', `Source topics ${summarizeTopics(absent)} are missing.`));
  const internalPartitions = computeInternalPartitions(topology, existingCount);
  if ('error' in internalPartitions) return internalPartitions;
  if ('statusCode' in internalPartitions) return notReady(internalPartitions);
  const partitions = new Map([...sources].map((topic) => [topic, existingCount(topic) ?? 0]));
  const missing: InternalTopic[] = [];
  for (const topic of listInternalTopics(topology)) {
    const { name } = topic;
    const expected = topic.partitions === 0 ? (internalPartitions.get(name) ?? 0) : topic.partitions;
    const found = existingCount(name);
    if (found === undefined) missing.push({ ...topic, partitions: expected });
    else if (found !== expected)
      return notReady(
        status(
          'INCORRECTLY_PARTITIONED_TOPICS',
          `Existing topic ${name} has different number of partitions: expected ${expected}, found ${found}`,
        ),
      );
    partitions.set(name, expected);
  }
  const names = missing.map(({ name }) => name).toSorted();
  const configured = configureSubtopologies(topology, partitions);
  const tasks = configured.values().reduce((sum, subtopology) => sum + subtopology.tasks, 0);
  if (tasks > MAX_TASKS)
    return notReady(
      status(
        'INCORRECTLY_PARTITIONED_TOPICS',
        `The topology has ${tasks} tasks at the current partition counts, which exceeds the limit of ` +
          `${MAX_TASKS} per group.`,
      ),
    );
  return {
    metadataHash,
    subtopologies: configured,
    partitions,
    missing,
    notReadyStatus:
      names.length === 0
        ? undefined
        : status('MISSING_INTERNAL_TOPICS', `Internal topics are missing: ${summarizeTopics(names)}`),
  };
}

/** Returns the distinct internal topics. */
const listInternalTopics = ({ subtopologies }: Topology): Iterable<InternalTopic> =>
  new Map(
    subtopologies
      .flatMap((subtopology) => [...subtopology.repartitionSourceTopics, ...subtopology.stateChangelogTopics])
      .map((topic) => [topic.name, topic]),
  ).values();

const configureSubtopologies = (
  { subtopologies }: Topology,
  partitions: ReadonlyMap<string, number>,
): ReadonlyMap<string, Subtopology> =>
  new Map(
    subtopologies
      .toSorted((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1))
      .map(({ subtopologyId, sourceTopics, repartitionSourceTopics, stateChangelogTopics }) => {
        const inputTopics = [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)];
        const tasks = largest(inputTopics.map((name) => partitions.get(name) ?? 0));
        return [subtopologyId, { tasks, isStateful: stateChangelogTopics.length > 0 }];
      }),
  );

const MAX_LISTED_TOPICS = 3;

const summarizeTopics = (topics: readonly string[]): string =>
  topics.slice(0, MAX_LISTED_TOPICS).join(', ') +
  (topics.length > MAX_LISTED_TOPICS ? ` and ${topics.length - MAX_LISTED_TOPICS} additional topics` : '');

function hashTopologyTopics(topology: Topology, topics: TopicCatalog): bigint {
  const names = topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics);
  for (const { name } of listInternalTopics(topology)) names.push(name);
  const hashes = new Map<string, bigint>();
  for (const name of names) {
    const hash = topics.hash(name);
    if (hash !== undefined) hashes.set(name, hash);
  }
  return groupHash(hashes);
}

/** Returns a topic's partition count, or undefined if the topic does not exist. */
type PartitionCountLookup = (topic: string) => number | undefined;

/**
 * Returns the partition count of each internal topic.
 * @param existingCount returns the partition count of an existing topic. All source topics must exist.
 */
function computeInternalPartitions(
  topology: Topology,
  existingCount: PartitionCountLookup,
): ReadonlyMap<string, number> | GroupError | Status {
  const resolved = resolveRepartitionTopics(topology, existingCount);
  if ('error' in resolved) return resolved;
  const partitionCount = (topic: string): number => existingCount(topic) ?? resolved.get(topic) ?? 0;
  const isFixedByTopic = new Map(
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
      const commonCount = enforceCopartitioning([...topics], isFixedByTopic, partitionCount);
      if (typeof commonCount !== 'number') return commonCount;
      for (const topic of topics) if (isFixedByTopic.has(topic)) resolved.set(topic, commonCount);
    }
  for (const { subtopologyId, stateChangelogTopics, ...inputs } of topology.subtopologies) {
    const sources = [...inputs.sourceTopics, ...inputs.repartitionSourceTopics.map(({ name }) => name)];
    if (sources.length === 0) return invalid(`No source topics found for subtopology ${subtopologyId}`);
    const tasks = largest(sources.map(partitionCount));
    for (const { name } of stateChangelogTopics) resolved.set(name, tasks);
  }
  return resolved;
}

/**
 * Returns the largest count, or 0 if there is none. It avoids `Math.max(...counts)`, because the array may
 * exceed the limit on call arguments.
 */
const largest = (counts: readonly number[]): number => counts.reduce((max, count) => Math.max(max, count), 0);

const invalid = (text: string): GroupError => groupError('STREAMS_INVALID_TOPOLOGY', text);

function resolveRepartitionTopics(
  { subtopologies }: Topology,
  existingCount: PartitionCountLookup,
): Map<string, number> | GroupError {
  const resolved = new Map<string, number>();
  for (const { repartitionSourceTopics } of subtopologies)
    for (const { name, partitions } of repartitionSourceTopics)
      if (partitions !== 0) resolved.set(name, partitions);
  resolveSinks(subtopologies, existingCount, resolved);
  const hasUnresolvedSink = subtopologies.some(({ repartitionSinkTopics }) =>
    repartitionSinkTopics.some((sink) => !resolved.has(sink)),
  );
  if (hasUnresolvedSink)
    return invalid(
      'Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot be resolved.',
    );
  const allSourcesResolved = subtopologies.every(({ repartitionSourceTopics }) =>
    repartitionSourceTopics.every(({ name }) => resolved.has(name)),
  );
  return allSourcesResolved
    ? resolved
    : invalid(
        'Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used as a sink topic.',
      );
}

/**
 * Derives the partition counts of repartition sink topics from each subtopology's inputs, and adds them to
 * `resolved`.
 *
 * Kafka loops over all subtopologies repeatedly, which takes quadratic time. It resolves a subtopology's
 * sinks as soon as the partition count of one of its inputs is known. This function uses a priority queue to
 * resolve the subtopologies in the same order, but visits each of them only once.
 */
function resolveSinks(
  subtopologies: Topology['subtopologies'],
  existingCount: PartitionCountLookup,
  resolved: Map<string, number>,
): void {
  const readers = new Map<string, number[]>();
  const queue = new PriorityQueue<number>();
  for (const [index, { sourceTopics, repartitionSourceTopics }] of subtopologies.entries()) {
    const exists = (topic: string): boolean => existingCount(topic) !== undefined;
    if (sourceTopics.some(exists) || repartitionSourceTopics.some(({ name }) => resolved.has(name)))
      queue.set(index, index);
    for (const { name } of repartitionSourceTopics) {
      const found = readers.get(name);
      if (found === undefined) readers.set(name, [index]);
      else found.push(index);
    }
  }
  const visited = new Set<number>();
  for (let next = queue.peek(); next !== undefined; next = queue.peek()) {
    const { key: index, priority: order } = next;
    queue.delete(index);
    visited.add(index);
    const { sourceTopics, repartitionSourceTopics, repartitionSinkTopics } = subtopologies[index]!;
    const inputs = [
      ...repartitionSourceTopics.map(({ name }) => resolved.get(name)),
      ...sourceTopics.map(existingCount),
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

/**
 * Returns the partition count that the co-partitioned topics must share, or a status if their counts
 * conflict.
 * @param isFixedByTopic for each repartition topic, whether the application sets its partition count
 */
function enforceCopartitioning(
  topics: readonly string[],
  isFixedByTopic: ReadonlyMap<string, boolean>,
  partitionCount: (topic: string) => number,
): number | Status {
  const mismatchStatus = (text: string): Status => status('INCORRECTLY_PARTITIONED_TOPICS', text);
  const externalTopics = topics.filter((topic) => !isFixedByTopic.has(topic));
  const fixed = topics.filter((topic) => isFixedByTopic.get(topic) === true);
  const [reference] = externalTopics.length > 0 ? externalTopics : fixed;
  if (reference === undefined) return largest(topics.map(partitionCount));
  const partitions = partitionCount(reference);
  if (externalTopics.some((topic) => partitionCount(topic) !== partitions))
    return mismatchStatus(describeMismatch(externalTopics, partitionCount));
  const mismatched = fixed.find((topic) => partitionCount(topic) !== partitions);
  if (mismatched === undefined) return partitions;
  return mismatchStatus(
    externalTopics.length === 0
      ? describeMismatch(topics, partitionCount)
      : `Number of partitions [${partitionCount(mismatched)}] of repartition topic [${mismatched}] doesn't match number of partitions [${partitions}] of the source topic.`,
  );
}

function describeMismatch(topics: readonly string[], partitionCount: (topic: string) => number): string {
  const counts = topics.toSorted().map((topic) => `${topic}=${partitionCount(topic)}`);
  return `Following topics do not have the same number of partitions: [{${counts.join(', ')}}]`;
}
