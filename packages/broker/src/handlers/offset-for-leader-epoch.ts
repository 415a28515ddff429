// OffsetForLeaderEpoch (KIP-101, KIP-320): returns the end offset of a leader epoch. Consumers use it to
// detect truncation.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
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
} from '@moldau/protocol/generated/offset-for-leader-epoch.ts';
import { AclOperation } from '../image/acl-binding.ts';
import { split, type Guard } from './access/guard.ts';
import { leaderEpochError, ledPartition } from './led-partition.ts';
import { defineApi, type Services } from './services.ts';

const offsetForLeaderEpochGuard: Guard<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse> = (
  asking,
  request,
) => {
// In Kafka, followers send this request too, for any topic.
const isBroker = asking.cluster(AclOperation.CLUSTER_ACTION);
  const { kept, refused } = split(
    request.topics,
    ({ topic }) => isBroker || asking.topic(AclOperation.DESCRIBE, topic),
  );
  const refusals = refused.map(({ topic, partitions }) =>
    newOffsetForLeaderTopicResult({
      topic,
      partitions: partitions.map(({ partition }) => newEpochEndOffset({ partition, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED })),
    }),
  );
  return {
    allowed: { ...request, topics: kept },
    finish: ({ topics }) => void topics.push(...refusals),
  };
};

export const offsetForLeaderEpoch = defineApi<OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse>({
  request: offsetForLeaderEpochRequest,
  response: offsetForLeaderEpochResponse,
guard: offsetForLeaderEpochGuard,
  pieces: {
    levels: [
      { asked: 'topics', answered: 'topics', by: ['topic'] },
      { asked: 'partitions', answered: 'partitions', by: ['partition'] },
    ],
    size: 500,
  },
  handle(services, _context, request) {
    return newOffsetForLeaderEpochResponse({
      topics: request.topics.map((topic) =>
        newOffsetForLeaderTopicResult({
          topic: topic.topic,
          partitions: topic.partitions.map((asked) => endOffset(services, topic.topic, asked)),
        }),
      ),
    });
  },
});

function endOffset(services: Services, topic: string, asked: OffsetForLeaderPartition): EpochEndOffset {
  const led = ledPartition(services, topic, asked.partition);
  const error =
    led.partition === undefined
      ? led.error
      : leaderEpochError(asked.currentLeaderEpoch, led.image.leaderEpoch);
  if (led.partition === undefined || error !== ErrorCode.NONE)
    return newEpochEndOffset({ partition: asked.partition, errorCode: error });
  // The current epoch ends at the high watermark.
  if (asked.leaderEpoch === led.image.leaderEpoch) {
    return newEpochEndOffset({
      partition: asked.partition,
      leaderEpoch: asked.leaderEpoch,
      endOffset: led.partition.highWatermark,
    });
  }
  const { log, highWatermark } = led.partition;
  // Kafka registers an epoch when its leader is elected, whereas the log only knows epochs that have records.
  // An epoch after the last record therefore ends at the end of the log. After data loss, this is how a
  // consumer learns where the log was truncated (KIP-320).
  const isAfterLastRecord =
    asked.leaderEpoch > (log.latestEpoch ?? -1) && asked.leaderEpoch < led.image.leaderEpoch;
  const known = isAfterLastRecord
    ? { epoch: log.latestEpoch ?? asked.leaderEpoch, endOffset: highWatermark }
    : log.endOffsetOfEpoch(asked.leaderEpoch);
  return newEpochEndOffset({
    partition: asked.partition,
    leaderEpoch: known?.epoch ?? -1,
    endOffset: known?.endOffset ?? -1,
  });
}
