// Validates CreateTopics, CreatePartitions and DeleteTopics requests. For each topic, it returns a metadata
// change or an error. Topics succeed or fail independently. Error codes, messages and the order of the checks
// match Kafka's. Internal topics and auto-created topics are also created through this code.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { Random } from '@moldau/runtime';
import type { MutationQuota } from '../security/quotas/mutation-quotas.ts';
import type { BrokerConfig } from '../settings/broker-settings.ts';
import { MAX_CONFIGS_PER_RESOURCE } from '../settings/altered-resource.ts';
import { describeTopic, type DescribedConfig } from '../settings/describe-configs.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import { brokerLayers } from '../settings/resolve-config.ts';
import { validateTopicConfigs } from '../settings/validate-topic-configs.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage, PartitionImage } from '../image/image.ts';
import { INTERNAL_TOPICS, METADATA_TOPIC } from '../settings/internal-topics.ts';
import { newTopicId } from './new-id.ts';
import { PartitionLimits } from './partition-limits.ts';
import { validateManualAssignment, newPartition, ReplicaPlacer } from './replica-placement.ts';
import { validateTopicName, unifiedName } from '../image/topic-rules.ts';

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
  readonly config: BrokerConfig;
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
): { readonly changes: readonly MetadataChange[]; readonly response: readonly CreatedTopic[] } {
  context.quota?.begin();
  const creation = new TopicCreation(image, context, topics);
  const response = topics.map((topic): CreatedTopic => {
    const change = creation.create(topic);
    if ('errorCode' in change) {
      return { name: topic.name, ...change };
    }
    return {
      name: topic.name,
      ...SUCCESS,
      topicId: change.id,
      numPartitions: change.partitions.length,
      replicationFactor: (change.partitions[0] as PartitionImage).replicas.length,
      configs: describeTopic(new Map(Object.entries(change.configs)), creation.layers),
    };
  });
  return { changes: context.validateOnly ? [] : creation.created, response };
}

/** Returns the number of partitions that a topic requests. A non-positive count yields the default. */
export function countRequestedPartitions(
  { assignments, numPartitions }: Pick<TopicToCreate, 'assignments' | 'numPartitions'>,
  config: BrokerConfig,
): number {
  if (assignments.length > 0) {
    return assignments.length;
  }
  return numPartitions > 0 ? numPartitions : config.numPartitions;
}

/** The state of one CreateTopics request. */
class TopicCreation {
  readonly created: TopicCreated[] = [];
  readonly layers: ReturnType<typeof brokerLayers>;
  readonly #image: MetadataImage;
  readonly #context: CreateTopicsContext;
  readonly #topicsByName: ReadonlyMap<string, readonly TopicToCreate[]>;
  readonly #placer: ReplicaPlacer;
  readonly #limits: PartitionLimits;
  /** The topics in `created`, keyed by unified name. */
  readonly #createdByUnifiedName = new Map<string, string>();
  readonly #requestError: Outcome | undefined;

  constructor(image: MetadataImage, context: CreateTopicsContext, topics: readonly TopicToCreate[]) {
    this.#image = image;
    this.#context = context;
    this.layers = brokerLayers(image, context.config);
    this.#topicsByName = Map.groupBy(topics, (topic) => topic.name);
    this.#placer = new ReplicaPlacer(image);
    this.#limits = new PartitionLimits(image, context.config);
    this.#requestError = this.#limits.checkRequest(topics.reduce((sum, topic) => sum + this.#partitionCount(topic), 0));
  }

  create(topic: TopicToCreate): TopicCreated | Outcome {
    const error = this.#requestError ?? this.#validateName(topic.name) ?? this.#validateConfigs(topic);
    if (error !== undefined) {
      return error;
    }
    const partitions = topic.assignments.length > 0 ? this.#placeManually(topic) : this.#placeAutomatically(topic);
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
    const createdByUnifiedName = unifiedName(topic.name);
    if (createdByUnifiedName !== undefined) this.#createdByUnifiedName.set(createdByUnifiedName, topic.name);
    return change;
  }

