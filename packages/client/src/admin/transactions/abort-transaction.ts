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
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { toLeaders } from '../core/routes.ts';
import { describeProducers } from './describe-producers.ts';

/** Identifies a transaction by its start offset, or by the producer that `describeProducers` returned. */
export type TransactionToAbort = TopicPartition &
  (
    | { readonly startOffset: number }
    | { readonly producerId: number; readonly producerEpoch: number; readonly coordinatorEpoch: number }
  );

const api = { request: writeTxnMarkersRequest, response: writeTxnMarkersResponse };

/**
 * @throws KafkaError INVALID_ARGUMENT (no transaction starts at that offset), INVALID_PRODUCER_EPOCH,
 *   TRANSACTION_COORDINATOR_FENCED or CLUSTER_AUTHORIZATION_FAILED
 */
export async function abortTransaction(
  door: AdminDoor,
  given: TransactionToAbort,
  options: CallOptions = {},
): Promise<void> {
  const { topic, partition } = given;
  const producer = 'startOffset' in given ? await producerAt(door, given, options) : given;
  const marker = newWritableTxnMarker({
    producerId: producer.producerId,
    producerEpoch: producer.producerEpoch,
    // The epoch is -1 if the producer has never had a marker. Kafka's tool also sends 0 in that case.
    coordinatorEpoch: Math.max(producer.coordinatorEpoch, 0),
    transactionResult: false,
    topics: [{ name: topic, partitionIndexes: [partition] }],
  });
  const results = await askEach<TopicPartition, void>(
    door,
    {
      what: 'aborting a transaction',
      items: [{ topic, partition }],
      route: toLeaders(door, (item) => item),
      send: async (target, _, request) => {
        const answer = await door.ask(target, api, newWriteTxnMarkersRequest({ markers: [marker] }), request);
        const errorCode =
          answer.message.markers[0]?.topics[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
        return [errorCode === 0 ? { value: undefined } : { errorCode }];
      },
      place: (item) => item,
    },
    options,
  );
  results.orThrow();
}

async function producerAt(
  door: AdminDoor,
  { topic, partition, startOffset }: TopicPartition & { readonly startOffset: number },
  options: CallOptions,
): Promise<{
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
}> {
  const producers = await describeProducers(door)({ topic, partition }, options);
  const found = producers.find(({ transactionStart }) => transactionStart === startOffset);
  if (found !== undefined) return found;
  throw clientError('INVALID_ARGUMENT', `no open transaction starts at offset ${startOffset}`, { topic, partition });
}
