// The interface that both kinds of cluster provide, and the arithmetic on values that may be unknown.
import type { TopicPartition } from '@moldau/client';
import type { TopicInfo } from '@moldau/client/cluster';
import type { ClusterSample, GroupActivity, LagSample, TopicActivity } from './activity-contract.ts';

export interface ActivitySource {
  metadata(): Promise<readonly TopicInfo[]>;
  /** By topic name. A topic is missing if its leaders did not respond. */
  topics(): Promise<ReadonlyMap<string, TopicActivity>>;
  groups(): Promise<readonly GroupActivity[]>;
  /** Oldest first. */
  groupHistory(group: string): Promise<LagSample[]>;
  /** Oldest first. */
  history(): Promise<ClusterSample[]>;
}

type Measured = number | null;

/** Returns the sum of the known values, or null if none is known. */
export const sumKnown = (values: readonly Measured[]): Measured =>
  values.reduce((sum, value) => (value === null ? sum : (sum ?? 0) + value), null);

/** Returns the largest known value, or null if none is known. */
export const maxKnown = (values: readonly Measured[]): Measured =>
  values.reduce((max, value) => (value === null ? max : Math.max(max ?? value, value)), null);

/** Returns the lag as Kafka's tools and the broker's metrics define it. It includes deleted records. */
export const lagOf = (committed: number | undefined, end: number | undefined): Measured =>
  committed === undefined || end === undefined ? null : Math.max(0, end - committed);

/** Completes a group with the totals of its topics. */
export function withTotals(
  group: Pick<GroupActivity, 'name' | 'type' | 'state' | 'members' | 'topics'>,
): GroupActivity {
  const { topics } = group;
  return {
    ...group,
    lag: sumKnown(topics.map(({ lag }) => lag)),
    lagSeconds: maxKnown(topics.map(({ lagSeconds }) => lagSeconds)),
    recordsPerSecond: sumKnown(topics.map(({ recordsPerSecond }) => recordsPerSecond)),
    stalledSeconds: maxKnown(topics.map(({ stalledSeconds }) => stalledSeconds)) ?? 0,
    neverCommitted: topics.some(({ neverCommitted }) => neverCommitted),
  };
}

/** Returns Kafka's name of a partition, such as `orders-0`. */
export const partitionName = ({ topic, partition }: TopicPartition): string => `${topic}-${partition}`;
