// Extracts the topics from a request of any API, for matching a fault's `topic`.
import { uuidEquals, ZERO_UUID } from '@moldau/protocol';

/** The fields that contain topics, directly or nested. */
const LISTS = ['topicData', 'topics', 'topicNames', 'groups', 'transactions'] as const;

/** @param findTopicName returns the name of a topic id, or undefined if it is unknown */
export function topicsOfRequest(
  message: unknown,
  nameOf: (id: Uint8Array) => string | undefined,
): ReadonlySet<string> {
  const names = new Set<string>();
  collect(message, nameOf, names);
  return names;
}

function collect(message: unknown, nameOf: (id: Uint8Array) => string | undefined, names: Set<string>): void {
  if (typeof message !== 'object' || message === null) return;
  for (const list of LISTS) {
    const entries = (message as Record<string, unknown>)[list];
    if (!Array.isArray(entries)) continue;
    for (const entry of entries as unknown[]) {
      if (typeof entry === 'string') {
        if (list !== 'groups') names.add(entry);
        continue;
      }
      if (list === 'groups' || list === 'transactions') collect(entry, nameOf, names);
      else addTopic(entry as TopicEntry, nameOf, names);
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
  nameOf: (id: Uint8Array) => string | undefined,
  names: Set<string>,
): void {
  const said = name ?? topic ?? '';
  const meant =
    said !== '' || topicId === undefined || uuidEquals(topicId, ZERO_UUID) ? said : nameOf(topicId);
  if (meant !== undefined && meant !== '') names.add(meant);
}
