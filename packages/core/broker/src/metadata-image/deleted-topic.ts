// The metadata of deleted topics that can be brought back. See docs/decisions/undelete.md.
//
// A producer usually creates the name again within a second. An undeletion appends the records of that
// successor to the deleted topic, partition by partition:
//
//   deleted     [ 0 ........ 999 ]
//   successor                     [ 0 ..... 99 ]
//   undeleted   [ 0 ........ 999 ][ 1000 .. 1099 ]      start 1000, end 1100, shift 1000
//
// Invariant: a topic id is never both live and deleted.
import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';

export interface DeletedTopicImage {
  readonly name: string;
  readonly id: string;
  readonly deletedAtMs: number;
  /** The principal of the DeleteTopics request, if there was one. */
  readonly deletedBy?: string | undefined;
  /** One for each partition. It is above the epoch of the last leader, which it fences. */
  readonly leaderEpochs: readonly number[];
  readonly replicationFactor: number;
  readonly configs: Readonly<Record<string, string>>;
  /** A hash of the ACLs that decided who could read the topic. */
  readonly readersHash: string;
  /** No producer from this id on has written to the topic. */
  readonly nextProducerId: number;
  readonly outcomes: TransactionOutcomes;
  readonly merges: readonly TopicMerge[];
}

/** By producer id, whether its first transaction that ended after the deletion was committed. */
type TransactionOutcomes = Readonly<Record<number, boolean>>;

export interface TopicMerge {
  readonly topicId: string;
  readonly successorId: string;
  /**
   * One for each partition of the successor, or null until its leader has stored it. The successor's records
   * have the offsets from `start` up to `end`, which are `shift` above their former ones. Only transaction
   * markers lie between `recordsEnd` and `start`.
   */
  readonly junctions: readonly (Junction | null)[];
}

/**
 * - `draining`: the name still belongs to the successor. Fetches fail, so consumers commit their positions.
 * - `merging`: the topic has its id again, but is unavailable. The leaders append the successor's records.
 * - `regrouping`: the coordinators restore the positions of the groups.
 * - `rejoining`: producers continue. Consumers must join again, which makes them fetch their new offsets.
 */
export type UndeletionStep = 'draining' | 'merging' | 'regrouping' | 'rejoining' | 'done';

/** It stays when it is done, because a sink can need its merges at any later time. */
export interface Undeletion {
  readonly topicId: string;
  readonly successorId: string | null;
  readonly step: UndeletionStep;
  /** The partitions that have not finished the step: the topic's while merging, else the coordinators'. */
  readonly pending: readonly number[];
  readonly outcomes: TransactionOutcomes;
  /** Oldest first. From `merging` on, the last one is that of `successorId`. */
  readonly merges: readonly TopicMerge[];
}

export interface DeletionsImage {
  /** By name, oldest first. */
  readonly deletedTopics: ReadonlyMap<string, readonly DeletedTopicImage[]>;
  /** By the name of a live topic. */
  readonly undeletions: ReadonlyMap<string, Undeletion>;
}

const MAX_OUTCOMES = 10_000;
const idsByImage = new WeakMap<object, ReadonlySet<string>>();

export function findDeletedTopic(
  { deletedTopics }: DeletionsImage,
  name: string,
  id: string | null,
): DeletedTopicImage | undefined {
  return deletedTopics.get(name)?.find((topic) => topic.id === id);
}

export function listDeletedTopics({ deletedTopics }: DeletionsImage): DeletedTopicImage[] {
  return [...deletedTopics.values()].flat();
}

export function isDeletedTopic(image: DeletionsImage, id: string): boolean {
  const ids = idsByImage.get(image.deletedTopics) ?? new Set(listDeletedTopics(image).map(({ id }) => id));
  idsByImage.set(image.deletedTopics, ids);
  return ids.has(id);
}

export function undeletionStep({ undeletions }: DeletionsImage, name: string): UndeletionStep {
  return undeletions.get(name)?.step ?? 'done';
}

/** Lists the deleted topics in which the producer can have a transaction whose outcome is not stored. */
export function listAwaitingOutcome(
  { deletedTopics }: Pick<DeletionsImage, 'deletedTopics'>,
  name: string,
  producerId: number,
): readonly DeletedTopicImage[] {
  return (deletedTopics.get(name) ?? []).filter(
    ({ nextProducerId, outcomes }) =>
      producerId < nextProducerId && !(producerId in outcomes) && Object.keys(outcomes).length < MAX_OUTCOMES,
  );
}
