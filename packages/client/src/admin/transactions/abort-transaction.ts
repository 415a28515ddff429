// Aborts a hanging transaction with WriteTxnMarkers (KIP-664). This is a last resort. If the coordinator
// still knows the transaction, it aborts it on timeout or when a new producer uses the transactional ID.

import { ErrorCode } from '@moldau/protocol';
import {
  newWritableTxnMarker,
  newWriteTxnMarkersRequest,
  writeTxnMarkersRequest,
  writeTxnMarkersResponse,
} from '@moldau/protocol/generated/write-txn-markers.ts';
import { clientError } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { routeToLeaders } from '../core/routes.ts';
import { describeProducers } from './describe-producers.ts';

/** Identifies a transaction by its start offset, or by the producer that `describeProducers` returned. */
export type TransactionToAbort = TopicPartition &
  (
    | { readonly startOffset: number }
    | { readonly producerId: number; readonly producerEpoch: number; readonly coordinatorEpoch: number }
  );

const writeTxnMarkersApi = { request: writeTxnMarkersRequest, response: writeTxnMarkersResponse };

/**
 * @throws KafkaError INVALID_ARGUMENT (no transaction starts at that offset), INVALID_PRODUCER_EPOCH,
 *   TRANSACTION_COORDINATOR_FENCED or CLUSTER_AUTHORIZATION_FAILED
 */
export async function abortTransaction(
  context: AdminContext,
  transaction: TransactionToAbort,
  options: CallOptions = {},
): Promise<void> {
  const { topic, partition } = transaction;
  const producer = 'startOffset' in transaction ? await findProducerByStartOffset(context, transaction, options) : transaction;
  const marker = newWritableTxnMarker({
    producerId: producer.producerId,
    producerEpoch: producer.producerEpoch,
    // The epoch is -1 if the producer has never had a marker. Kafka's tool also sends 0 in that case.
    coordinatorEpoch: Math.max(producer.coordinatorEpoch, 0),
    transactionResult: false,
    topics: [{ name: topic, partitionIndexes: [partition] }],
  });
  const results = await executeBatch<TopicPartition, void>(
    context,
    {
      description: 'aborting a transaction',
      items: [{ topic, partition }],
      route: routeToLeaders(context, (item) => item),
      send: async (target, _, request) => {
        const response = await context.request(target, writeTxnMarkersApi, newWriteTxnMarkersRequest({ markers: [marker] }), request);
        const errorCode =
          response.message.markers[0]?.topics[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
        return [errorCode === 0 ? { value: undefined } : { errorCode }];
      },
      errorDetails: (item) => item,
    },
    options,
  );
  results.orThrow();
}

async function findProducerByStartOffset(
  context: AdminContext,
  { topic, partition, startOffset }: TopicPartition & { readonly startOffset: number },
  options: CallOptions,
): Promise<{
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
}> {
  const producers = await describeProducers(context)({ topic, partition }, options);
  const found = producers.find(({ transactionStart }) => transactionStart === startOffset);
  if (found !== undefined) return found;
  throw clientError('INVALID_ARGUMENT', `no open transaction starts at offset ${startOffset}`, { topic, partition });
}
