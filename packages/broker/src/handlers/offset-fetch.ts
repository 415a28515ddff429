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
  chunking: [
    {
      levels: [
        { requestField: 'groups', responseField: 'groups', keyFields: ['groupId'] },
        { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] },
        { requestField: 'partitionIndexes', responseField: 'partitions', keyFields: [] },
      ],
      size: 100,
    },
    {
      levels: [
        { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
        { requestField: 'partitionIndexes', responseField: 'partitions', keyFields: [] },
      ],
      size: 1000,
    },
  ],
  async handle(services, context, request) {
    const response = await services.groups.offsetFetch(request, context);
    const groups = request.groups.map(({ groupId }) => groupId);
    const groupIds = groups.length > 0 ? groups : [request.groupId];
    return (await isStillCoordinator(services, groupIds)) ? response : toNotCoordinatorResponse(response);
  },
});

/**
 * Confirms that this broker has not been replaced as coordinator without noticing. Stale offsets would make a
 * consumer reprocess records. Other coordinator APIs need no such check, because they write records and are
 * fenced.
 */
async function isStillCoordinator(
  { groups, partitions, metadata }: Services,
  groupIds: readonly string[],
): Promise<boolean> {
  const topic = metadata.image.topics.get(GROUP_METADATA_TOPIC);
  if (topic === undefined) return true;
  const indexes = new Set(groupIds.map((groupId) => groups.partitionFor(groupId)));
  const checks = Array.from(indexes, async (index) => partitions.get(topic.id, index)?.log.confirmLeadership?.());
  const confirmed = await Promise.allSettled(checks);
  return confirmed.every(({ status }) => status === 'fulfilled');
}

/**
 * The oldest versions have only per-partition errors. Without one, the client would conclude that nothing was
 * committed.
 */
function toNotCoordinatorResponse({ groups, topics }: OffsetFetchResponse): OffsetFetchResponse {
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
