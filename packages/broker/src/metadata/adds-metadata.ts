import type { MetadataChange } from '../image/change.ts';

/**
 * Returns true if the change is client-driven growth, which is rejected when the metadata is full. Removals
 * and changes that the broker itself needs are always allowed.
 */
export function growsMetadata(change: MetadataChange): boolean {
  switch (change.kind) {
    case 'topic-created':
      return !change.internal;
    case 'partitions-added':
      return true;
    case 'configs-changed':
      return Object.values(change.configs).some((value) => value !== null);
    case 'client-quotas-changed':
      return Object.values(change.values).some((value) => value !== null);
    case 'acls-changed':
    case 'scram-credentials-changed':
    case 'delegation-tokens-changed':
      return change.added.length > 0;
    default:
      return false;
  }
}
