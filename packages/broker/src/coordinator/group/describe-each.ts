import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { unanswered } from '../unanswered.ts';
import type { GroupShards } from './group-shards.ts';
import { answered, type GroupState } from './group-state.ts';

/** Describes each distinct group on its shard. If a shard fails, all of its groups get that shard's error. */
export async function describeEach<Described extends { readonly groupId: string }>(
  shards: GroupShards,
  asked: readonly string[],
  describe: (state: GroupState, groupId: string) => Described,
  refused: (fields: { readonly groupId: string; readonly errorCode: ErrorCode }) => Described,
): Promise<Described[]> {
  const parts = [...shards.byPartition(asked)].map(async ([partition, groupIds]) => {
    try {
      return await shards.decideIn<Described[]>(partition, (state, context) =>
        answered(
          context,
          groupIds.map((groupId) => describe(state, groupId)),
        ),
      );
    } catch (error) {
      const errorCode = ErrorCode[unanswered(error)];
      return groupIds.map((groupId) => refused({ groupId, errorCode }));
    }
  });
  const described = new Map((await Promise.all(parts)).flat().map((group) => [group.groupId, group]));
  return [...described.values()];
}
