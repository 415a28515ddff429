import { ErrorCode } from '@moldau/protocol';
import type { AdminContext } from '../core/door.ts';

/** Returns an `onRetry` callback that invalidates the cached group coordinator after a coordinator error. */
export function invalidateGroupCoordinator(context: AdminContext): (group: string, errorCode: number) => void {
  return (group, errorCode) => {
    if (errorCode === ErrorCode.NOT_COORDINATOR || errorCode === ErrorCode.COORDINATOR_NOT_AVAILABLE) {
      context.cluster.invalidateCoordinator('group', group);
    }
  };
}