  #validateName(name: string): Outcome | undefined {
    if ((this.#topicsByName.get(name) as readonly TopicToCreate[]).length > 1) {
      return errorOutcome(ErrorCode.INVALID_REQUEST, 'Duplicate topic name.');
    }
    if (name === METADATA_TOPIC) {
      return errorOutcome(ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'Topic authorization failed.');
    }
    if (this.#image.topics.has(name)) {
      return errorOutcome(ErrorCode.TOPIC_ALREADY_EXISTS, `Topic '${name}' already exists.`);
    }
    const nameError = validateTopicName(name);
    if (nameError !== undefined) {
      return errorOutcome(ErrorCode.INVALID_TOPIC_EXCEPTION, nameError);
    }
    // Skip the collision check for internal topics. A client could otherwise block groups by creating a
    // colliding name first.
    if (INTERNAL_TOPICS.has(name)) return undefined;
    const createdByUnifiedName = unifiedName(name) ?? '';
    const colliding = this.#image.topicNamesByUnified.get(createdByUnifiedName) ?? this.#createdByUnifiedName.get(createdByUnifiedName);
    return colliding === undefined
      ? undefined
      : errorOutcome(
          ErrorCode.INVALID_TOPIC_EXCEPTION,
          `Topic '${name}' collides with existing topic: ${colliding}`,
        );
  }

  #validateConfigs({ configs }: TopicToCreate): Outcome | undefined {
    if (configs.length > MAX_CONFIGS_PER_RESOURCE) {
      return errorOutcome(
        ErrorCode.INVALID_CONFIG,
        `A topic can be created with at most ${MAX_CONFIGS_PER_RESOURCE} configs, but ${configs.length} ` + 'were given.',
      );
    }
    const nulls = configs.filter(({ value }) => value === null).map(({ name }) => name);
    if (nulls.length > 0) {
      return errorOutcome(
        ErrorCode.INVALID_CONFIG,
        `Null value not supported for topic configs: ${nulls.join(',')}`,
      );
    }
    const [error] = validateTopicConfigs(
      new Map(configs.map(({ name, value }) => [name, value as string])),
      this.layers,
    );
    return error === undefined ? undefined : errorOutcome(ErrorCode.INVALID_CONFIG, error);
  }

  #partitionCount(topic: TopicToCreate): number {
    return countRequestedPartitions(topic, this.#context.config);
  }

  #placeAutomatically(topic: TopicToCreate): readonly PartitionImage[] | Outcome {
    const { numPartitions, replicationFactor } = topic;
    if (replicationFactor < -1 || replicationFactor === 0) {
      return errorOutcome(
        ErrorCode.INVALID_REPLICATION_FACTOR,
        'Replication factor must be larger than 0, or -1 to use the default value.',
      );
    }
    if (numPartitions < -1 || numPartitions === 0) {
      return errorOutcome(
        ErrorCode.INVALID_PARTITIONS,
        'Number of partitions was set to an invalid non-positive value.',
      );
    }
    const count = this.#partitionCount(topic);
    const defaultFactor = Math.max(
      1,
      Math.min(this.#context.config.defaultReplicationFactor, this.#placer.brokers),
    );
    return (
      this.#limits.checkCapacity(topic.name, count) ??
      this.#placer.place(count, replicationFactor === -1 ? defaultFactor : replicationFactor)
    );
  }

  #placeManually({
    name,
    assignments,
    numPartitions,
    replicationFactor,
  }: TopicToCreate): readonly PartitionImage[] | Outcome {
    if (replicationFactor !== -1) {
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        'A manual partition assignment was specified, but replication factor was not set to -1.',
      );
    }
    if (numPartitions !== -1) {
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        'A manual partition assignment was specified, but numPartitions was not set to -1.',
      );
    }
    const partitions = new Map<number, PartitionImage>();
    for (const { partitionIndex, brokerIds } of assignments) {
      if (partitions.has(partitionIndex)) {
        return errorOutcome(
          ErrorCode.INVALID_REPLICA_ASSIGNMENT,
          `Found multiple manual partition assignments for partition ${partitionIndex}`,
        );
      }
      const error = validateManualAssignment(
        this.#image,
        brokerIds,
        partitions.values().next().value?.replicas.length,
      );
      if (error !== undefined) {
        return error;
      }
      partitions.set(partitionIndex, newPartition(brokerIds));
    }
    const inOrder: PartitionImage[] = [];
    for (let index = 0; index < partitions.size; index += 1) {
      const partition = partitions.get(index);
      if (partition === undefined) {
        return errorOutcome(
          ErrorCode.INVALID_REPLICA_ASSIGNMENT,
          'partitions should be a consecutive 0-based integer sequence',
        );
      }
      inOrder.push(partition);
    }
    return this.#limits.checkCapacity(name, inOrder.length) ?? inOrder;
  }
}
