// Says whether a group needs attention. The page also uses this module, so it imports only types.
import type { GroupActivity } from './activity-contract.ts';

/** How long a record may wait for the first commit of a new group. */
const FIRST_COMMIT_SECONDS = 120;

type GroupCondition = 'stalled' | 'uncommitted';

/** A group without members is stopped, not stalled. */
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
  return neverCommitted && (lagSeconds ?? 0) > FIRST_COMMIT_SECONDS ? 'uncommitted' : undefined;
}
