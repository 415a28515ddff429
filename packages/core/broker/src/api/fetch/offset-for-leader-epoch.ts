// OffsetForLeaderEpoch (KIP-101, KIP-320): returns the end offset of a leader epoch. Consumers use it to
// detect truncation.
import { ErrorCode } from '@moldau/protocol';
import {
  newEpochEndOffset,
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
  type EpochEndOffset,
  type OffsetForLeaderEpochRequest,
  type OffsetForLeaderEpochResponse,
  type OffsetForLeaderPartition,
} from '@moldau/protocol/messages/offset-for-leader-epoch';
import { AclOperation } from '@moldau/protocol/acls';
import { defineApi } from '../define-api.ts';
import { splitByAccess } from '../guard.ts';
import { checkLeaderEpoch, findLeaderPartition } from '../leader-partition.ts';
import type { BrokerContext } from '../context.ts';

export const offsetForLeaderEpoch = defineApi<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse>({
  request: offsetForLeaderEpochRequest,
  response: offsetForLeaderEpochResponse,
  guard(acl, request) {
    // In Kafka, followers also send this request, so CLUSTER_ACTION gives access to every topic.
    const isBroker = acl.allowsCluster(AclOperation.CLUSTER_ACTION);
    const { allowed, denied } = splitByAccess(
      request.topics,
      ({ topic }) => isBroker || acl.allowsTopic(AclOperation.DESCRIBE, topic),
    );
    const denials = denied.map(({ topic, partitions }) =>
      newOffsetForLeaderTopicResult({
        topic,
        partitions: partitions.map(({ partition }) =>
          newEpochEndOffset({ partition, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
        ),
      }),
    );
    return {
      allowed: { ...request, topics: allowed },
      finish: ({ topics }) => void topics.push(...denials),
    };
  },
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['topic'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partition'] },
    ],
    size: 500,
  },
  handle(broker, _context, request) {
    return newOffsetForLeaderEpochResponse({
      topics: request.topics.map((topic) =>
        newOffsetForLeaderTopicResult({
          topic: topic.topic,
          partitions: topic.partitions.map((requested) => findEpochEndOffset(broker, topic.topic, requested)),
        }),
      ),
    });
  },
});

function findEpochEndOffset(
  broker: BrokerContext,
  topic: string,
  requested: OffsetForLeaderPartition,
): EpochEndOffset {
  const resolved = findLeaderPartition(broker, topic, requested.partition);
  const error =
    resolved.partition === undefined
      ? resolved.error
      : checkLeaderEpoch(requested.currentLeaderEpoch, resolved.image.leaderEpoch);
  if (resolved.partition === undefined || error !== ErrorCode.NONE)
    return newEpochEndOffset({ partition: requested.partition, errorCode: error });
  // The current epoch ends at the high watermark.
  if (requested.leaderEpoch === resolved.image.leaderEpoch) {
    return newEpochEndOffset({
      partition: requested.partition,
      leaderEpoch: requested.leaderEpoch,
      endOffset: resolved.partition.highWatermark,
    });
  }
  const { log, highWatermark } = resolved.partition;
  // Kafka registers an epoch when its leader is elected, whereas Moldau's log knows only the epochs that have
  // records. For an epoch that began after the last record was written, the broker therefore reports the high
  // watermark as the end offset. After data loss, a consumer uses this end offset to find where the log was
  // truncated (KIP-320).
  const isAfterLastRecord =
    requested.leaderEpoch > (log.latestEpoch ?? -1) && requested.leaderEpoch < resolved.image.leaderEpoch;
  const epochEnd = isAfterLastRecord
    ? { epoch: log.latestEpoch ?? requested.leaderEpoch, endOffset: highWatermark }
    : log.endOffsetForEpoch(requested.leaderEpoch);
  return newEpochEndOffset({
    partition: requested.partition,
    leaderEpoch: epochEnd?.epoch ?? -1,
    endOffset: epochEnd?.endOffset ?? -1,
  });
}
