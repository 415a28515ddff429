// Extracts the subscribed topics from a classic member's metadata (ConsumerProtocolSubscription).
//
// The coordinator needs the topics only to decide which offsets may be deleted. It reads just the prefix that
// all versions share, so it also accepts future versions:
//
//   version int16 | topic count int32 | per topic: length int16, UTF-8 | fields of later versions
//
// Members can send arbitrary bytes. If the metadata cannot be parsed, the topics are treated as unknown.
import { memberMetadata } from './classic-group.ts';
import type { ClassicGroup } from './classic-group.ts';
import { PackedNames } from './packed-names.ts';

export const CONSUMER_PROTOCOL_TYPE = 'consumer';

const utf8 = new TextDecoder('utf-8', { fatal: true });

/** Returns the topics of one subscription, or undefined if the metadata is malformed. */
export function parseSubscribedTopics(metadata: Uint8Array): string[] | undefined {
  const view = new DataView(metadata.buffer, metadata.byteOffset, metadata.byteLength);
  if (metadata.byteLength < 6 || view.getInt16(0) < 0) return undefined;
  const count = view.getInt32(2);
  let position = 6;
  if (count < 0 || count > (metadata.byteLength - position) / 2) return undefined;
  const topics: string[] = [];
  for (let left = count; left > 0; left--) {
    if (position + 2 > metadata.byteLength) return undefined;
    const length = view.getInt16(position);
    position += 2;
    if (length < 0 || position + length > metadata.byteLength) return undefined;
    try {
      topics.push(utf8.decode(metadata.subarray(position, position + length)));
    } catch {
      return undefined;
    }
    position += length;
  }
  return topics;
}

/**
 * Returns the topics that any member subscribes to. Returns undefined if the protocol type is not `consumer`
 * or if a member's subscription cannot be parsed.
 */
export function computeSubscribedTopics(group: ClassicGroup): PackedNames | undefined {
  if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return undefined;
  const topics = new Set<string>();
  if (group.members.size === 0) return new PackedNames(topics);
  if (group.protocolName === null) return undefined;
  for (const member of group.members.values()) {
    const memberTopics = parseSubscribedTopics(memberMetadata(member, group.protocolName));
    if (memberTopics === undefined) return undefined;
    for (const topic of memberTopics) topics.add(topic);
  }
  return new PackedNames(topics);
}

/**
 * Whether the group uses the topic's offsets. A consumer group with unknown subscriptions may use any topic.
 */
export const isSubscribedTo = (group: ClassicGroup, topic: string): boolean =>
  group.subscribedTopics === undefined
    ? group.protocolType === CONSUMER_PROTOCOL_TYPE
    : group.subscribedTopics.has(topic);
