// Reads topics, partitions, configs, producer IDs and security metadata from a node's copy of the KRaft
// metadata log. Loads the newest snapshot, then replays the records after it.
//
//   __cluster_metadata-0/
//     00000000000000012345-0000000003.checkpoint    a snapshot of all offsets below 12345
//     00000000000000000000.log ...                  ordinary segments
//
// The records of a metadata transaction are applied when the transaction ends, and dropped if it aborts.
//
// An undecodable record is an error, because it would be dangerous to continue with incomplete topic
// metadata.
import { describeBatchFailure, scanBatches } from '@moldau/broker/storage';
import { DecodeError, uuidToString } from '@moldau/protocol';
import { CompressionError } from '@moldau/protocol/compression';
import {
  batchBaseOffset,
  batchIsControl,
  batchLastOffset,
  openBatch,
  RecordError,
} from '@moldau/protocol/records';
import { type MetadataRecord, readMetadataRecord } from '@moldau/protocol/records/metadata';
import type { Disk } from '@moldau/runtime';
import { AdoptError } from './adopt-error.ts';
import { KafkaSecurity } from './adopt-security.ts';

interface KafkaPartition {
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  readonly leader: number;
  readonly leaderEpoch: number;
}

export interface KafkaTopic {
  readonly name: string;
  readonly id: string;
  /** The topic's partitions, keyed by index. In a valid metadata log, the indexes have no gaps. */
  readonly partitions: Map<number, KafkaPartition>;
}

export interface ClusterMetadata {
  /** The topics, keyed by name. */
  readonly topics: ReadonlyMap<string, KafkaTopic>;
  /** Topic configs, by topic and config name. */
  readonly topicConfigs: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /**
   * Dynamic broker configs. The key is `name` for a cluster-wide config and `name (node N)` for a per-broker
   * one.
   */
  readonly brokerConfigs: ReadonlyMap<string, string>;
  /** The next unallocated producer ID. It is 0 if Kafka has allocated none. */
  readonly nextProducerId: number;
  readonly security: KafkaSecurity;
  readonly endOffset: number;
  /** The number of records of each type that `moldau adopt` does not import, such as delegation tokens. */
  readonly skippedRecords: ReadonlyMap<string, number>;
}

const TOPIC_RESOURCE = 2;
const BROKER_RESOURCE = 4;
const SNAPSHOT_NAME = /^(\d{20})-(\d{10})\.checkpoint$/;
const SEGMENT_NAME = /^(\d{20})\.log$/;
/**
 * Record types that are dropped without a notice, because they describe only the state of the Kafka cluster
 * itself.
 */
const IGNORED_RECORDS: ReadonlySet<string> = new Set([
  'RegisterBrokerRecord',
  'UnregisterBrokerRecord',
  'FenceBrokerRecord',
  'UnfenceBrokerRecord',
  'BrokerRegistrationChangeRecord',
  'RegisterControllerRecord',
  'UnregisterControllerRecord',
  'NoOpRecord',
  'ZkMigrationStateRecord',
  'ClearElrRecord',
]);

/** @throws DiskError, or AdoptError `CORRUPT_SOURCE` */
export async function readClusterMetadata(disk: Disk, directory: string): Promise<ClusterMetadata> {
  const names = (await disk.list(directory)).map((entry) => entry.name).sort();
  const snapshot = names.filter((name) => SNAPSHOT_NAME.test(name)).at(-1);
  const metadata = new MetadataReplay();
  if (snapshot !== undefined) {
    await replayFile(disk, `${directory}/${snapshot}`, metadata, 0, true);
    metadata.endOffset = Number(SNAPSHOT_NAME.exec(snapshot)![1]);
  }
  const segments = names.filter((name) => SEGMENT_NAME.test(name));
  for (const [i, name] of segments.entries()) {
    const next = segments[i + 1];
    if (next !== undefined && Number(next.slice(0, 20)) <= metadata.endOffset) continue;
    if (Number(name.slice(0, 20)) > metadata.endOffset) {
      throw new AdoptError(
        'CORRUPT_SOURCE',
        `The metadata log in ${directory} has a gap: the records from offset ${metadata.endOffset} up ` +
          `to the start of ${name} are missing. Use the log directory of another node with a complete ` +
          'copy.',
      );
    }
    // The last segment can end with a torn write.
    await replayFile(disk, `${directory}/${name}`, metadata, metadata.endOffset, next !== undefined);
  }
  return metadata;
}

async function replayFile(
  disk: Disk,
  path: string,
  metadata: MetadataReplay,
  fromOffset: number,
  mustBeIntact: boolean,
): Promise<void> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const end = await scanBatches(file, (bytes, at, position) => {
      if (batchLastOffset(bytes, at) < fromOffset) return;
      if (!batchIsControl(bytes, at))
        replayBatch(bytes, at, metadata, fromOffset, `${path}, byte ${position}`);
      metadata.endOffset = batchLastOffset(bytes, at) + 1;
    });
    if (end.problem !== undefined && mustBeIntact) {
      throw new AdoptError(
        'CORRUPT_SOURCE',
        `${path} is corrupt at byte ${end.position}: ${describeBatchFailure(end.problem)}. Every node ` +
          'has a copy of the metadata log. Use the log directory of another node with an intact copy.',
      );
    }
  } finally {
    await file.close();
  }
}

