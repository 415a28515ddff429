// Reads and writes records of the KRaft metadata log (`__cluster_metadata`) and its snapshots. The record
// value is a framed message:
//
//   uvarint   frame version, 1
//   uvarint   record type (Kafka calls it the API key)
//   uvarint   message version
//   ...       the message
//
// Only the types that describe topics, configs, feature levels, producer IDs, ACLs, SCRAM credentials and
// client quotas are decoded. Other types are only identified by name.

import type { Codec } from '../codec.ts';
import {
  accessControlEntryRecord,
  type AccessControlEntryRecord,
} from '../generated/metadata/access-control-entry-record.ts';
import { clientQuotaRecord, type ClientQuotaRecord } from '../generated/metadata/client-quota-record.ts';
import { configRecord, type ConfigRecord } from '../generated/metadata/config-record.ts';
import { featureLevelRecord, type FeatureLevelRecord } from '../generated/metadata/feature-level-record.ts';
import {
  partitionChangeRecord,
  type PartitionChangeRecord,
} from '../generated/metadata/partition-change-record.ts';
import { partitionRecord, type PartitionRecord } from '../generated/metadata/partition-record.ts';
import { producerIdsRecord, type ProducerIdsRecord } from '../generated/metadata/producer-ids-record.ts';
import {
  removeAccessControlEntryRecord,
  type RemoveAccessControlEntryRecord,
} from '../generated/metadata/remove-access-control-entry-record.ts';
import { removeTopicRecord, type RemoveTopicRecord } from '../generated/metadata/remove-topic-record.ts';
import {
  removeUserScramCredentialRecord,
  type RemoveUserScramCredentialRecord,
} from '../generated/metadata/remove-user-scram-credential-record.ts';
import { topicRecord, type TopicRecord } from '../generated/metadata/topic-record.ts';
import {
  userScramCredentialRecord,
  type UserScramCredentialRecord,
} from '../generated/metadata/user-scram-credential-record.ts';
import { Reader } from '../reader.ts';
import { Writer } from '../writer.ts';
import { RecordError } from './record-error.ts';

interface Messages {
  readonly TopicRecord: TopicRecord;
  readonly PartitionRecord: PartitionRecord;
  readonly ConfigRecord: ConfigRecord;
  readonly PartitionChangeRecord: PartitionChangeRecord;
  readonly RemoveTopicRecord: RemoveTopicRecord;
  readonly FeatureLevelRecord: FeatureLevelRecord;
  readonly ProducerIdsRecord: ProducerIdsRecord;
  readonly AccessControlEntryRecord: AccessControlEntryRecord;
  readonly RemoveAccessControlEntryRecord: RemoveAccessControlEntryRecord;
  readonly UserScramCredentialRecord: UserScramCredentialRecord;
  readonly RemoveUserScramCredentialRecord: RemoveUserScramCredentialRecord;
  readonly ClientQuotaRecord: ClientQuotaRecord;
}

type KnownRecord = {
  [Name in keyof Messages]: {
    readonly name: Name;
    readonly typeId: number;
    readonly version: number;
    readonly message: Messages[Name];
  };
}[keyof Messages];

/** A record of a type that this module does not decode. */
interface OtherRecord {
  /** Kafka's name for the record type. For an unknown type ID, this is a placeholder such as `kind 99`. */
  readonly name: string & {};
  /** The numeric ID of the record type. */
  readonly typeId: number;
  readonly version: number;
  readonly message: undefined;
}

export type MetadataRecord = KnownRecord | OtherRecord;

const FRAME_VERSION = 1;

const RECORD_TYPE_NAMES: ReadonlyMap<number, string> = new Map([
  [0, 'RegisterBrokerRecord'],
  [1, 'UnregisterBrokerRecord'],
  [2, 'TopicRecord'],
  [3, 'PartitionRecord'],
  [4, 'ConfigRecord'],
  [5, 'PartitionChangeRecord'],
  [7, 'FenceBrokerRecord'],
  [8, 'UnfenceBrokerRecord'],
  [9, 'RemoveTopicRecord'],
  [10, 'DelegationTokenRecord'],
  [11, 'UserScramCredentialRecord'],
  [12, 'FeatureLevelRecord'],
  [14, 'ClientQuotaRecord'],
  [15, 'ProducerIdsRecord'],
  [17, 'BrokerRegistrationChangeRecord'],
  [18, 'AccessControlEntryRecord'],
  [19, 'RemoveAccessControlEntryRecord'],
  [20, 'NoOpRecord'],
  [21, 'ZkMigrationStateRecord'],
  [22, 'RemoveUserScramCredentialRecord'],
  [23, 'BeginTransactionRecord'],
  [24, 'EndTransactionRecord'],
  [25, 'AbortTransactionRecord'],
  [26, 'RemoveDelegationTokenRecord'],
  [27, 'RegisterControllerRecord'],
  [28, 'ClearElrRecord'],
  [29, 'UnregisterControllerRecord'],
]);

const CODECS: { readonly [Name in keyof Messages]: Codec<Messages[Name]> } = {
  TopicRecord: topicRecord,
  PartitionRecord: partitionRecord,
  ConfigRecord: configRecord,
  PartitionChangeRecord: partitionChangeRecord,
  RemoveTopicRecord: removeTopicRecord,
  FeatureLevelRecord: featureLevelRecord,
  ProducerIdsRecord: producerIdsRecord,
  AccessControlEntryRecord: accessControlEntryRecord,
  RemoveAccessControlEntryRecord: removeAccessControlEntryRecord,
  UserScramCredentialRecord: userScramCredentialRecord,
  RemoveUserScramCredentialRecord: removeUserScramCredentialRecord,
  ClientQuotaRecord: clientQuotaRecord,
};

/** @throws RecordError or DecodeError */
export function readMetadataRecord(value: Uint8Array | null): MetadataRecord {
  if (value === null) throw new RecordError('a metadata record has no value');
  const reader = new Reader(value);
  const frameVersion = reader.uvarint('frameVersion');
  if (frameVersion !== FRAME_VERSION) {
    throw new RecordError(`unsupported metadata record frame version ${frameVersion}`);
  }
  const typeId = reader.uvarint('kind');
  const version = reader.uvarint('version');
  const name = RECORD_TYPE_NAMES.get(typeId) ?? `kind ${typeId}`;
  if (!isDecodable(name)) return { name, typeId, version, message: undefined };
  const message = CODECS[name].decode(reader, version);
  reader.expectEnd();
  // The cast is safe because the codec was selected by `name`.
  return { name, typeId, version, message } as KnownRecord;
}

/**
 * Encodes a record value. Used by tests and tools.
 *
 * @throws EncodeError
 */
export function writeMetadataRecord<Name extends keyof Messages>(
  name: Name,
  message: Messages[Name],
  version: number = CODECS[name].highestVersion,
): Uint8Array {
  const writer = new Writer();
  const typeId = [...RECORD_TYPE_NAMES].find(([, known]) => known === name)?.[0];
  if (typeId === undefined) throw new RangeError(`unknown metadata record type ${name}`);
  for (const part of [FRAME_VERSION, typeId, version]) writer.uvarint(part);
  CODECS[name].encode(writer, message, version);
  return writer.toBytes();
}

function isDecodable(name: string): name is keyof Messages {
  return Object.hasOwn(CODECS, name);
}
