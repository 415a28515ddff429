// Selects what a former primary keeps of its coordinators' state: the committed offsets of groups, and the
// delivery state of share groups. A failover needs them until the mirror has copied the new primary's.
// Members and open transactions have moved to the new primary, so they are dropped.
//
// Invariant: no position is after the end of its log. It would skip the records that the mirror appends.
import { ErrorCode, Reader } from '@moldau/protocol';
import { shareGroupMetadataType } from '@moldau/protocol/messages/records/share-group-metadata';
import { shareGroupStatePartitionMetadataType } from '@moldau/protocol/messages/records/share-group-state-partition-metadata';
import { type CoordinatorTopic, MirrorError } from '@moldau/protocol/mirror';
import type { ProcessContext } from '../../api/context.ts';
import { GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC } from '../../config/internal-topics.ts';
import { offsetRecord, readGroupRecord } from '../../coordinator/group/group-records.ts';
import type { CoordinatorRecord } from '../../coordinator/runtime/coordinator-log.ts';
import { PartitionCoordinatorLog } from '../../coordinator/runtime/partition-coordinator-log.ts';
import {
  readShareRecord,
  type ShareUpdate,
  snapshotRecord,
  updateRecord,
} from '../../coordinator/share/share-records.ts';
import { CompactedLog, fromStoredRecord, MAX_STATE_BYTES, toStoredRecord } from './coordinator-copy.ts';

/** Without these records, a share group would initialize the state of its partitions again. */
const SHARE_GROUP_TYPES: ReadonlySet<number> = new Set([
  shareGroupMetadataType,
  shareGroupStatePartitionMetadataType,
]);
const UNKNOWN = -1;

/**
 * Resolves to the new content of the internal topics. That is nothing if this node's state is too large or
 * cannot be read, because the primary has the state that counts.
 *
 * @param stored the result of an earlier call, after which the internal topics can have been replaced
 * @throws MirrorError if a partition is not open
 */
export async function readGroupProgress(
  context: ProcessContext,
  stored: readonly CoordinatorTopic[] | undefined,
): Promise<CoordinatorTopic[]> {
  await context.partitions.whenIdle();
  try {
    return (stored ?? (await readCommitted(context))).map((topic) => {
      const keep = topic.name === SHARE_STATE_TOPIC ? keepShareRecord : keepGroupRecord;
      const records = topic.records.flatMap((record) => {
        const kept = keep(context, fromStoredRecord(record));
        return kept === undefined ? [] : toStoredRecord(record.partition, kept);
      });
      return { ...topic, records };
    });
  } catch (err) {
    if (err instanceof MirrorError) throw err;
    context.logger.warn({ event: 'mirror.progress_dropped', err }, 'former primary keeps no group offsets');
    return [];
  }
}

async function readCommitted(context: ProcessContext): Promise<CoordinatorTopic[]> {
  const topics: CoordinatorTopic[] = [];
  let bytes = 0;
  for (const name of [GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC]) {
    const topic = context.metadata.image.topics.get(name);
    if (topic === undefined) continue;
    const leaderEpochs = topic.partitions.map(({ leaderEpoch }) => leaderEpoch);
    const records: CoordinatorTopic['records'][number][] = [];
    for (const [index, leaderEpoch] of leaderEpochs.entries()) {
      const log = new CompactedLog(name);
      const partition = requirePartition(context, name, index);
      await new PartitionCoordinatorLog(partition, leaderEpoch, context.clock).load(log);
      bytes += log.bytes;
      if (bytes > MAX_STATE_BYTES) throw new RangeError(`the state exceeds ${MAX_STATE_BYTES} bytes`);
      for (const record of log.list())
        if (record.producer === undefined) records.push(toStoredRecord(index, record));
    }
    topics.push({ name, leaderEpochs, records });
  }
  return topics;
}

function keepGroupRecord(context: ProcessContext, record: CoordinatorRecord): CoordinatorRecord | undefined {
  if (SHARE_GROUP_TYPES.has(new Reader(record.key).int16('type'))) return record;
  const read = readGroupRecord(record);
  if (read.kind !== 'offset' || read.offset === undefined) return undefined;
  const { groupId, topic, partition, offset } = read;
  const end = findEnd(context, topic, partition);
  if (end === undefined) return undefined;
  const clamped = offset.offset > end && { offset: end, leaderEpoch: UNKNOWN };
  return offsetRecord(groupId, topic, partition, { ...offset, ...clamped, isMirrored: true });
}

function keepShareRecord(context: ProcessContext, record: CoordinatorRecord): CoordinatorRecord | undefined {
  const read = readShareRecord(record);
  if (read === undefined) return undefined;
  const { groupId, topicId, partition } = read;
  const end = findEnd(context, context.metadata.image.topicNamesById.get(topicId) ?? '', partition);
  if (end === undefined) return undefined;
  const id = { groupId, topicId, partition };
  if (read.kind === 'update') return updateRecord(id, clampShareState(read.update, end));
  return read.snapshot && snapshotRecord(id, clampShareState(read.snapshot, end));
}

function clampShareState<State extends ShareUpdate>(state: State, end: number): State {
  if (state.startOffset <= end && state.batches.every(({ lastOffset }) => lastOffset < end)) return state;
  const batches = state.batches
    .filter(({ firstOffset }) => firstOffset < end)
    .map((batch) => ({ ...batch, lastOffset: Math.min(batch.lastOffset, end - 1) }));
  return { ...state, startOffset: Math.min(state.startOffset, end), batches, deliveryCompleteCount: UNKNOWN };
}

/** Returns undefined if the partition does not exist. */
function findEnd(context: ProcessContext, topic: string, index: number): number | undefined {
  const exists = context.metadata.image.topics.get(topic)?.partitions[index] !== undefined;
  return exists ? requirePartition(context, topic, index).highWatermark : undefined;
}

function requirePartition({ metadata, partitions }: ProcessContext, topic: string, index: number) {
  const partition = partitions.get(metadata.image.topics.get(topic)!.id, index);
  if (partition !== undefined) return partition;
  throw new MirrorError(ErrorCode.LEADER_NOT_AVAILABLE, `The partition ${topic}-${index} is not open.`);
}
