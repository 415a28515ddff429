// Replaces permanently removed brokers in replica lists, and handles UnregisterBroker.
//
// All brokers share the same storage, so a replica is merely a candidate for leadership, and replacing a
// replica moves no data. The substitute comes from the rack with the fewest replicas of the partition. Within
// that rack, it is the broker with the fewest replicas overall.
//
// UnregisterBroker permanently removes a stopped broker:
//
// - A running broker is rejected, because it would register again immediately.
// - A stopped broker's configs are deleted, and running brokers replace it in replica lists. If no broker can
//   replace it, the replication factor shrinks, but a partition never loses its only replica.
// - A broker that the metadata does not mention gets BROKER_ID_NOT_REGISTERED.
//
// A stopped broker leaves the live broker list automatically (`planMembershipChange`). Its configs remain
// until it is unregistered. It stays in replica lists until it is unregistered or replaced (see
// replica-healer.ts).
//
// Invariants:
// - `replaceReplicas` changes no leader and no leader epoch.
// - `replaceReplicas` keeps the replication factor. Without a substitute, the absent broker stays in the
//   list.
import { ErrorCode } from '@moldau/protocol';
import { errorOutcome, type Outcome, SUCCESS } from '../../config/outcome.ts';
import { applyChanges } from '../../metadata-image/apply-change.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';

/** Returns the IDs of the brokers that are in a replica list but are not running. */
export function absentReplicas(image: MetadataImage): Set<number> {
  const absent = new Set<number>();
  for (const { partitions } of image.topics.values())
    for (const { replicas } of partitions)
      for (const id of replicas) if (!image.brokers.has(id)) absent.add(id);
  return absent;
}

/**
 * Returns the changes that replace the departed brokers in all replica lists.
 * @param departed the IDs of the brokers to replace. IDs of running brokers are ignored.
 */
export function replaceReplicas(image: MetadataImage, departed: ReadonlySet<number>): MetadataChange[] {
  const { brokers, topics } = image;
  const isDeparted = (id: number): boolean => departed.has(id) && !brokers.has(id);
  const loads = new Map<number, number>();
  const addLoad = (id: number): void => void loads.set(id, (loads.get(id) ?? 0) + 1);
  for (const { partitions } of topics.values())
    for (const { replicas } of partitions) replicas.forEach(addLoad);
  const substituteFor = (replicas: readonly number[]): number | undefined => {
    const inRack = (rack: string | null): number =>
      replicas.filter((id) => brokers.get(id)?.rack === rack).length;
    return [...brokers.values()]
      .filter(({ id }) => !replicas.includes(id))
      .sort((a, b) => inRack(a.rack) - inRack(b.rack) || (loads.get(a.id) ?? 0) - (loads.get(b.id) ?? 0))[0]
      ?.id;
  };
  const changes: MetadataChange[] = [];
  for (const { name, partitions } of topics.values()) {
    for (const [partition, before] of partitions.entries()) {
      let { replicas } = before;
      for (const gone of before.replicas.filter(isDeparted)) {
        const substitute = substituteFor(replicas);
        if (substitute === undefined) break;
        addLoad(substitute);
        // Put the substitute last, so that it does not displace the preferred leader.
        replicas = [...replicas.filter((id) => id !== gone), substitute];
      }
      if (replicas === before.replicas) continue;
      const state = { ...before, replicas, isr: replicas.filter((id) => brokers.has(id)) };
      changes.push({ kind: 'partition-changed', topic: name, partition, state });
    }
  }
  return changes;
}

/**
 * Returns the changes and the response for an UnregisterBroker request, for use in `MetadataStore.propose`.
 */
export function unregisterBroker(
  image: MetadataImage,
  brokerId: number,
): { readonly changes: readonly MetadataChange[]; readonly response: Outcome } {
  if (image.brokers.has(brokerId)) {
    const message = `Broker ID ${brokerId} is running. Stop it (or start with fewer --brokers), then unregister it.`;
    return { changes: [], response: errorOutcome(ErrorCode.INVALID_REQUEST, message) };
  }
  const replaced = replaceReplicas(image, new Set([brokerId]));
  const dropped = removeReplica(applyChanges(image, replaced), brokerId);
  const changes = [...replaced, ...dropped, ...removeConfigs(image, brokerId)];
  return changes.length > 0
    ? { changes, response: SUCCESS }
    : {
        changes,
        response: errorOutcome(
          ErrorCode.BROKER_ID_NOT_REGISTERED,
          `Broker ID ${brokerId} is not currently registered`,
        ),
      };
}

function removeReplica(image: MetadataImage, brokerId: number): MetadataChange[] {
  const changes: MetadataChange[] = [];
  for (const { name, partitions } of image.topics.values()) {
    for (const [index, partition] of partitions.entries()) {
      const replicas = partition.replicas.filter((id) => id !== brokerId);
      if (replicas.length === partition.replicas.length || replicas.length === 0) continue;
      // Removing a replica bumps the leader epoch, as in a reassignment.
      const state = {
        ...partition,
        leaderEpoch: partition.leaderEpoch + 1,
        replicas,
        isr: partition.isr.filter((id) => id !== brokerId),
      };
      changes.push({ kind: 'partition-changed', topic: name, partition: index, state });
    }
  }
  return changes;
}

function removeConfigs(image: MetadataImage, brokerId: number): MetadataChange[] {
  const name = String(brokerId);
  const overrides = image.brokerConfigs.get(name);
  if (overrides === undefined) return [];
  const configs = Object.fromEntries([...overrides.keys()].map((key): [string, null] => [key, null]));
  return [{ kind: 'configs-changed', resource: 'broker', name, configs }];
}
