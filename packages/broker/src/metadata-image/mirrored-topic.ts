// The error for a request that would change a mirrored topic. Only its mirror may do that.
import type { MetadataImage } from './image.ts';

/** Returns the message for POLICY_VIOLATION, or undefined if the topic is not mirrored. */
export function findMirroredTopicError(image: MetadataImage, topic: string): string | undefined {
  const mirror = image.mirroredTopics.get(topic)?.mirror;
  if (mirror === undefined) return undefined;
  return (
    `The topic ${topic} is a read-only copy that belongs to the mirror ${mirror}. Send the request to the ` +
    `source, or make the topic writable with "moldau mirror promote ${mirror}".`
  );
}
