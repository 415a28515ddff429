// Validates ElectLeaders (KIP-460) and AlterPartitionReassignments (KIP-455) requests.
//
// Replicas share their storage, so an unclean election never loses data. It is needed only for a partition
// without a leader.
import { errorMessage, ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage, PartitionImage } from '../image/image.ts';

export const ElectionType = { PREFERRED: 0, UNCLEAN: 1 } as const;

export interface ElectionRequest {
  /** An `ElectionType`. The handler has already rejected other values. */
  readonly electionType: number;
  /** Null means all partitions of all topics. */
  readonly topicPartitions:
    | readonly { readonly topic: string; readonly partitions: readonly number[] }[]
    | null;
}

export interface ElectedTopic {
  readonly topic: string;
  readonly partitionResult: readonly (Outcome & { readonly partitionId: number })[];
}

/**
 * A proposal for `MetadataStore.propose`. As in Kafka, a request for all partitions omits those that need no
 * election from the response.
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
