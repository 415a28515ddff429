import { isDeepStrictEqual } from 'node:util';
import type { MetadataImage } from '../../image/image.ts';

/**
 * Returns the topics that differ between two images. A process that catches up from a snapshot uses it to
 * notify its subscribers, because it does not have the changes in between.
 */
export function diffTopics(before: MetadataImage, next: MetadataImage): ReadonlySet<string> {
  const names = new Set([...before.topics.keys(), ...next.topics.keys()]);
  for (const name of names) {
    const same =
      isDeepStrictEqual(before.topics.get(name), next.topics.get(name)) &&
      isDeepStrictEqual(before.topicConfigs.get(name), next.topicConfigs.get(name));
    if (same) names.delete(name);
  }
  return names;
}
