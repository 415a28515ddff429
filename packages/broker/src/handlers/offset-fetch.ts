import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartition,
  newOffsetFetchResponseTopic,
  offsetFetchRequest,
  offsetFetchResponse,
  type OffsetFetchRequest,
  type OffsetFetchResponse,
} from '@moldau/protocol/generated/offset-fetch.ts';
import { offsetFetchGuard } from './access/offset-guards.ts';
import { GROUP_METADATA_TOPIC } from '../settings/internal-topics.ts';
import { defineApi, type Services } from './services.ts';

export const offsetFetch = defineApi<OffsetFetchRequest, OffsetFetchResponse>({
  request: offsetFetchRequest,
  response: offsetFetchResponse,
guard: offsetFetchGuard,
  pieces: [
    {
      levels: [
        { asked: 'groups', answered: 'groups', by: ['groupId'] },
        { asked: 'topics', answered: 'topics', by: ['name', 'topicId'] },
        { asked: 'partitionIndexes', answered: 'partitions', by: [] },
      ],
      size: 100,
    },
    {
      levels: [
        { asked: 'topics', answered: 'topics', by: ['name'] },
        { asked: 'partitionIndexes', answered: 'partitions', by: [] },
      ],
      size: 1000,
    },
  ],
  async handle(services, context, request) {
    const answer = await services.groups.offsetFetch(request, context);
    const groups = request.groups.map(({ groupId }) => groupId);
    const groupIds = groups.length > 0 ? groups : [request.groupId];
    return (await stillCoordinates(services, groupIds)) ? answer : notCoordinator(answer);
  },
});

/**
 * Confirms that this broker has not been replaced as coordinator without noticing. Stale offsets would make a
 * consumer reprocess records. Other coordinator APIs need no such check, because they write records and are
 * fenced.
 */
async function stillCoordinates(
  { groups, partitions, metadata }: Services,
  groupIds: readonly string[],
): Promise<boolean> {
  const topic = metadata.image.topics.get(GROUP_METADATA_TOPIC);
  if (topic === undefined) return true;
  const indexes = new Set(groupIds.map((groupId) => groups.partitionFor(groupId)));
  const asked = Array.from(indexes, async (index) => partitions.get(topic.id, index)?.log.confirm?.());
  const confirmed = await Promise.allSettled(asked);
  return confirmed.every(({ status }) => status === 'fulfilled');
}

/**
 * The oldest versions have only per-partition errors. Without one, the client would conclude that nothing was
 * committed.
 */
function notCoordinator({ groups, topics }: OffsetFetchResponse): OffsetFetchResponse {
  const errorCode = ErrorCode.NOT_COORDINATOR;
  return newOffsetFetchResponse({
    errorCode,
    topics: topics.map(({ name, partitions }) =>
      newOffsetFetchResponseTopic({
        name,
        partitions: partitions.map(({ partitionIndex }) =>
          newOffsetFetchResponsePartition({ partitionIndex, committedOffset: -1, errorCode }),
        ),
      }),
    ),
    groups: groups.map(({ groupId }) => newOffsetFetchResponseGroup({ groupId, errorCode })),
  });
}
