// Validates ElectLeaders (KIP-460) and AlterPartitionReassignments (KIP-455) requests, and computes their
// metadata changes.
//
// Replicas share their storage, so an unclean election never loses data. An unclean election is needed only
// for a partition without a leader. It does not accept what a failover of PostgreSQL has lost
// (accept-loss.ts).
//
// New replicas are in sync immediately. A reassignment completes as soon as it is committed, so it can never
// be cancelled.
//
//   replicas 0 1, leader 0   -- to 1 2 -->   replicas 1 2, leader 1, new leader epoch
//                            -- to 2 0 -->   replicas 2 0, leader 0 until ElectLeaders makes 2 the leader
//
// Invariants:
// - As in Kafka, a reassignment keeps the leader if it is among the new replicas.
// - As in Kafka, a reassignment increases the leader epoch if the leader changes or any replica is removed.
import { ErrorCode, errorMessage } from '@moldau/protocol';
import { errorOutcome, type Outcome, SUCCESS } from '../../config/outcome.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage, PartitionImage } from '../../metadata-image/image.ts';
import { validateManualAssignment } from './replica-placement.ts';

export const ElectionType = { PREFERRED: 0, UNCLEAN: 1 } as const;

export interface ElectionRequest {
  /** An `ElectionType`. The handler has already rejected other values. */
  readonly electionType: number;
  /** The partitions for which an election is requested. Null means all partitions of all topics. */
  readonly topicPartitions:
    | readonly { readonly topic: string; readonly partitions: readonly number[] }[]
    | null;
}

export interface ElectedTopic {
  readonly topic: string;
  readonly partitionResult: readonly (Outcome & { readonly partitionId: number })[];
}

/**
 * Returns the changes and the response for an ElectLeaders request, for use in `MetadataStore.propose`. As in
 * Kafka, if the request is for all partitions, the response omits the partitions that need no election.
 */
export function electLeaders(
  image: MetadataImage,
  { electionType, topicPartitions }: ElectionRequest,
): { readonly changes: readonly MetadataChange[]; readonly response: readonly ElectedTopic[] } {
  const changes: MetadataChange[] = [];
  const requested =
    topicPartitions ??
    [...image.topics.values()].map(({ name, partitions }) => ({
      topic: name,
      partitions: [...partitions.keys()],
    }));
  const response = requested.map(({ topic, partitions }): ElectedTopic => {
    const results = [...new Set(partitions)].map((partitionId) => {
      const elected = elect(image, topic, partitionId, electionType);
      if ('errorCode' in elected) {
        return { partitionId, ...elected };
      }
      changes.push({ kind: 'partition-changed', topic, partition: partitionId, state: elected });
      return { partitionId, ...SUCCESS };
    });
    return {
      topic,
      partitionResult:
        topicPartitions === null
          ? results.filter(({ errorCode }) => errorCode !== ErrorCode.ELECTION_NOT_NEEDED)
          : results,
    };
  });
  return { changes, response };
}

function elect(
  image: MetadataImage,
  topic: string,
  index: number,
  electionType: number,
): PartitionImage | Outcome {
  const found = image.topics.get(topic);
  if (found === undefined) {
    return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `No such topic as ${topic}`);
  }
  const partition = found.partitions[index];
  if (partition === undefined) {
    return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `No such partition as ${topic}-${index}`);
  }
  const preferred = partition.replicas[0] as number;
  if (electionType === ElectionType.PREFERRED ? partition.leader === preferred : partition.leader !== -1) {
    return toOutcome(ErrorCode.ELECTION_NOT_NEEDED);
  }
  const leader =
    electionType === ElectionType.PREFERRED
      ? partition.isr.find((id) => id === preferred)
      : partition.replicas.find((id) => image.brokers.has(id));
  if (leader === undefined) {
    return toOutcome(
      electionType === ElectionType.PREFERRED
        ? ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE
        : ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE,
    );
  }
  const isr = partition.isr.includes(leader) ? partition.isr : [leader];
  return { ...partition, leader, leaderEpoch: partition.leaderEpoch + 1, isr };
}

function toOutcome(code: ErrorCode): Outcome {
  return errorOutcome(code, errorMessage(code));
}

export interface ReassignmentRequest {
  /** If false, the replication factor must not change (KIP-860). */
  readonly allowReplicationFactorChange: boolean;
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: readonly {
      readonly partitionIndex: number;
      /** The new replicas, or null to cancel a reassignment in progress. */
      readonly replicas: readonly number[] | null;
    }[];
  }[];
}

export interface ReassignedTopic {
  readonly name: string;
  readonly partitions: readonly (Outcome & { readonly partitionIndex: number })[];
}

/**
 * Returns the changes and the response for a reassignment request, for use in `MetadataStore.propose`.
 * Partitions succeed or fail independently. If a partition is listed twice, the second entry applies to the
 * result of the first.
 */
export function reassignPartitions(
  image: MetadataImage,
  { topics, allowReplicationFactorChange }: ReassignmentRequest,
): { readonly changes: readonly MetadataChange[]; readonly response: readonly ReassignedTopic[] } {
  const changes: MetadataChange[] = [];
  const seen = new Map<string, PartitionImage>();
  const response = topics.map(({ name, partitions }): ReassignedTopic => ({
    name,
    partitions: partitions.map(({ partitionIndex, replicas }) => {
      const key = `${name}:${partitionIndex}`;
      const current = seen.get(key) ?? image.topics.get(name)?.partitions[partitionIndex];
      if (current === undefined) {
        return { partitionIndex, ...unknownPartitionError(image, name, partitionIndex) };
      }
      const next = reassign(image, current, replicas, allowReplicationFactorChange);
      if ('errorCode' in next) {
        return { partitionIndex, ...next };
      }
      if (next !== current) {
        seen.set(key, next);
        changes.push({ kind: 'partition-changed', topic: name, partition: partitionIndex, state: next });
      }
      return { partitionIndex, ...SUCCESS };
    }),
  }));
  return { changes, response };
}

function reassign(
  image: MetadataImage,
  current: PartitionImage,
  replicas: readonly number[] | null,
  allowReplicationFactorChange: boolean,
): PartitionImage | Outcome {
  if (replicas === null) {
    return errorOutcome(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, null);
  }
  const error = validateManualAssignment(image, replicas, undefined);
  if (error !== undefined) {
    return error;
  }
  if (!allowReplicationFactorChange && replicas.length !== current.replicas.length) {
    return errorOutcome(
      ErrorCode.INVALID_REPLICATION_FACTOR,
      `The replication factor is changed from ${current.replicas.length} to ${replicas.length}`,
    );
  }
  return withReplicas(current, replicas);
}

function withReplicas(current: PartitionImage, replicas: readonly number[]): PartitionImage {
  const same =
    replicas.length === current.replicas.length &&
    replicas.every((id, index) => id === current.replicas[index]);
  if (same) {
    return current;
  }
  const leader = replicas.includes(current.leader) ? current.leader : (replicas[0] as number);
  const replicaRemoved = current.replicas.some((id) => !replicas.includes(id));
  const bumpEpoch = replicaRemoved || leader !== current.leader;
  return { leader, leaderEpoch: current.leaderEpoch + (bumpEpoch ? 1 : 0), replicas, isr: replicas };
}

function unknownPartitionError(image: MetadataImage, topic: string, partition: number): Outcome {
  return errorOutcome(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    image.topics.has(topic)
      ? `Unable to find partition ${topic}:${partition}.`
      : `Unable to find a topic named ${topic}.`,
  );
}
