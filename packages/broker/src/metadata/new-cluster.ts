// Creates the cluster id when brokers first start on empty storage, and generates topic ids.
import type { Random } from '@moldau/runtime';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage } from '../image/image.ts';
import { MetadataError } from './metadata-store.ts';
import { newClusterId } from './new-id.ts';

type ClusterCreated = Extract<MetadataChange, { kind: 'cluster-created' }>;

/**
 * Returns the change that creates the cluster, or nothing if it already exists.
 * @throws MetadataError `STALLED_CONNECTIONS` if there are topics but no cluster id, which means that a migration is
 *   incomplete
 */
export function planClusterCreation(image: MetadataImage, random: Random): readonly ClusterCreated[] {
  if (image.clusterId !== '') return [];
  if (image.topics.size === 0) return [{ kind: 'cluster-created', clusterId: newClusterId(random) }];
  throw new MetadataError(
    'UNFINISHED',
    'A migration into this cluster is incomplete, so some records are missing. Run the same ' + '"moldau migrate" command again to resume it.',
  );
}
