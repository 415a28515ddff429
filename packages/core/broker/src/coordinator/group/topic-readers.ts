// Handles ListTopicReaders. It lists the topics of every share group, and the positions of all other groups
// in the requested topics.
//
// Invariant: a response without an error covers every requested shard, because records are deleted on its
// basis.
import { ErrorCode } from '@moldau/protocol';
import {
  type ListTopicReadersRequest,
  type ListTopicReadersResponse,
  newListTopicReadersResponse,
} from '@moldau/protocol/messages/list-topic-readers';
import { toKafkaError } from '../runtime/coordinator-error.ts';
import { respondWith } from '../runtime/coordinator-runtime.ts';
import type { GroupMetadataManager } from './group-metadata-manager.ts';
import type { GroupShards } from './group-shards.ts';
import { summarizeGroups } from './group-summaries.ts';

type Readers = Omit<ListTopicReadersResponse, 'errorCode'>;

export async function handleListTopicReaders(
  shards: GroupShards,
  request: ListTopicReadersRequest,
): Promise<ListTopicReadersResponse> {
  const topics = new Set(request.consumedTopics);
  const found: Readers[] = [];
  try {
    for (const shard of new Set(request.shards))
      found.push(
        await shards.decideIn<Readers>(shard, (state, context) =>
          respondWith(context, listReaders(state, topics)),
        ),
      );
  } catch (error) {
    return newListTopicReadersResponse({ errorCode: ErrorCode[toKafkaError(error)] });
  }
  return newListTopicReadersResponse({
    shareGroups: found.flatMap(({ shareGroups }) => shareGroups),
    consumers: found.flatMap(({ consumers }) => consumers),
  });
}

function listReaders(state: GroupMetadataManager, topics: ReadonlySet<string>): Readers {
  const readers: Readers = { shareGroups: [], consumers: [] };
  for (const { groupId, initialized } of state.shareGroups.values())
    for (const [id, { name }] of initialized)
      if (state.topics.isDeleted?.(id) !== true) readers.shareGroups.push({ groupId, topic: name });
  if (topics.size === 0) return readers;
  for (const group of summarizeGroups(state)) {
    const subscribed = group.members > 0 ? group.uncommittedTopics() : [];
    for (const topic of [...Array.from(group.offsets, ([name]) => name), ...subscribed]) {
      if (!topics.has(topic)) continue;
      const committed = new Map(state.offsets.forTopic(group.groupId, topic));
      // A group needs all records of a partition in which it has not committed yet.
      for (let partition = 0; partition < (state.topics.topic(topic)?.partitions ?? 0); partition++)
        readers.consumers.push({ topic, partition, offset: committed.get(partition)?.offset ?? 0 });
    }
  }
  return readers;
}
