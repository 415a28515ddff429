// Reading from a broker near the client (KIP-392). The client says in which rack it is; the leader names a replica there, if it is not there itself, and that one
// serves what it has followed.
//
// Must stay true: in a cluster a compacted topic is read at its leader. Nobody else hears of a compaction: he would tell of aborted transactions whose markers
// are gone, or hand out records from his cache of whose abort nothing is known any more.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { MetadataImage, PartitionImage } from '../../image/image.ts';
import { topicConfigOf } from '../../settings/topic-config.ts';
import { ledPartition, type LedPartition } from '../led-partition.ts';
import type { Services } from '../services.ts';

/** The broker that a client in `rack` should read from instead of this one; -1 for none. */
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

/** The partition, if this broker leads it or a client in `rack` may read it here all the same. */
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
  // It is being opened: the client asks again.
  if (partition === undefined)
    return { error: ErrorCode.OFFSET_NOT_AVAILABLE, partition, image, topic: found };
  return { error: ErrorCode.NONE, partition, image, topic: found };
}

/** By topic: to work its settings out takes longer than the rest of a fetch. */
const compacted = new WeakMap<MetadataImage, Map<string, boolean>>();

function staysWithLeader({ partitions, metadata: { image }, settings }: Services, topic: string): boolean {
  if (!partitions.follows) return false;
  const known = compacted.get(image) ?? new Map<string, boolean>();
  compacted.set(image, known);
  if (!known.has(topic)) known.set(topic, topicConfigOf(image, settings, topic).log.compacts);
  return known.get(topic)!;
}
