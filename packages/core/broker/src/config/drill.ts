// Marks a cluster as a drill: a copy whose original is still in use (docs/decisions/drills.md).
import type { MetadataChange } from '../metadata-image/change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';

const NAME = 'moldau.drill';

/** Returns the changes that set or remove the dynamic config `moldau.drill`. */
export function planDrill({ brokerConfigs }: MetadataImage, isDrill: boolean): MetadataChange[] {
  if (!isDrill && brokerConfigs.get('')?.has(NAME) !== true) return [];
  const configs = { [NAME]: isDrill ? 'true' : null };
  return [{ kind: 'configs-changed', resource: 'broker', name: '', configs }];
}
