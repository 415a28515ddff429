// Validates UnregisterBroker requests, which permanently remove a stopped broker.
//
// - A running broker is rejected, because it would register again immediately.
// - For a stopped broker, its configs are deleted and running brokers replace it in replica lists. If no
//   broker can replace it, the replication factor shrinks.
// - A broker that the metadata does not mention gets BROKER_ID_NOT_REGISTERED.
//
// A stopped broker leaves the live broker list automatically (`planMembershipChange`). Its replicas and configs
// remain until it returns or is unregistered.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import { applyChanges } from '../image/apply-change.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage } from '../image/image.ts';
import { replaceReplicas } from './replace-replicas.ts';

/** A proposal for `MetadataStore.propose`. */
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
