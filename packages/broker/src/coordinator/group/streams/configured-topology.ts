// Resolves a Kafka Streams topology against the existing topics. Determines the number of tasks per
// subtopology and the internal topics that must be created.
import type { GroupError } from '../consumer/consumer-answer.ts';
import { groupHash } from '../consumer/topic-hash.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import type { Topology } from './streams-group.ts';
import { status, type Status } from './streams-status.ts';
import { largest, computeInternalPartitions } from './topic-partitions.ts';

/** A repartition or changelog topic, which the broker creates for the application. */
export interface InternalTopic {
  readonly name: string;
  readonly partitions: number;
  /** 0 selects the broker's default. */
  readonly replicationFactor: number;
  readonly topicConfigs: readonly { readonly key: string; readonly value: string }[];
}

export interface Subtopology {
  readonly tasks: number;
  /** Only stateful subtopologies get standby tasks. */
  readonly isStateful: boolean;
}

export interface ConfiguredTopology {
  /** Hash of the metadata of all topics that the topology uses. */
  readonly metadataHash: bigint;
  /** Sorted by subtopology ID. Undefined if source topics are missing or partition counts conflict. */
  readonly subtopologies: ReadonlyMap<string, Subtopology> | undefined;
  /** Partition counts of the source topics and internal topics. */
  readonly partitions: ReadonlyMap<string, number>;
  readonly missing: readonly InternalTopic[];
  /** Set if tasks cannot be assigned yet. */
  readonly notReadyStatus: Status | undefined;
}

/**
 * Maximum number of tasks per group. Assignment blocks the event loop, and the result must fit in the group's
 * records.
 */
const MAX_TASKS = 20_000;

/** Every heartbeat needs the result, so it is cached until the topic metadata changes. */
const CONFIGURED_CACHE = new WeakMap<Topology, { readonly version: object; readonly configured: Configured }>();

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
  const existing = (topic: string): number | undefined => topics.topic(topic)?.partitions;
  const metadataHash = hashTopologyTopics(topology, topics);
  const notReady = (notReadyStatus: Status): ConfiguredTopology => ({
    metadataHash,
    subtopologies: undefined,
    partitions: new Map(),
    missing: [],
    notReadyStatus,
  });
  const sources = new Set(topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics));
  const absent = [...sources].filter((topic) => existing(topic) === undefined).toSorted();
  if (absent.length > 0)
    return notReady(status('MISSING_SOURCE_TOPICS', `Source topics ${summarizeTopics(absent)} are missing.`));
  const internalPartitions = computeInternalPartitions(topology, existing);
  if ('error' in internalPartitions) return internalPartitions;
  if ('statusCode' in internalPartitions) return notReady(internalPartitions);
  const partitions = new Map([...sources].map((topic) => [topic, existing(topic) ?? 0]));
  const missing: InternalTopic[] = [];
  for (const topic of listInternalTopics(topology)) {
    const { name } = topic;
    const expected = topic.partitions === 0 ? (internalPartitions.get(name) ?? 0) : topic.partitions;
    const found = existing(name);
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
        `The topology has ${tasks} tasks at the current partition counts, which exceeds the limit of ` + `${MAX_TASKS} per group.`,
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
