// Validates CreatePartitions requests. The partition count can only grow, because removing a partition would
// lose its records and remap keys.
import { errorMessage, ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { MutationQuota } from '../security/quotas/mutation-quotas.ts';
import type { BrokerConfig } from '../settings/broker-settings.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage, PartitionImage } from '../image/image.ts';
import { PartitionLimits } from './partition-limits.ts';
import { validateManualAssignment, newPartition, ReplicaPlacer } from './replica-placement.ts';

/** One topic of the request. */
export interface PartitionsToAdd {
  readonly name: string;
  /** The new total partition count. */
  readonly count: number;
  /** The replicas of each new partition, or null for automatic placement. */
  readonly assignments: readonly { readonly brokerIds: readonly number[] }[] | null;
}

export interface AddPartitionsContext {
  readonly config: BrokerConfig;
  readonly validateOnly: boolean;
  /** The client's controller mutation quota, if any. Each new partition is charged to it. */
  readonly quota?: MutationQuota | undefined;
}

export interface AddedPartitions extends Outcome {
  readonly name: string;
}

/** A proposal for `MetadataStore.propose`. Results are in request order. */
export function addPartitions(
  image: MetadataImage,
  topics: readonly PartitionsToAdd[],
  { config, validateOnly, quota }: AddPartitionsContext,
): { readonly changes: readonly MetadataChange[]; readonly response: readonly AddedPartitions[] } {
  quota?.begin();
  const changes: MetadataChange[] = [];
  const placer = new ReplicaPlacer(image);
  const limits = new PartitionLimits(image, config);
  const tooLarge = limits.checkRequest(countAddedPartitions(image, topics));
  const entriesByName = Map.groupBy(topics, ({ name }) => name);
  const response = topics.map((topic): AddedPartitions => {
    const { name } = topic;
    if ((entriesByName.get(name) as unknown[]).length > 1) {
      return { name, ...errorOutcome(ErrorCode.INVALID_REQUEST, 'Duplicate topic name.') };
    }
    const partitions = tooLarge ?? planNewPartitions(image, topic, placer, limits);
    if ('errorCode' in partitions) {
      return { name, ...partitions };
    }
    const exceeded = quota?.take(partitions.length);
    if (exceeded !== undefined) {
      return { name, ...exceeded };
    }
    limits.add(partitions.length);
    changes.push({ kind: 'partitions-added', topic: name, partitions });
    return { name, ...SUCCESS };
  });
  return { changes: validateOnly ? [] : changes, response };
}

function planNewPartitions(
  image: MetadataImage,
  { name, count, assignments }: PartitionsToAdd,
  placer: ReplicaPlacer,
  limits: PartitionLimits,
): readonly PartitionImage[] | Outcome {
  const topic = image.topics.get(name);
  if (topic === undefined) {
    return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, errorMessage(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION));
  }
  const current = topic.partitions.length;
  if (count === current) {
    return errorOutcome(ErrorCode.INVALID_PARTITIONS, `Topic already has ${current} partition(s).`);
  }
  if (count < current) {
    return errorOutcome(
      ErrorCode.INVALID_PARTITIONS,
      `The topic ${name} currently has ${current} partition(s); ${count} would not be an increase. Partitions can only be added: removing one would lose its records.`,
    );
  }
  if (topic.internal) {
    return errorOutcome(
      ErrorCode.INVALID_PARTITIONS,
      `The partition count of ${name} cannot be changed, because its keys are distributed by hash.`,
    );
  }
  const replicationFactor = (topic.partitions[0] as PartitionImage).replicas.length;
  const added = count - current;
  if (assignments === null) {
    return limits.checkCapacity(name, added) ?? placer.place(added, Math.min(replicationFactor, placer.brokers), current);
  }
  if (assignments.length !== added) {
    return errorOutcome(
      ErrorCode.INVALID_REPLICA_ASSIGNMENT,
      `Attempted to add ${added} additional partition(s), but only ${assignments.length} assignment(s) were specified.`,
    );
  }
  for (const { brokerIds } of assignments) {
    const error = validateManualAssignment(image, brokerIds, replicationFactor);
    if (error !== undefined) {
      return error;
    }
  }
  return limits.checkCapacity(name, added) ?? assignments.map(({ brokerIds }) => newPartition(brokerIds));
}

/** Returns the total number of partitions that the request would add. */
export function countAddedPartitions(
  image: MetadataImage,
  topics: readonly Pick<PartitionsToAdd, 'name' | 'count'>[],
): number {
  return topics.reduce(
    (sum, { name, count }) => sum + Math.max(0, count - (image.topics.get(name)?.partitions.length ?? 0)),
    0,
  );
}
