// The responses of a node that has moved to the requests that a running consumer or producer sends to its
// coordinator. Each has the error NOT_COORDINATOR, so the client looks for the coordinator again.
//
// A closed connection is not enough here. franz-go retries once on the same node, and then reports an error.
// Its consumer gives up its partitions, and reads its uncommitted records again.
import { ApiKey, ErrorCode } from '@moldau/protocol';
import { newAddOffsetsToTxnResponse } from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  type AddPartitionsToTxnRequest,
  newAddPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { newConsumerGroupHeartbeatResponse } from '@moldau/protocol/messages/consumer-group-heartbeat';
import { newEndTxnResponse } from '@moldau/protocol/messages/end-txn';
import { newHeartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import { newOffsetCommitResponse, type OffsetCommitRequest } from '@moldau/protocol/messages/offset-commit';
import {
  newTxnOffsetCommitResponse,
  type TxnOffsetCommitRequest,
} from '@moldau/protocol/messages/txn-offset-commit';

const errorCode = ErrorCode.NOT_COORDINATOR;

/** Builds the response to a request, by API key. */
export const MOVED_RESPONSES: ReadonlyMap<number, (request: never) => unknown> = new Map<
  number,
  (request: never) => unknown
>([
  [ApiKey.Heartbeat, () => newHeartbeatResponse({ errorCode })],
  [ApiKey.ConsumerGroupHeartbeat, () => newConsumerGroupHeartbeatResponse({ errorCode })],
  [ApiKey.OffsetCommit, (request: OffsetCommitRequest) => newOffsetCommitResponse(failOffsets(request))],
  [ApiKey.AddPartitionsToTxn, failAddPartitions],
  [ApiKey.AddOffsetsToTxn, () => newAddOffsetsToTxnResponse({ errorCode })],
  [
    ApiKey.TxnOffsetCommit,
    (request: TxnOffsetCommitRequest) => newTxnOffsetCommitResponse(failOffsets(request)),
  ],
  [ApiKey.EndTxn, () => newEndTxnResponse({ errorCode })],
]);

function failOffsets({ topics }: OffsetCommitRequest | TxnOffsetCommitRequest) {
  return {
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    })),
  };
}

/** Only brokers send the later versions, which have a top-level error. */
function failAddPartitions({ v3AndBelowTopics }: AddPartitionsToTxnRequest) {
  const resultsByTopicV3AndBelow = v3AndBelowTopics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: errorCode,
    })),
  }));
  return newAddPartitionsToTxnResponse({ errorCode, resultsByTopicV3AndBelow });
}
