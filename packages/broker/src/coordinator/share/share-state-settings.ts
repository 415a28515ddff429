// The share coordinator's config and limits.

export interface ShareCoordinatorConfig {
  /** `share.coordinator.snapshot.update.records.per.snapshot` */
  readonly updatesPerSnapshot: number;
  /** `share.coordinator.state.topic.prune.interval.ms` */
  readonly pruneIntervalMs: number;
  /**
   * A snapshot more than this many records before the log end is rewritten, so that older records can be
   * deleted.
   */
  readonly maxSnapshotLag: number;
  /** Memory limit for the state of all share partitions. Above it, no new partition is initialized. */
  readonly maxStoredBytes: number;
  /** Maximum number of pending requests per partition. */
  readonly maxPendingRequests: number;
  /** Delay before retrying a background write that failed. */
  readonly retryDelayMs: number;
  /** How long requests wait for a partition to load before they fail with COORDINATOR_LOAD_IN_PROGRESS. */
  readonly loadWaitMs: number;
}

export const DEFAULT_SHARE_COORDINATOR_CONFIG: ShareCoordinatorConfig = {
  updatesPerSnapshot: 500,
  pruneIntervalMs: 300_000,
  maxSnapshotLag: 50_000,
  maxStoredBytes: 128 * 1024 * 1024,
  maxPendingRequests: 100_000,
  retryDelayMs: 1_000,
  loadWaitMs: 1_000,
};
