// Generates cluster IDs and topic IDs: 16 random bytes as unpadded base64url, which is Kafka's UUID format.
// The cluster ID is created when brokers first start on empty storage.
import type { Random } from '@moldau/runtime';
import type { MetadataChange } from '../metadata-image/change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { MetadataError } from './metadata-store.ts';

const UUID_BYTES = 16;

export function newClusterId(random: Random): string {
  return newUuid(random);
}

/**
 * Returns a random topic ID. It is never one of Kafka's reserved UUIDs, such as zero or one. It never starts
 * with a dash, because command-line tools would parse it as a flag.
 */
export function newTopicId(random: Random): string {
  return newUuid(random);
}

export function newUuid(random: Random): string {
  for (;;) {
    const bytes = random.bytes(UUID_BYTES);
    const text = Buffer.from(bytes).toString('base64url');
    if (!text.startsWith('-') && bytes.subarray(0, UUID_BYTES - 1).some((byte) => byte !== 0)) {
      return text;
    }
  }
}

type ClusterCreated = Extract<MetadataChange, { kind: 'cluster-created' }>;

/**
 * Returns the change that creates the cluster, or an empty array if the cluster already exists.
 * @param configuredId the value of `moldau.cluster.id`
 * @throws MetadataError `CLUSTER_ID_MISMATCH` if the cluster exists and its id is not `configuredId`
 */
export function planClusterCreation(
  image: MetadataImage,
  random: Random,
  configuredId: string | undefined,
): readonly ClusterCreated[] {
  if (image.clusterId !== '') {
    if (configuredId === undefined || configuredId === image.clusterId) return [];
    throw new MetadataError(
      'CLUSTER_ID_MISMATCH',
      `The stored cluster id is ${image.clusterId}, but moldau.cluster.id (CLUSTER_ID) is ${configuredId}. ` +
        'Check that this is the right data. If it is, set the stored id or remove the config.',
    );
  }
  return [{ kind: 'cluster-created', clusterId: configuredId ?? newClusterId(random) }];
}
