import type { ShareStates } from '../coordinator/group/share/share-states.ts';
import type { ShareCoordinator } from '../coordinator/share/share-coordinator.ts';
import type { ShareGroupConfig } from '../settings/share-group-config.ts';
import type { SharePartitions } from './share-partitions.ts';
import type { ShareSessions } from './share-sessions.ts';

/** The share group (KIP-932) components that API handlers use. */
export interface Shares {
  /** Persists share partition state for the partition leaders. */
  readonly coordinator: ShareCoordinator;
  /** The share partitions that this broker leads. */
  readonly partitions: SharePartitions;
  readonly sessions: ShareSessions;
  /** The group coordinator's client for the share coordinators. */
  readonly states: ShareStates;
  configOf(groupId: string): ShareGroupConfig;
}
