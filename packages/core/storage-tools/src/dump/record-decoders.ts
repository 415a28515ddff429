// Decodes the records of the internal topics and of the KRaft metadata log.
//
//   key     int16 type, then the key's fields
//   value   int16 version, then the value's fields
//
// KRaft metadata records have no key, and their values have their own framing.
//
// Invariants: an undecodable record is still printed, with the reason.
import { DecodeError, isZeroUuid, Reader, UUID_LENGTH, uuidToString, type Codec } from '@moldau/protocol';
import {
  consumerGroupCurrentMemberAssignmentKey,
  consumerGroupCurrentMemberAssignmentValue,
} from '@moldau/protocol/messages/records/consumer-group-current-member-assignment';
import {
  consumerGroupMemberMetadataKey,
  consumerGroupMemberMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-member-metadata';
import {
  consumerGroupMetadataKey,
  consumerGroupMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-metadata';
import {
  consumerGroupPartitionMetadataKey,
  consumerGroupPartitionMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-partition-metadata';
import {
  consumerGroupRegularExpressionKey,
  consumerGroupRegularExpressionValue,
} from '@moldau/protocol/messages/records/consumer-group-regular-expression';
import {
  consumerGroupTargetAssignmentMemberKey,
  consumerGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/messages/records/consumer-group-target-assignment-member';
import {
  consumerGroupTargetAssignmentMetadataKey,
  consumerGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-target-assignment-metadata';
import { groupMetadataKey, groupMetadataValue } from '@moldau/protocol/messages/records/group-metadata';
import {
  legacyOffsetCommitKey,
  legacyOffsetCommitValue,
} from '@moldau/protocol/messages/records/legacy-offset-commit';
import { offsetCommitKey, offsetCommitValue } from '@moldau/protocol/messages/records/offset-commit';
import {
  shareGroupCurrentMemberAssignmentKey,
  shareGroupCurrentMemberAssignmentValue,
} from '@moldau/protocol/messages/records/share-group-current-member-assignment';
import {
  shareGroupMemberMetadataKey,
  shareGroupMemberMetadataValue,
} from '@moldau/protocol/messages/records/share-group-member-metadata';
import {
  shareGroupMetadataKey,
  shareGroupMetadataValue,
} from '@moldau/protocol/messages/records/share-group-metadata';
import {
  shareGroupStatePartitionMetadataKey,
  shareGroupStatePartitionMetadataValue,
} from '@moldau/protocol/messages/records/share-group-state-partition-metadata';
import {
  shareGroupTargetAssignmentMemberKey,
  shareGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/messages/records/share-group-target-assignment-member';
import {
  shareGroupTargetAssignmentMetadataKey,
  shareGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/messages/records/share-group-target-assignment-metadata';
import { shareSnapshotKey, shareSnapshotValue } from '@moldau/protocol/messages/records/share-snapshot';
import { shareUpdateKey, shareUpdateValue } from '@moldau/protocol/messages/records/share-update';
import {
  streamsGroupCurrentMemberAssignmentKey,
  streamsGroupCurrentMemberAssignmentValue,
} from '@moldau/protocol/messages/records/streams-group-current-member-assignment';
import {
  streamsGroupMemberMetadataKey,
  streamsGroupMemberMetadataValue,
} from '@moldau/protocol/messages/records/streams-group-member-metadata';
import {
  streamsGroupMetadataKey,
  streamsGroupMetadataValue,
} from '@moldau/protocol/messages/records/streams-group-metadata';
import {
  streamsGroupTargetAssignmentMemberKey,
  streamsGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/messages/records/streams-group-target-assignment-member';
import {
  streamsGroupTargetAssignmentMetadataKey,
  streamsGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/messages/records/streams-group-target-assignment-metadata';
import {
  streamsGroupTopologyKey,
  streamsGroupTopologyValue,
} from '@moldau/protocol/messages/records/streams-group-topology';
import { transactionLogKey, transactionLogValue } from '@moldau/protocol/messages/records/transaction-log';
import { readMetadataRecord } from '@moldau/protocol/records/metadata';
import { RecordError } from '@moldau/protocol/records';
import type { DumpValue } from './dump-row.ts';

/** Which records a file holds. 'none' means application records, which are not decoded. */
export type RecordDecoder = 'none' | 'offsets' | 'transactions' | 'share-state' | 'metadata';

export function decoderForTopic(topic: string): RecordDecoder {
  return DECODERS_BY_TOPIC[topic] ?? 'none';
}

const DECODERS_BY_TOPIC: Readonly<Record<string, RecordDecoder>> = {
  __consumer_offsets: 'offsets',
  __transaction_state: 'transactions',
  __share_group_state: 'share-state',
  __cluster_metadata: 'metadata',
};

type AnyCodec = Pick<Codec<unknown>, 'name' | 'decode'>;
type CodecsByType = ReadonlyMap<number, readonly [key: AnyCodec, value: AnyCodec]>;

const GROUPS: CodecsByType = new Map<number, readonly [AnyCodec, AnyCodec]>([
  [0, [legacyOffsetCommitKey, legacyOffsetCommitValue]],
  [1, [offsetCommitKey, offsetCommitValue]],
  [2, [groupMetadataKey, groupMetadataValue]],
  [3, [consumerGroupMetadataKey, consumerGroupMetadataValue]],
  [4, [consumerGroupPartitionMetadataKey, consumerGroupPartitionMetadataValue]],
  [5, [consumerGroupMemberMetadataKey, consumerGroupMemberMetadataValue]],
  [6, [consumerGroupTargetAssignmentMetadataKey, consumerGroupTargetAssignmentMetadataValue]],
  [7, [consumerGroupTargetAssignmentMemberKey, consumerGroupTargetAssignmentMemberValue]],
  [8, [consumerGroupCurrentMemberAssignmentKey, consumerGroupCurrentMemberAssignmentValue]],
  [10, [shareGroupMemberMetadataKey, shareGroupMemberMetadataValue]],
  [11, [shareGroupMetadataKey, shareGroupMetadataValue]],
  [12, [shareGroupTargetAssignmentMetadataKey, shareGroupTargetAssignmentMetadataValue]],
  [13, [shareGroupTargetAssignmentMemberKey, shareGroupTargetAssignmentMemberValue]],
  [14, [shareGroupCurrentMemberAssignmentKey, shareGroupCurrentMemberAssignmentValue]],
  [15, [shareGroupStatePartitionMetadataKey, shareGroupStatePartitionMetadataValue]],
  [16, [consumerGroupRegularExpressionKey, consumerGroupRegularExpressionValue]],
  [17, [streamsGroupMetadataKey, streamsGroupMetadataValue]],
  [19, [streamsGroupMemberMetadataKey, streamsGroupMemberMetadataValue]],
  [20, [streamsGroupTargetAssignmentMetadataKey, streamsGroupTargetAssignmentMetadataValue]],
  [21, [streamsGroupTargetAssignmentMemberKey, streamsGroupTargetAssignmentMemberValue]],
  [22, [streamsGroupCurrentMemberAssignmentKey, streamsGroupCurrentMemberAssignmentValue]],
  [23, [streamsGroupTopologyKey, streamsGroupTopologyValue]],
]);

const TRANSACTIONS: CodecsByType = new Map<number, readonly [AnyCodec, AnyCodec]>([
  [0, [transactionLogKey, transactionLogValue]],
]);

const SHARE_STATE: CodecsByType = new Map<number, readonly [AnyCodec, AnyCodec]>([
  [0, [shareSnapshotKey, shareSnapshotValue]],
  [1, [shareUpdateKey, shareUpdateValue]],
]);

export interface DecodedRecord {
  /** Kafka's name for the record type, such as `OffsetCommit`. */
  readonly type: string;
  readonly key: DumpValue;
  /** The decoded value, or null for a tombstone. */
  readonly value: DumpValue;
}

/** Returns the decoded record, or the reason that it cannot be decoded. */
export function decodeRecord(
  decoder: Exclude<RecordDecoder, 'none'>,
  key: Uint8Array | null,
  value: Uint8Array | null,
): DecodedRecord | { readonly problem: string } {
  try {
    if (decoder === 'metadata') {
      const { name, version, message } = readMetadataRecord(value);
      return { type: name, key: null, value: { version, ...toDumpFields(message ?? {}) } };
    }
    return decodeKeyedRecord(
      decoder === 'offsets' ? GROUPS : decoder === 'transactions' ? TRANSACTIONS : SHARE_STATE,
      key,
      value,
    );
  } catch (error) {
    if (!(error instanceof DecodeError || error instanceof RecordError)) throw error;
    return { problem: error.message };
  }
}

function decodeKeyedRecord(
  codecsByType: CodecsByType,
  key: Uint8Array | null,
  value: Uint8Array | null,
): DecodedRecord | { readonly problem: string } {
  if (key === null) return { problem: 'the record has no key' };
  const keyReader = new Reader(key);
  const recordType = keyReader.int16('kind');
  const codecs = codecsByType.get(recordType);
  if (codecs === undefined) return { problem: `unknown kind ${recordType}` };
  const [keyCodec, valueCodec] = codecs;
  const type = keyCodec.name.replace(/Key$/, '');
  // A key starts with its record type instead of a version number, so it is always decoded as version 0.
  const decodedKey = toDumpFields(keyCodec.decode(keyReader, 0) as object);
  if (value === null) return { type, key: decodedKey, value: null };
  const valueReader = new Reader(value);
  const version = valueReader.int16('version');
  return {
    type,
    key: decodedKey,
    value: { version, ...toDumpFields(valueCodec.decode(valueReader, version) as object) },
  };
}

/** Converts a message's fields to printable values. */
function toDumpFields(message: object): Record<string, DumpValue> {
  const fields: Record<string, DumpValue> = {};
  for (const [name, field] of Object.entries(message) as [string, unknown][]) {
    const empty = Array.isArray(field) && field.length === 0;
    if (name !== 'unknownTaggedFields' || !empty) fields[name] = toDumpValue(name, field);
  }
  return fields;
}

function toDumpValue(name: string, value: unknown): DumpValue {
  if (value instanceof Uint8Array) {
    if (value.length !== UUID_LENGTH || !/(Id|Ids|directories)$/i.test(name)) return value;
    return isZeroUuid(value) ? null : uuidToString(value);
  }
  if (typeof value === 'bigint') return value.toString();
  if (Array.isArray(value)) return value.map((item) => toDumpValue(name, item));
  if (typeof value === 'object' && value !== null) return toDumpFields(value);
  return value as string | number | boolean | null;
}
