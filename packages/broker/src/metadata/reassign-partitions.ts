// Validates AlterPartitionReassignments requests (KIP-455). Brokers share their storage, so new replicas are
// in sync immediately. A reassignment completes as soon as it is committed, and there is never one to cancel.
//
//   replicas 0 1, leader 0   -- to 1 2 -->   replicas 1 2, leader 1, new leader epoch
//                            -- to 2 0 -->   replicas 2 0, leader 0; ElectLeaders moves it to 2
//
// Invariants, as in Kafka:
// - The leader stays if it is among the new replicas.
// - The leader epoch increases if the leader changes or any replica is removed.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage, PartitionImage } from '../image/image.ts';
import { validateManualAssignment } from './replica-placement.ts';

export interface ReassignmentRequest {
  /** If false, the replication factor must not change (KIP-860). */
  readonly allowReplicationFactorChange: boolean;
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: readonly {
      readonly partitionIndex: number;
      /** Null cancels a reassignment in progress. */
      readonly replicas: readonly number[] | null;
    }[];
  }[];
}

export interface ReassignedTopic {
  readonly name: string;
  readonly partitions: readonly (Outcome & { readonly partitionIndex: number })[];
}

/**
 * A proposal for `MetadataStore.propose`. Partitions succeed or fail independently. If a partition is listed
 * twice, the second entry applies to the result of the first.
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
