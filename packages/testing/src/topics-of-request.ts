// Extracts the topics from a request of any API, for matching a fault's `topic`.
import { uuidEquals, ZERO_UUID } from '@moldau/protocol';

/** The fields that contain topics, directly or nested. */
const TOPIC_LIST_FIELDS = ['topicData', 'topics', 'topicNames', 'groups', 'transactions'] as const;

/** @param findTopicName returns the name of a topic id, or undefined if it is unknown */
export function getRequestTopics(
  message: unknown,
  findTopicName: (id: Uint8Array) => string | undefined,
): ReadonlySet<string> {
  const names = new Set<string>();
  collectTopics(message, findTopicName, names);
  return names;
}

function collectTopics(message: unknown, findTopicName: (id: Uint8Array) => string | undefined, names: Set<string>): void {
  if (typeof message !== 'object' || message === null) return;
  for (const list of TOPIC_LIST_FIELDS) {
    const entries = (message as Record<string, unknown>)[list];
    if (!Array.isArray(entries)) continue;
    for (const entry of entries as unknown[]) {
      if (typeof entry === 'string') {
        if (list !== 'groups') names.add(entry);
        continue;
      }
      if (list === 'groups' || list === 'transactions') collectTopics(entry, findTopicName, names);
      else addTopic(entry as TopicEntry, findTopicName, names);
    }
  }
}

interface TopicEntry {
  readonly name?: string | null;
  readonly topic?: string;
  readonly topicId?: Uint8Array;
}

function addTopic(
  { name, topic, topicId }: TopicEntry,
  findTopicName: (id: Uint8Array) => string | undefined,
  names: Set<string>,
): void {
  const explicitName = name ?? topic ?? '';
  const resolvedName =
    explicitName !== '' || topicId === undefined || uuidEquals(topicId, ZERO_UUID) ? explicitName : findTopicName(topicId);
  if (resolvedName !== undefined && resolvedName !== '') names.add(resolvedName);
}
