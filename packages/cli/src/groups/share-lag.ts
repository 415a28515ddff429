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
export function shareLag(
  group: string,
  offsets: readonly ShareGroupOffset[],
  endOf: (partition: ShareGroupOffset) => number | undefined,
): GroupLag {
  const partitions = offsets.map((offset) => ({
    topic: offset.topic,
    partition: offset.partition,
    // A negative start offset means that the group has not started on this partition.
    committed: offset.startOffset < 0 ? undefined : offset.startOffset,
    start: undefined,
    end: endOf(offset),
    lag: offset.lag,
    metadata: '',
  }));
  return { group, partitions, total: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0) };
}

/** Fetches the lag of the given share groups. Groups whose offsets cannot be fetched are omitted. */
export async function shareLags(
  admin: Admin,
  groups: readonly string[],
  topics: readonly string[] | undefined,
  call: CallOptions,
): Promise<readonly GroupLag[]> {
  if (groups.length === 0) return [];
  const known = [...(await admin.shareGroups.offsets(groups, call))]
    .filter((result) => result.error === undefined)
    .map(({ item, value }) => ({
      group: item,
      offsets: value.filter(({ topic }) => topics?.includes(topic) ?? true),
    }));
  const keyOf = ({ topic, partition }: TopicPartition): string => `${topic} ${partition}`;
  const asked = new Map(known.flatMap(({ offsets }) => offsets.map((one) => [keyOf(one), one] as const)));
  const questions = [...asked.values()].map(({ topic, partition }) => ({
    topic,
    partition,
    at: 'latest' as const,
  }));
  const ends = new Map(
    [...(await admin.offsets.list(questions, call))].map(
      ({ item, value }) => [keyOf(item), value?.offset] as const,
    ),
  );
  return known.map(({ group, offsets }) => shareLag(group, offsets, (one) => ends.get(keyOf(one))));
}
