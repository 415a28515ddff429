// Assembles a broker's transaction coordinator and partition verifier.
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from '@moldau/protocol/messages/write-txn-markers';
import type { BaseBrokerContext } from '../api/context.ts';
import { coordinatorPartition } from '../coordinator/runtime/coordinator-partition.ts';
import type { MarkerLeader } from '../coordinator/transaction/marker-sender.ts';
import { AddPartitionsToTxnManager } from '../coordinator/transaction/add-partitions-to-txn-manager.ts';
import type { PartitionVerifier } from '../coordinator/transaction/partition-verifier.ts';
import { TransactionCoordinator } from '../coordinator/transaction/transaction-coordinator.ts';
import { createTransactionCoordinatorConfig } from '../coordinator/transaction/transaction-coordinator-config.ts';
import { TRANSACTION_VERSION } from '../metadata-image/features.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC } from '../config/internal-topics.ts';
import { ProducerIdManager } from '../metadata/controller/producer-ids.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import { listAwaitingOutcome } from '../metadata-image/deleted-topic.ts';

const WRITE_MARKERS = { request: writeTxnMarkersRequest, response: writeTxnMarkersResponse };
const ADD_PARTITIONS = { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse };

/** @param groupPartition returns the index of the `__consumer_offsets` partition that stores a group */
export function createTransactionCoordinator(
  { brokerId: ownId, clock, random, staticConfig: config, metadata, peers, logger }: BaseBrokerContext,
  groupPartition: (groupId: string) => number,
): TransactionCoordinator {
  return new TransactionCoordinator({
    clock,
    random,
    config: createTransactionCoordinatorConfig(config),
    partitions: () => transactionPartitionCount(metadata.image, config),
    transactionVersion: () => metadata.image.features.get(TRANSACTION_VERSION) ?? 0,
    catalog: {
      hasPartition: (topic, partition) =>
        metadata.image.topics.get(topic)?.partitions[partition] !== undefined,
      groupPartition: (groupId) => ({
        name: GROUP_METADATA_TOPIC,
        partitions: [groupPartition(groupId)],
      }),
    },
    producerIds: new ProducerIdManager(metadata),
    findLeader: (topic, partition, producerId) => {
      const leader = findMarkerLeader(metadata.image, topic, partition);
      // Any broker can store the outcome for a deleted topic.
      const isAwaited =
        leader.kind === 'gone' && listAwaitingOutcome(metadata.image, topic, producerId).length > 0;
      return isAwaited ? { kind: 'leader', brokerId: ownId } : leader;
    },
    writeTxnMarkers: (brokerId, request) => peers.send(brokerId, WRITE_MARKERS, request),
    onMarkerDelay: (delay) =>
      logger.warn(
        { event: 'transaction.marker_delayed', ...delay },
        'transaction marker cannot be written yet, will retry',
      ),
    onError: (error) =>
      logger.error(
        { event: 'transaction.write_failed', err: error },
        'transaction coordinator failed to store its state',
      ),
  });
}

export function createPartitionVerifier(broker: BaseBrokerContext): PartitionVerifier {
  const { clock, brokerId, staticConfig: config, metadata, peers } = broker;
  return new AddPartitionsToTxnManager({
    clock,
    brokerId,
    findCoordinator: (transactionalId) => {
      const { image } = metadata;
      const index = coordinatorPartition(transactionalId, transactionPartitionCount(image, config));
      const leader = image.topics.get(TRANSACTION_STATE_TOPIC)?.partitions[index]?.leader;
      return leader === undefined || !image.brokers.has(leader) ? undefined : leader;
    },
    addPartitionsToTxn: (id, request) => peers.send(id, ADD_PARTITIONS, request),
  });
}

/**
 * Returns the partition count of `__transaction_state`, or the configured count if the topic does not exist
 * yet.
 */
function transactionPartitionCount(image: MetadataImage, config: BrokerConfig): number {
  return image.topics.get(TRANSACTION_STATE_TOPIC)?.partitions.length ?? config.transactionTopicNumPartitions;
}

/**
 * Finds the broker to send a partition's transaction marker to. A partition that is missing from the metadata
 * must have been deleted, because the metadata is durable and authoritative.
 */
function findMarkerLeader(image: MetadataImage, topic: string, partition: number): MarkerLeader {
  const found = image.topics.get(topic)?.partitions[partition];
  // A mirror copies the markers of the source instead.
  if (found === undefined || image.mirroredTopics.has(topic)) return { kind: 'gone' };
  return image.brokers.has(found.leader) ? { kind: 'leader', brokerId: found.leader } : { kind: 'none' };
}
