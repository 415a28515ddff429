// The `simple` assignor for share groups, as in Kafka.
//
// Every partition gets the same number of members, which is more than one if there are more members than
// partitions. Members get equal numbers of partitions and keep existing assignments where possible.
import { DeadlineQueue } from '../../deadline-queue.ts';
import type { TargetPartitions } from '../consumer/member-partitions.ts';

export interface ShareSubscriber {
  readonly memberId: string;
  readonly topicIds: ReadonlySet<string>;
  readonly current: TargetPartitions;
}

interface Place {
  readonly topicId: string;
  readonly partition: number;
  readers: number;
}

export function assignShares(
  members: readonly ShareSubscriber[],
  partitions: ReadonlyMap<string, Iterable<number>>,
): ReadonlyMap<string, TargetPartitions> {
  const places: Place[] = [];
  for (const [topicId, numbers] of partitions)
    for (const partition of numbers) places.push({ topicId, partition, readers: 0 });
  const readersOf = Math.ceil(members.length / Math.max(1, places.length));
  const placesOf = Math.ceil((places.length * readersOf) / Math.max(1, members.length));
  const assigned = new Map(members.map(({ memberId }) => [memberId, new Map<string, Set<number>>()]));
  /** A min-heap of members by their number of partitions. */
  const sizes = new DeadlineQueue<ShareSubscriber>();
  for (const member of members) sizes.set(member, 0);
  const sizeOf = (member: ShareSubscriber): number => sizes.get(member) ?? 0;
  const give = (member: ShareSubscriber, place: Place): void => {
    const of = assigned.get(member.memberId) as Map<string, Set<number>>;
    of.set(place.topicId, (of.get(place.topicId) ?? new Set()).add(place.partition));
    sizes.set(member, sizeOf(member) + 1);
    place.readers++;
  };
  const mayRead = ({ memberId, topicIds }: ShareSubscriber, { topicId, partition }: Place): boolean =>
    topicIds.has(topicId) && assigned.get(memberId)?.get(topicId)?.has(partition) !== true;
  for (const member of members)
    for (const place of places) {
      if (member.current.get(place.topicId)?.has(place.partition) !== true) continue;
      const hasRoom = sizeOf(member) < placesOf && place.readers < readersOf;
      if (hasRoom && mayRead(member, place)) give(member, place);
    }
  const giveToLeastBusy = (place: Place): boolean => {
    const passedOver = new Map<ShareSubscriber, number>();
    let least = sizes.earliest()?.key;
    while (least !== undefined && !mayRead(least, place)) {
      passedOver.set(least, sizeOf(least));
      sizes.delete(least);
      least = sizes.earliest()?.key;
    }
    for (const [member, size] of passedOver) sizes.set(member, size);
    if (least !== undefined) give(least, place);
    return least !== undefined;
  };
  for (const place of places) while (place.readers < readersOf && giveToLeastBusy(place));
  // A member can still be empty, because the others kept all partitions or subscriptions differ.
  for (const member of members.filter((one) => sizeOf(one) === 0)) {
    let least: Place | undefined;
    for (const place of places)
      if (mayRead(member, place) && place.readers < (least?.readers ?? Infinity)) least = place;
    if (least !== undefined) give(member, least);
  }
  return assigned;
}
