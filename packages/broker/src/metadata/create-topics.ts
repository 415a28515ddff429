// Validates CreateTopics, CreatePartitions and DeleteTopics requests. For each topic, it returns a metadata
// change or an error. Topics succeed or fail independently. Error codes, messages and the order of the checks
// match Kafka's. Internal topics and auto-created topics are also created through this code.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { Random } from '@moldau/runtime';
import type { MutationQuota } from '../security/quotas/mutation-quotas.ts';
import type { BrokerSettings } from '../settings/broker-settings.ts';
import { MAX_CONFIGS_PER_RESOURCE } from '../settings/altered-resource.ts';
import { describeTopic, type DescribedConfig } from '../settings/describe-configs.ts';
import { refusal, SUCCESS, type Outcome } from '../settings/outcome.ts';
import { brokerLayers } from '../settings/resolve-config.ts';
import { topicConfigProblems } from '../settings/validate-topic-configs.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage, PartitionImage } from '../image/image.ts';
import { INTERNAL_TOPICS, METADATA_TOPIC } from '../settings/internal-topics.ts';
import { newTopicId } from './new-id.ts';
import { PartitionLimits } from './partition-limits.ts';
import { manualAssignmentProblem, newPartition, ReplicaPlacer } from './replica-placement.ts';
import { topicNameProblem, unifiedName } from '../image/topic-rules.ts';

/** One topic of the request. */
export interface TopicToCreate {
  readonly name: string;
  /** -1 means `num.partitions`, or the number of manual assignments. */
  readonly numPartitions: number;
  /** -1 means `default.replication.factor`, or the size of the manual assignments. */
  readonly replicationFactor: number;
  readonly assignments: readonly { readonly partitionIndex: number; readonly brokerIds: readonly number[] }[];
  readonly configs: readonly { readonly name: string; readonly value: string | null }[];
}

export interface CreateTopicsContext {
  readonly settings: BrokerSettings;
  readonly random: Random;
  readonly validateOnly: boolean;
  /** The client's controller mutation quota, if any. Each new partition is charged to it. */
  readonly quota?: MutationQuota | undefined;
}

export type CreatedTopic = Outcome & {
  readonly name: string;
  /** This and the following fields are set on success, including with `validateOnly`. */
  readonly topicId?: string;
  readonly numPartitions?: number;
  readonly replicationFactor?: number;
  readonly configs?: readonly DescribedConfig[];
};

type TopicCreated = Extract<MetadataChange, { kind: 'topic-created' }>;

/** A proposal for `MetadataStore.propose`. Results are in request order. */
export function createTopics(
  image: MetadataImage,
  topics: readonly TopicToCreate[],
  context: CreateTopicsContext,
): { readonly changes: readonly MetadataChange[]; readonly answer: readonly CreatedTopic[] } {
  context.quota?.begin();
  const run = new Creation(image, context, topics);
  const answer = topics.map((topic): CreatedTopic => {
    const change = run.create(topic);
    if ('errorCode' in change) {
      return { name: topic.name, ...change };
    }
    return {
      name: topic.name,
      ...SUCCESS,
      topicId: change.id,
      numPartitions: change.partitions.length,
      replicationFactor: (change.partitions[0] as PartitionImage).replicas.length,
      configs: describeTopic(new Map(Object.entries(change.configs)), run.layers),
    };
  });
  return { changes: context.validateOnly ? [] : run.created, answer };
}

/** Returns the number of partitions that a topic requests. A non-positive count yields the default. */
export function askedPartitions(
  { assignments, numPartitions }: Pick<TopicToCreate, 'assignments' | 'numPartitions'>,
  settings: BrokerSettings,
): number {
  if (assignments.length > 0) {
    return assignments.length;
  }
  return numPartitions > 0 ? numPartitions : settings.numPartitions;
}

/** The state of one CreateTopics request. */
class Creation {
  readonly created: TopicCreated[] = [];
  readonly layers: ReturnType<typeof brokerLayers>;
  readonly #image: MetadataImage;
  readonly #context: CreateTopicsContext;
  readonly #names: ReadonlyMap<string, readonly TopicToCreate[]>;
  readonly #placer: ReplicaPlacer;
  readonly #limits: PartitionLimits;
  /** The topics in `created`, keyed by unified name. */
  readonly #unified = new Map<string, string>();
  readonly #tooLarge: Outcome | undefined;

  constructor(image: MetadataImage, context: CreateTopicsContext, topics: readonly TopicToCreate[]) {
    this.#image = image;
    this.#context = context;
    this.layers = brokerLayers(image, context.settings);
    this.#names = Map.groupBy(topics, (topic) => topic.name);
    this.#placer = new ReplicaPlacer(image);
    this.#limits = new PartitionLimits(image, context.settings);
    this.#tooLarge = this.#limits.requestProblem(topics.reduce((sum, topic) => sum + this.#asked(topic), 0));
  }

