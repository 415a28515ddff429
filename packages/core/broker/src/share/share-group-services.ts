// The interface between the API handlers and the share group components.
import type { ErrorCode } from '@moldau/protocol';
import type { Persister } from '../coordinator/group/share/persister.ts';
import type { ShareCoordinator } from '../coordinator/share/share-coordinator.ts';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import type { ShareGroupConfig } from '../config/definitions/group-configs.ts';
import type { DeadLetterWriter } from './dead-letter-writer.ts';
import type { LeaderPartition, SharePartitionManager } from './share-partition-manager.ts';
import type { SharePartition } from './share-partition.ts';
import type { ShareRateLimits } from './share-rate-limits.ts';
import type { ShareSessionCache } from './share-session-cache.ts';
import type { ShareStateStore } from './share-state-store.ts';

/** The share group (KIP-932) components that API handlers use. */
export interface ShareGroupServices {
  readonly store: ShareStateStore;
  /** Persists share partition state for the partition leaders. */
  readonly coordinator: ShareCoordinator;
  /** The share partitions that this broker leads. */
  readonly partitions: SharePartitionManager;
  readonly sessions: ShareSessionCache;
  readonly deadLetters: Readonly<Pick<DeadLetterWriter, 'written' | 'failures'>>;
  /** The client through which the group coordinator calls the share coordinators. */
  readonly persister: Persister;
  readonly rateLimits: ShareRateLimits;
  /** The offsets that were deleted before a group had finished them, since startup. */
  readonly lost: { readonly records: number };
  /** Opens a share partition for a caller that has no session. Resolves with an error code if that fails. */
  withPartition<Result>(
    id: SharePartitionId,
    leader: LeaderPartition,
    use: (share: SharePartition) => Result | Promise<Result>,
  ): Promise<Result | ErrorCode>;
  /** For a worker, the defaults are `earliest` and `read_committed`. */
  getConfig(groupId: string, isWorker?: boolean): ShareGroupConfig;
}
