// Says whether a group needs attention. The page also uses this module, so it imports only types.
import type { GroupActivity } from './activity-contract.ts';

/** How long a group with unread records may make no progress. Brokers use the same limit. */
export const STALL_SECONDS = 120;

type GroupCondition = 'stalled' | 'uncommitted';

/** A group without members is stopped, not stalled. A new group has some time for its first commit. */
export function groupCondition({
  members,
  lagSeconds,
  stalledSeconds,
  neverCommitted,
}: Pick<GroupActivity, 'members' | 'lagSeconds' | 'stalledSeconds' | 'neverCommitted'>):
  | GroupCondition
  | undefined {
  if (members === 0) return undefined;
  if (stalledSeconds > 0) return 'stalled';
  return neverCommitted && (lagSeconds ?? 0) > STALL_SECONDS ? 'uncommitted' : undefined;
}
