// Confirms that a response from a group coordinator's memory is current. A coordinator can have been replaced
// without noticing. Requests that write records need no confirmation, because its writes are fenced.
import { ErrorCode } from '@moldau/protocol';
import { GROUP_METADATA_TOPIC } from '../../config/internal-topics.ts';
import type { BrokerContext } from '../context.ts';

/** Returns false if another broker may have become the coordinator of one of the groups. */
export async function isStillCoordinator(
  { groups, partitions, metadata }: BrokerContext,
  groupIds: readonly string[],
): Promise<boolean> {
  const topic = metadata.image.topics.get(GROUP_METADATA_TOPIC);
  if (topic === undefined) return true;
  const indexes = new Set(groupIds.map((groupId) => groups.partitionFor(groupId)));
  const logs = Array.from(indexes, (index) => partitions.get(topic.id, index)?.log);
  if (logs.includes(undefined)) return false;
  const confirmed = await Promise.allSettled(logs.map(async (log) => log!.confirmLeadership?.()));
  return confirmed.every(({ status }) => status === 'fulfilled');
}

/** The errors with which a deletion reports the state of a group. Clients do not retry them. */
export const GROUP_STATE_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.GROUP_ID_NOT_FOUND,
  ErrorCode.NON_EMPTY_GROUP,
]);
