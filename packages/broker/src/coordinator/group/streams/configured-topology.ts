// Resolves a Kafka Streams topology against the existing topics. Determines the number of tasks per
// subtopology and the internal topics that must be created.
import type { Refusal } from '../consumer/consumer-answer.ts';
import { groupHash } from '../consumer/topic-hash.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import type { Topology } from './streams-group.ts';
import { status, type Status } from './streams-status.ts';
import { largest, partitionsOfTopics } from './topic-partitions.ts';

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
  readonly problem: Status | undefined;
}

/**
 * Maximum number of tasks per group. Assignment blocks the event loop, and the result must fit in the group's
 * records.
 */
const MAX_TASKS = 20_000;

/** Every heartbeat needs the result, so it is cached until the topic metadata changes. */
const KNOWN = new WeakMap<Topology, { readonly version: object; readonly configured: Configured }>();

type Configured = ConfiguredTopology | Refusal;

export function configureTopology(topology: Topology, topics: TopicCatalog): Configured {
  const { version } = topics;
  const known = KNOWN.get(topology);
  if (known?.version === version) return known.configured;
  const configured = configure(topology, topics);
  KNOWN.set(topology, { version, configured });
  return configured;
}

function configure(topology: Topology, topics: TopicCatalog): Configured {
  const existing = (topic: string): number | undefined => topics.topic(topic)?.partitions;
  const metadataHash = hashOfTopics(topology, topics);
  const unfit = (problem: Status): ConfiguredTopology => ({
    metadataHash,
    subtopologies: undefined,
    partitions: new Map(),
    missing: [],
    problem,
  });
  const sources = new Set(topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics));
  const absent = [...sources].filter((topic) => existing(topic) === undefined).toSorted();
  if (absent.length > 0)
    return unfit(status('MISSING_SOURCE_TOPICS', `Source topics ${summaryOf(absent)} are missing.`));
  const decided = partitionsOfTopics(topology, existing);
  if ('error' in decided) return decided;
  if ('statusCode' in decided) return unfit(decided);
  const partitions = new Map([...sources].map((topic) => [topic, existing(topic) ?? 0]));
  const missing: InternalTopic[] = [];
  for (const topic of internalTopicsOf(topology)) {
    const { name } = topic;
    const wanted = topic.partitions === 0 ? (decided.get(name) ?? 0) : topic.partitions;
    const found = existing(name);
    if (found === undefined) missing.push({ ...topic, partitions: wanted });
    else if (found !== wanted)
      return unfit(
        status(
          'INCORRECTLY_PARTITIONED_TOPICS',
          `Existing topic ${name} has different number of partitions: expected ${wanted}, found ${found}`,
        ),
      );
    partitions.set(name, wanted);
  }
  const names = missing.map(({ name }) => name).toSorted();
  const configured = subtopologiesOf(topology, partitions);
  const tasks = configured.values().reduce((sum, one) => sum + one.tasks, 0);
  if (tasks > MAX_TASKS)
    return unfit(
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
    problem:
      names.length === 0
        ? undefined
        : status('MISSING_INTERNAL_TOPICS', `Internal topics are missing: ${summaryOf(names)}`),
  };
}

/** Returns the distinct internal topics. */
const internalTopicsOf = ({ subtopologies }: Topology): Iterable<InternalTopic> =>
  new Map(
    subtopologies
      .flatMap((part) => [...part.repartitionSourceTopics, ...part.stateChangelogTopics])
      .map((topic) => [topic.name, topic]),
  ).values();

const subtopologiesOf = (
  { subtopologies }: Topology,
  partitions: ReadonlyMap<string, number>,
): ReadonlyMap<string, Subtopology> =>
  new Map(
    subtopologies
      .toSorted((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1))
      .map(({ subtopologyId, sourceTopics, repartitionSourceTopics, stateChangelogTopics }) => {
        const reads = [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)];
        const tasks = largest(reads.map((name) => partitions.get(name) ?? 0));
        return [subtopologyId, { tasks, isStateful: stateChangelogTopics.length > 0 }];
      }),
  );

const SHOWN = 3;

const summaryOf = (topics: readonly string[]): string =>
  topics.slice(0, SHOWN).join(', ') +
  (topics.length > SHOWN ? ` and ${topics.length - SHOWN} additional topics` : '');

function hashOfTopics(topology: Topology, topics: TopicCatalog): bigint {
  const names = topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics);
  for (const { name } of internalTopicsOf(topology)) names.push(name);
  const hashes = new Map<string, bigint>();
  for (const name of names) {
    const hash = topics.hash(name);
    if (hash !== undefined) hashes.set(name, hash);
  }
  return groupHash(hashes);
}
