// Finds the source's leader for a copied partition, or the reason why it cannot be fetched.
//
// A partition is routed only to the cluster and the topic id that its copy came from.
import { ErrorCode, errorName, uuidFromString } from '@moldau/protocol';
import type { PartitionLeader, SiteMetadata } from '../site/site.ts';

export interface SourcePartition extends PartitionLeader {
  readonly topicId: Uint8Array;
}

export type Route =
  | { readonly state: 'routed'; readonly source: SourcePartition }
  | { readonly state: 'leaderless' | 'unavailable' | 'deleted' | 'recreated'; readonly reason: string };

/** Where a copy came from. The ids are undefined once the mirror or the topic is deleted on the target. */
interface Origin {
  readonly clusterId: string | undefined;
  readonly topicId: string | undefined;
  readonly topic: string;
  readonly partition: number;
}

export function findRoute(origin: Origin, { clusterId, topics }: SiteMetadata): Route {
  if (clusterId !== origin.clusterId)
    return { state: 'unavailable', reason: describeOtherCluster(clusterId, origin.clusterId) };
  const topic = topics.get(origin.topic);
  if (topic === undefined || topic.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return { state: 'deleted', reason: 'The source has deleted the topic. The copy is kept.' };
  if (topic.errorCode !== ErrorCode.NONE)
    return {
      state: 'unavailable',
      reason: `The source reports ${errorName(topic.errorCode)} for the topic.`,
    };
  if (topic.id !== origin.topicId)
    return {
      state: 'recreated',
      reason:
        'The source has recreated the topic. After a mistake on Moldau, run "moldau topics undelete" ' +
        'there. To copy the new topic, run "moldau mirror delete-copy".',
    };
  const partition = topic.partitions[origin.partition];
  if (partition === undefined) return { state: 'deleted', reason: 'The source has no such partition.' };
  if (partition.leader < 0)
    return { state: 'leaderless', reason: 'The partition has no leader in the source.' };
  return { state: 'routed', source: { ...partition, topicId: uuidFromString(topic.id) } };
}

/** Returns true if `findRoute` has the same results for both. */
export function hasSameRoutes(a: SiteMetadata, b: SiteMetadata): boolean {
  if (a.clusterId !== b.clusterId || a.topics.size !== b.topics.size) return false;
  return a.topics.values().every(({ name, id, errorCode, partitions }) => {
    const other = b.topics.get(name);
    if (other?.id !== id || other.errorCode !== errorCode || other.partitions.length !== partitions.length)
      return false;
    return other.partitions.every(
      ({ leader, leaderEpoch }, index) =>
        leader === partitions[index]!.leader && leaderEpoch === partitions[index]!.leaderEpoch,
    );
  });
}

export const describeOtherCluster = (found: string, expected: string | undefined): string =>
  `The source's address leads to the cluster ${found}, but the mirror copies the cluster ${expected}.`;
