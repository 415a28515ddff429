import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { toKafkaError } from '../unanswered.ts';
import type { GroupShards } from './group-shards.ts';
import { respondWith, type GroupMetadataManager } from './group-state.ts';

/** Describes each distinct group on its shard. If a shard fails, all of its groups get that shard's error. */
export async function describeGroupsByShard<Described extends { readonly groupId: string }>(
  shards: GroupShards,
  requestedIds: readonly string[],
  describe: (state: GroupMetadataManager, groupId: string) => Described,
  toErrorResult: (fields: { readonly groupId: string; readonly errorCode: ErrorCode }) => Described,
): Promise<Described[]> {
  const shardResults = [...shards.byPartition(requestedIds)].map(async ([partition, groupIds]) => {
    try {
      return await shards.decideIn<Described[]>(partition, (state, context) =>
        respondWith(
          context,
          groupIds.map((groupId) => describe(state, groupId)),
        ),
      );
    } catch (error) {
      const errorCode = ErrorCode[toKafkaError(error)];
      return groupIds.map((groupId) => toErrorResult({ groupId, errorCode }));
    }
  });
  const described = new Map((await Promise.all(shardResults)).flat().map((group) => [group.groupId, group]));
  return [...described.values()];
}