  create(topic: TopicToCreate): TopicCreated | Outcome {
    const problem = this.#tooLarge ?? this.#nameProblem(topic.name) ?? this.#configProblem(topic);
    if (problem !== undefined) {
      return problem;
    }
    const partitions = topic.assignments.length > 0 ? this.#assigned(topic) : this.#placed(topic);
    if ('errorCode' in partitions) {
      return partitions;
    }
    const exceeded = this.#context.quota?.take(partitions.length);
    if (exceeded !== undefined) {
      return exceeded;
    }
    this.#limits.add(partitions.length);
    const change: TopicCreated = {
      kind: 'topic-created',
      name: topic.name,
      id: newTopicId(this.#context.random),
      internal: INTERNAL_TOPICS.has(topic.name),
      partitions,
      configs: Object.fromEntries(topic.configs.map(({ name, value }) => [name, value as string])),
    };
    this.created.push(change);
    const unified = unifiedName(topic.name);
    if (unified !== undefined) this.#unified.set(unified, topic.name);
    return change;
  }

  #nameProblem(name: string): Outcome | undefined {
    if ((this.#names.get(name) as readonly TopicToCreate[]).length > 1) {
      return refusal(ErrorCode.INVALID_REQUEST, 'Duplicate topic name.');
    }
    if (name === METADATA_TOPIC) {
      return refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'Topic authorization failed.');
    }
    if (this.#image.topics.has(name)) {
      return refusal(ErrorCode.TOPIC_ALREADY_EXISTS, `Topic '${name}' already exists.`);
    }
    const illegal = topicNameProblem(name);
    if (illegal !== undefined) {
      return refusal(ErrorCode.INVALID_TOPIC_EXCEPTION, illegal);
    }
    // Skip the collision check for internal topics. A client could otherwise block groups by creating a
    // colliding name first.
    if (INTERNAL_TOPICS.has(name)) return undefined;
    const unified = unifiedName(name) ?? '';
    const colliding = this.#image.topicNamesByUnified.get(unified) ?? this.#unified.get(unified);
    return colliding === undefined
      ? undefined
      : refusal(
          ErrorCode.INVALID_TOPIC_EXCEPTION,
          `Topic '${name}' collides with existing topic: ${colliding}`,
        );
  }

  #configProblem({ configs }: TopicToCreate): Outcome | undefined {
    if (configs.length > MAX_CONFIGS_PER_RESOURCE) {
      return refusal(
        ErrorCode.INVALID_CONFIG,
        `A topic can be created with at most ${MAX_CONFIGS_PER_RESOURCE} configs, but ${configs.length} ` + 'were given.',
      );
    }
    const nulls = configs.filter(({ value }) => value === null).map(({ name }) => name);
    if (nulls.length > 0) {
      return refusal(
        ErrorCode.INVALID_CONFIG,
        `Null value not supported for topic configs: ${nulls.join(',')}`,
      );
    }
    const [problem] = topicConfigProblems(
      new Map(configs.map(({ name, value }) => [name, value as string])),
      this.layers,
    );
    return problem === undefined ? undefined : refusal(ErrorCode.INVALID_CONFIG, problem);
  }

  #asked(topic: TopicToCreate): number {
    return askedPartitions(topic, this.#context.settings);
  }

  #placed(topic: TopicToCreate): readonly PartitionImage[] | Outcome {
    const { numPartitions, replicationFactor } = topic;
    if (replicationFactor < -1 || replicationFactor === 0) {
      return refusal(
        ErrorCode.INVALID_REPLICATION_FACTOR,
        'Replication factor must be larger than 0, or -1 to use the default value.',
      );
    }
    if (numPartitions < -1 || numPartitions === 0) {
      return refusal(
        ErrorCode.INVALID_PARTITIONS,
        'Number of partitions was set to an invalid non-positive value.',
      );
    }
    const count = this.#asked(topic);
    const usual = Math.max(
      1,
      Math.min(this.#context.settings.defaultReplicationFactor, this.#placer.brokers),
    );
    return (
      this.#limits.problem(topic.name, count) ??
      this.#placer.place(count, replicationFactor === -1 ? usual : replicationFactor)
    );
  }

  #assigned({
    name,
    assignments,
    numPartitions,
    replicationFactor,
  }: TopicToCreate): readonly PartitionImage[] | Outcome {
    if (replicationFactor !== -1) {
      return refusal(
        ErrorCode.INVALID_REQUEST,
        'A manual partition assignment was specified, but replication factor was not set to -1.',
      );
    }
    if (numPartitions !== -1) {
      return refusal(
        ErrorCode.INVALID_REQUEST,
        'A manual partition assignment was specified, but numPartitions was not set to -1.',
      );
    }
    const partitions = new Map<number, PartitionImage>();
    for (const { partitionIndex, brokerIds } of assignments) {
      if (partitions.has(partitionIndex)) {
        return refusal(
          ErrorCode.INVALID_REPLICA_ASSIGNMENT,
          `Found multiple manual partition assignments for partition ${partitionIndex}`,
        );
      }
      const problem = manualAssignmentProblem(
        this.#image,
        brokerIds,
        partitions.values().next().value?.replicas.length,
      );
      if (problem !== undefined) {
        return problem;
      }
      partitions.set(partitionIndex, newPartition(brokerIds));
    }
    const inOrder: PartitionImage[] = [];
    for (let index = 0; index < partitions.size; index += 1) {
      const partition = partitions.get(index);
      if (partition === undefined) {
        return refusal(
          ErrorCode.INVALID_REPLICA_ASSIGNMENT,
          'partitions should be a consecutive 0-based integer sequence',
        );
      }
      inOrder.push(partition);
    }
    return this.#limits.problem(name, inOrder.length) ?? inOrder;
  }
}
