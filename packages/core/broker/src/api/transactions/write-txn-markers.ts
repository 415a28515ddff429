// WriteTxnMarkers: the transaction coordinator asks this broker to write commit or abort markers to
// partitions that this broker leads. The broker responds only when every marker is durable or has failed,
// because the coordinator treats the transaction as complete once it gets a successful response.
//
// Markers for `__consumer_offsets` go through the group coordinator, which then applies or discards the
// transaction's offsets.
import { ErrorCode } from '@moldau/protocol';
import {
  newWritableTxnMarkerPartitionResult,
  newWritableTxnMarkerResult,
  newWritableTxnMarkerTopicResult,
  newWriteTxnMarkersResponse,
  writeTxnMarkersRequest,
  writeTxnMarkersResponse,
  type WritableTxnMarker,
  type WritableTxnMarkerResult,
  type WriteTxnMarkersRequest,
  type WriteTxnMarkersResponse,
} from '@moldau/protocol/messages/write-txn-markers';
import { AclOperation } from '@moldau/protocol/acls';
import { GROUP_METADATA_TOPIC } from '../../config/internal-topics.ts';
import type { TransactionMarker } from '../../partition/transaction-marker.ts';
import { BROKER_PRINCIPAL } from '../../security/acls/access-control.ts';
import { defineApi } from '../define-api.ts';
import { findLeaderPartition } from '../leader-partition.ts';
import type { BrokerContext } from '../context.ts';
import { listAwaitingOutcome } from '../../metadata-image/deleted-topic.ts';
import { propose } from '../propose.ts';

export const writeTxnMarkers = defineApi<WriteTxnMarkersRequest, WriteTxnMarkersResponse>({
  request: writeTxnMarkersRequest,
  response: writeTxnMarkersResponse,
  guard(acl, request) {
    // ALTER on the cluster is also accepted, so that administrators can abort hanging transactions.
    if (acl.allowsCluster(AclOperation.ALTER) || acl.allowsCluster(AclOperation.CLUSTER_ACTION))
      return { allowed: request };
    const errorCode = ErrorCode.CLUSTER_AUTHORIZATION_FAILED;
    return {
      denied: newWriteTxnMarkersResponse({
        markers: request.markers.map(({ producerId, topics }) =>
          newWritableTxnMarkerResult({
            producerId,
            topics: topics.map(({ name, partitionIndexes }) =>
              newWritableTxnMarkerTopicResult({
                name,
                partitions: partitionIndexes.map((partitionIndex) =>
                  newWritableTxnMarkerPartitionResult({ partitionIndex, errorCode }),
                ),
              }),
            ),
          }),
        ),
      }),
    };
  },
  chunking: {
    levels: [
      {
        requestField: 'markers',
        responseField: 'markers',
        keyFields: [
          'producerId',
          'producerEpoch',
          'coordinatorEpoch',
          'transactionResult',
          'transactionVersion',
        ],
        responseKeyFields: ['producerId'],
      },
      { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
      { requestField: 'partitionIndexes', responseField: 'partitions', keyFields: [] },
    ],
    size: 100,
  },
  async handle(broker, { principal }, request) {
    // A coordinator retries, and then finds that the topic needs no marker.
    const mirroredError =
      principal === BROKER_PRINCIPAL ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.POLICY_VIOLATION;
    const markers = await Promise.all(
      request.markers.map((each) => writeMarker(broker, each, mirroredError)),
    );
    return newWriteTxnMarkersResponse({ markers: mergeByProducer(markers) });
  },
});

async function writeMarker(
  broker: BrokerContext,
  requested: WritableTxnMarker,
  mirroredError: ErrorCode,
): Promise<WritableTxnMarkerResult> {
  const marker: TransactionMarker = {
    producerId: requested.producerId,
    producerEpoch: requested.producerEpoch,
    coordinatorEpoch: requested.coordinatorEpoch,
    committed: requested.transactionResult,
    transactionVersion: requested.transactionVersion,
  };
  const topics = requested.topics.map(async ({ name, partitionIndexes }) => {
    if (isOutcomeAwaited(broker, name, marker)) await storeOutcome(broker, name, marker);
    const partitions = partitionIndexes.map(async (partitionIndex) => {
      const errorCode = broker.metadata.image.mirroredTopics.has(name)
        ? mirroredError
        : await appendMarker(broker, name, partitionIndex, marker);
      return newWritableTxnMarkerPartitionResult({ partitionIndex, errorCode });
    });
    return newWritableTxnMarkerTopicResult({ name, partitions: await Promise.all(partitions) });
  });
  return newWritableTxnMarkerResult({ producerId: requested.producerId, topics: await Promise.all(topics) });
}

const isOutcomeAwaited = ({ metadata }: BrokerContext, name: string, { producerId }: TransactionMarker) =>
  listAwaitingOutcome(metadata.image, name, producerId).length > 0;

/** The logs of a deleted topic are closed, so an undeletion writes the marker. */
async function storeOutcome(
  broker: BrokerContext,
  name: string,
  { producerId, committed }: TransactionMarker,
): Promise<void> {
  const change = { kind: 'transaction-ended', name, producerId, committed } as const;
  await propose(broker, () => ({ changes: [change], response: undefined }));
}

function appendMarker(
  broker: BrokerContext,
  topic: string,
  index: number,
  marker: TransactionMarker,
): Promise<ErrorCode> {
  if (isOutcomeAwaited(broker, topic, marker)) return Promise.resolve(ErrorCode.NOT_LEADER_OR_FOLLOWER);
  const resolved = findLeaderPartition(broker, topic, index);
  if (resolved.partition === undefined) return Promise.resolve(toMarkerError(resolved.error));
  if (topic === GROUP_METADATA_TOPIC)
    return broker.groups.completeTransaction(index, marker).then(toMarkerError);
  const { partition, image } = resolved;
  return new Promise((resolve) => {
    partition.appendMarker(marker, image.leaderEpoch, ({ error }) => resolve(error));
  });
}

/**
 * Maps group coordinator errors and LEADER_NOT_AVAILABLE to NOT_LEADER_OR_FOLLOWER. The transaction
 * coordinator does not expect those errors, but it reacts to NOT_LEADER_OR_FOLLOWER by looking up the leader
 * again.
 */
function toMarkerError(error: ErrorCode): ErrorCode {
  switch (error) {
    case ErrorCode.LEADER_NOT_AVAILABLE:
    case ErrorCode.NOT_COORDINATOR:
    case ErrorCode.COORDINATOR_NOT_AVAILABLE:
    case ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
      return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    default:
      return error;
  }
}

/**
 * Merges the results into one per producer, as Kafka does. A request can contain several markers for one
 * producer.
 */
function mergeByProducer(results: readonly WritableTxnMarkerResult[]): WritableTxnMarkerResult[] {
  const merged = new Map<number, WritableTxnMarkerResult>();
  for (const result of results) {
    const existing = merged.get(result.producerId);
    if (existing === undefined) merged.set(result.producerId, result);
    else existing.topics.push(...result.topics);
  }
  return [...merged.values()];
}
