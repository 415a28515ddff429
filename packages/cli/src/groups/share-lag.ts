// Computes the lag of share groups in the same shape as that of consumer groups. The share-partition start
// offset takes the place of the committed offset.
//
// Records after the start offset may already be acknowledged individually. The lag therefore comes from the
// broker (Kafka 4.2 and later) and can be less than the end offset minus the start offset.

import type { TopicPartition } from '@moldau/client';
import type { Admin } from '@moldau/client/admin/admin.ts';
import type { CallOptions } from '@moldau/client/admin/core/call-options.ts';
import type { GroupLag } from '@moldau/client/admin/groups/group-lag.ts';
import type { ShareGroupOffset } from '@moldau/client/admin/share-groups/share-groups.ts';

/** @param getEndOffset returns the partition's log end offset, or undefined if it is unknown */
export function toShareGroupLag(
  group: string,
  offsets: readonly ShareGroupOffset[],
  getEndOffset: (partition: ShareGroupOffset) => number | undefined,
): GroupLag {
  const partitions = offsets.map((offset) => ({
    topic: offset.topic,
    partition: offset.partition,
    // A negative start offset means that the group has not started on this partition.
    committed: offset.startOffset < 0 ? undefined : offset.startOffset,
    start: undefined,
    end: getEndOffset(offset),
    lag: offset.lag,
    metadata: '',
  }));
  return { group, partitions, total: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0) };
}

/** Fetches the lag of the given share groups. Groups whose offsets cannot be fetched are omitted. */
export async function fetchShareGroupLags(
  admin: Admin,
  groups: readonly string[],
  topics: readonly string[] | undefined,
  call: CallOptions,
): Promise<readonly GroupLag[]> {
  if (groups.length === 0) return [];
  const groupOffsets = [...(await admin.shareGroups.offsets(groups, call))]
    .filter((result) => result.error === undefined)
    .map(({ item, value }) => ({
      group: item,
      offsets: value.filter(({ topic }) => topics?.includes(topic) ?? true),
    }));
  const partitionKey = ({ topic, partition }: TopicPartition): string => `${topic} ${partition}`;
  const uniquePartitions = new Map(groupOffsets.flatMap(({ offsets }) => offsets.map((offset) => [partitionKey(offset), offset] as const)));
  const offsetSpecs = [...uniquePartitions.values()].map(({ topic, partition }) => ({
    topic,
    partition,
    at: 'latest' as const,
  }));
  const endOffsets = new Map(
    [...(await admin.offsets.list(offsetSpecs, call))].map(
      ({ item, value }) => [partitionKey(item), value?.offset] as const,
    ),
  );
  return groupOffsets.map(({ group, offsets }) => toShareGroupLag(group, offsets, (offset) => endOffsets.get(partitionKey(offset))));
}
