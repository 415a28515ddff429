// Fetching from the closest replica (KIP-392). If the leader is not in the client's rack, it redirects the
// client to a replica that is.
//
// Invariants: on the cluster engine, compacted topics are read only from the leader. Followers are not
// notified of compaction. They could report aborted transactions whose markers are gone, or serve cached
// records that are no longer known to be aborted.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { MetadataImage, PartitionImage } from '../../image/image.ts';
import { topicConfigOf } from '../../settings/topic-config.ts';
import { ledPartition, type LedPartition } from '../led-partition.ts';
import type { Services } from '../services.ts';

/** Returns the broker that a client in `rack` should read from instead of this one, or -1. */
export function nearReplica(
  services: Services,
  topic: string,
  { leader, isr }: PartitionImage,
  rack: string,
): number {
  const { brokerId, metadata } = services;
  if (rack === '' || leader !== brokerId || staysWithLeader(services, topic)) return -1;
  const { brokers } = metadata.image;
  if (brokers.get(leader)?.rack === rack) return -1;
  return isr.find((id) => brokers.get(id)?.rack === rack) ?? -1;
}

/** Returns the partition if this broker leads it, or may serve it as a follower to a client in `rack`. */
export function readablePartition(
  services: Services,
  topic: string,
  index: number,
  rack: string,
): LedPartition {
  const led = ledPartition(services, topic, index);
  const { partitions, metadata, brokerId } = services;
  const isHere = rack !== '' && metadata.image.brokers.get(brokerId)?.rack === rack;
  if (led.error !== ErrorCode.NOT_LEADER_OR_FOLLOWER || !partitions.follows || !isHere) return led;
  const { image, topic: found } = led;
  if (image === undefined || found === undefined || !image.replicas.includes(brokerId)) return led;
  if (staysWithLeader(services, topic)) return led;
  const partition = partitions.followed(found, index);
  // The partition is still being opened. The client will retry.
  if (partition === undefined)
    return { error: ErrorCode.OFFSET_NOT_AVAILABLE, partition, image, topic: found };
  return { error: ErrorCode.NONE, partition, image, topic: found };
}

/** Cached per topic, because resolving a topic's config takes longer than the rest of a fetch. */
const compacted = new WeakMap<MetadataImage, Map<string, boolean>>();

function staysWithLeader({ partitions, metadata: { image }, settings }: Services, topic: string): boolean {
  if (!partitions.follows) return false;
  const known = compacted.get(image) ?? new Map<string, boolean>();
  compacted.set(image, known);
  if (!known.has(topic)) known.set(topic, topicConfigOf(image, settings, topic).log.compacts);
  return known.get(topic)!;
}