function replayBatch(
  bytes: Uint8Array,
  at: number,
  metadata: MetadataReplay,
  fromOffset: number,
  location: string,
): void {
  try {
    for (const cursor = openBatch(bytes, at); cursor.next();) {
      if (cursor.offset >= fromOffset) metadata.addRecord(readMetadataRecord(cursor.value));
    }
  } catch (error) {
    const isDecodeError =
      error instanceof RecordError || error instanceof CompressionError || error instanceof DecodeError;
    if (!isDecodeError) throw error;
    throw new AdoptError(
      'CORRUPT_SOURCE',
      `Cannot read a record of the metadata log (${location}, batch at offset ` +
        `${batchBaseOffset(bytes, at)}): ${error.message}.`,
      { cause: error },
    );
  }
}

/** Builds the cluster metadata by applying metadata records in order. */
class MetadataReplay implements ClusterMetadata {
  readonly topics = new Map<string, KafkaTopic>();
  readonly topicConfigs = new Map<string, Map<string, string>>();
  readonly brokerConfigs = new Map<string, string>();
  readonly skippedRecords = new Map<string, number>();
  readonly security = new KafkaSecurity();
  nextProducerId = 0;
  endOffset = 0;
  readonly #topicNamesById = new Map<string, string>();
  /** The records of the open metadata transaction. */
  #transactionRecords: MetadataRecord[] | undefined;

  addRecord(record: MetadataRecord): void {
    switch (record.name) {
      case 'BeginTransactionRecord':
        this.#transactionRecords = [];
        return;
      case 'AbortTransactionRecord':
        this.#transactionRecords = undefined;
        return;
      case 'EndTransactionRecord': {
        const records = this.#transactionRecords ?? [];
        this.#transactionRecords = undefined;
        for (const buffered of records) this.#apply(buffered);
        return;
      }
      default:
        if (this.#transactionRecords === undefined) this.#apply(record);
        else this.#transactionRecords.push(record);
    }
  }

  #apply(record: MetadataRecord): void {
    if (record.message === undefined) {
      if (!IGNORED_RECORDS.has(record.name))
        this.skippedRecords.set(record.name, (this.skippedRecords.get(record.name) ?? 0) + 1);
      return;
    }
    switch (record.name) {
      case 'TopicRecord': {
        const { name, topicId } = record.message;
        const id = uuidToString(topicId);
        this.#topicNamesById.set(id, name);
        this.topics.set(name, { name, id, partitions: new Map() });
        return;
      }
      case 'RemoveTopicRecord': {
        const name = this.#topicNamesById.get(uuidToString(record.message.topicId));
        if (name === undefined) return;
        this.#topicNamesById.delete(uuidToString(record.message.topicId));
        this.topics.delete(name);
        this.topicConfigs.delete(name);
        return;
      }
      case 'PartitionRecord': {
        const { partitionId, topicId, replicas, isr, leader, leaderEpoch } = record.message;
        this.#partitions(topicId)?.set(partitionId, { replicas, isr, leader, leaderEpoch });
        return;
      }
      case 'PartitionChangeRecord': {
        const { partitionId, topicId, replicas, isr, leader } = record.message;
        const partitions = this.#partitions(topicId);
        const before = partitions?.get(partitionId);
        if (partitions === undefined || before === undefined) return;
        partitions.set(partitionId, {
          replicas: replicas ?? before.replicas,
          isr: isr ?? before.isr,
          leader: leader === NO_LEADER_CHANGE ? before.leader : leader,
          // The record does not contain the new leader epoch. Kafka's controller bumps the epoch on every
          // leader change and on some replica changes. We bump it on every leader or replica change, so our
          // epoch can be too high but is never too low.
          leaderEpoch: before.leaderEpoch + (leader === NO_LEADER_CHANGE && replicas === null ? 0 : 1),
        });
        return;
      }
      case 'ConfigRecord':
        this.#applyConfig(record.message);
        return;
      case 'ProducerIdsRecord':
        this.nextProducerId = Math.max(this.nextProducerId, record.message.nextProducerId);
        return;
      case 'FeatureLevelRecord':
        return;
      case 'AccessControlEntryRecord':
      case 'RemoveAccessControlEntryRecord':
      case 'UserScramCredentialRecord':
      case 'RemoveUserScramCredentialRecord':
      case 'ClientQuotaRecord':
        this.security.apply(record);
        return;
    }
  }

  #applyConfig(record: {
    resourceType: number;
    resourceName: string;
    name: string;
    value: string | null;
  }): void {
    const { resourceType, resourceName, name, value } = record;
    if (resourceType === TOPIC_RESOURCE) {
      const configs = this.topicConfigs.get(resourceName) ?? new Map<string, string>();
      this.topicConfigs.set(resourceName, configs);
      if (value === null) configs.delete(name);
      else configs.set(name, value);
    } else if (resourceType === BROKER_RESOURCE) {
      const key = resourceName === '' ? name : `${name} (node ${resourceName})`;
      if (value === null) this.brokerConfigs.delete(key);
      else this.brokerConfigs.set(key, value);
    } else {
      this.skippedRecords.set('ConfigRecord', (this.skippedRecords.get('ConfigRecord') ?? 0) + 1);
    }
  }

  #partitions(topicId: Uint8Array): Map<number, KafkaPartition> | undefined {
    return this.topics.get(this.#topicNamesById.get(uuidToString(topicId)) ?? '')?.partitions;
  }
}

const NO_LEADER_CHANGE = -2;
