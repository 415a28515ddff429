// Encodes and decodes the records of `__share_group_state`, in Kafka's formats.
//   type   key (group, topic ID, partition)   value
//   0      ShareSnapshotKey                   ShareSnapshotValue: the partition's complete state
//   1      ShareUpdateKey                     ShareUpdateValue: an incremental change
//
// A snapshot tombstone deletes the partition's state. Updates build on each other, so the topic is never
// compacted. Instead, the coordinator deletes the records before the oldest snapshot that is still in use.
import { type Codec, Reader, uuidFromString, uuidToString } from '@moldau/protocol';
import {
  newShareSnapshotValue,
  shareSnapshotKey,
  shareSnapshotValue,
} from '@moldau/protocol/messages/records/share-snapshot';
import {
  newShareUpdateValue,
  shareUpdateKey,
  shareUpdateValue,
} from '@moldau/protocol/messages/records/share-update';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import { encode } from '../runtime/record-codec.ts';
import type { StateBatch } from './state-batches.ts';

/** Identifies a share partition: one topic partition as consumed by one share group. */
export interface SharePartitionId {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
}

/**
 * Returns the share partition's FindCoordinator key. As in Kafka, the key determines which partition of
 * `__share_group_state` stores the state.
 */
export const shareKey = ({ groupId, topicId, partition }: SharePartitionId): string =>
  `${groupId}:${topicId}:${partition}`;

export interface ShareUpdate {
  readonly snapshotEpoch: number;
  readonly leaderEpoch: number;
  readonly startOffset: number;
  /** The number of records at or after `startOffset` whose delivery is complete, or -1 if unknown. */
  readonly deliveryCompleteCount: number;
  readonly batches: readonly StateBatch[];
}

export interface ShareSnapshot extends ShareUpdate {
  readonly stateEpoch: number;
  readonly createdMs: number;
  readonly writtenMs: number;
}

export type ShareRecord = SharePartitionId &
  (
    | { readonly kind: 'snapshot'; readonly snapshot: ShareSnapshot | undefined }
    | { readonly kind: 'update'; readonly update: ShareUpdate }
  );

const SNAPSHOT = 0;
const UPDATE = 1;
const VERSION = 0;

export const snapshotRecord = (id: SharePartitionId, snapshot: ShareSnapshot): CoordinatorRecord => {
  const { batches, createdMs, writtenMs, ...fields } = snapshot;
  const value = newShareSnapshotValue({
    ...fields,
    createTimestamp: createdMs,
    writeTimestamp: writtenMs,
    stateBatches: [...batches],
  });
  return {
    key: encodeKey(shareSnapshotKey, SNAPSHOT, id),
    value: encode(shareSnapshotValue, VERSION, VERSION, value),
  };
};

export const updateRecord = (
  id: SharePartitionId,
  { batches, ...fields }: ShareUpdate,
): CoordinatorRecord => ({
  key: encodeKey(shareUpdateKey, UPDATE, id),
  value: encode(
    shareUpdateValue,
    VERSION,
    VERSION,
    newShareUpdateValue({ ...fields, stateBatches: [...batches] }),
  ),
});

export const shareTombstone = (id: SharePartitionId): CoordinatorRecord => ({
  key: encodeKey(shareSnapshotKey, SNAPSHOT, id),
  value: null,
});

const encodeKey = <Key>(codec: Codec<Key>, type: number, { topicId, ...id }: SharePartitionId): Uint8Array =>
  encode(codec, type, VERSION, { ...id, topicId: uuidFromString(topicId) } as Key);

/**
 * Decodes a record. Returns undefined for an unknown record type and for the tombstone of an update.
 * @throws DecodeError if the record is malformed
 */
export function readShareRecord({ key, value }: CoordinatorRecord): ShareRecord | undefined {
  const reader = new Reader(key);
  const type = reader.int16('version');
  if (type !== SNAPSHOT && type !== UPDATE) return undefined;
  const { groupId, topicId, partition } = shareSnapshotKey.decode(reader, VERSION);
  const id = { groupId, topicId: uuidToString(topicId), partition };
  if (value === null) return type === SNAPSHOT ? { ...id, kind: 'snapshot', snapshot: undefined } : undefined;
  const body = new Reader(value);
  const version = body.int16('version');
  if (type === UPDATE) {
    const { stateBatches, ...update } = shareUpdateValue.decode(body, version);
    return { ...id, kind: 'update', update: { ...update, batches: stateBatches.map(copyBatch) } };
  }
  const read = shareSnapshotValue.decode(body, version);
  const { snapshotEpoch, stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount } = read;
  const snapshot: ShareSnapshot = {
    snapshotEpoch,
    stateEpoch,
    leaderEpoch,
    startOffset,
    deliveryCompleteCount,
    createdMs: read.createTimestamp,
    writtenMs: read.writeTimestamp,
    batches: read.stateBatches.map(copyBatch),
  };
  return { ...id, kind: 'snapshot', snapshot };
}

const copyBatch = ({ firstOffset, lastOffset, deliveryState, deliveryCount }: StateBatch): StateBatch => ({
  firstOffset,
  lastOffset,
  deliveryState,
  deliveryCount,
});
