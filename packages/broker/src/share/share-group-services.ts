// The interface between the API handlers and the share group components.
import type { Persister } from '../coordinator/group/share/persister.ts';
import type { ShareCoordinator } from '../coordinator/share/share-coordinator.ts';
import type { ShareGroupConfig } from '../config/definitions/group-configs.ts';
import type { DeadLetterWriter } from './dead-letter-writer.ts';
import type { SharePartitionManager } from './share-partition-manager.ts';
import type { ShareSessionCache } from './share-session-cache.ts';

/** The share group (KIP-932) components that API handlers use. */
export interface ShareGroupServices {
  /** Persists share partition state for the partition leaders. */
  readonly coordinator: ShareCoordinator;
  /** The share partitions that this broker leads. */
  readonly partitions: SharePartitionManager;
  readonly sessions: ShareSessionCache;
  readonly deadLetters: Readonly<Pick<DeadLetterWriter, 'written' | 'failures'>>;
  /** The client through which the group coordinator calls the share coordinators. */
  readonly persister: Persister;
  getConfig(groupId: string): ShareGroupConfig;
}
