// Feature levels (KIP-584). ApiVersions reports the levels that this broker supports and the levels that are
// finalized for the cluster, and clients adapt to them. For example, with transaction.version 2 a Java
// producer adds partitions to its transaction implicitly by producing to them (KIP-890).
//
// All features of Kafka 4.4 are listed. Two have no effect in Moldau:
// - eligible.leader.replicas.version, because every replica can always lead without data loss.
// - kraft.version, because there is no controller quorum to reconfigure.

/**
 * The `metadata.version` levels of Kafka's `4.3-IV0` and `4.4-IV2`. Moldau has one metadata format, so all
 * supported levels behave alike.
 */
const METADATA_VERSION_4_3 = 30;
const METADATA_VERSION_4_4 = 33;

export const METADATA_VERSION = 'metadata.version';
export const TRANSACTION_VERSION = 'transaction.version';
/** Level 1 enables the new consumer group protocol (KIP-848). */
export const GROUP_VERSION = 'group.version';

/**
 * Level 1 enables share groups (KIP-932). In Kafka, dead-letter queues (KIP-1191) require level 2. In Moldau,
 * level 1 is enough for them, so that a cluster that was adopted from Kafka 4.3 does not silently drop its
 * dead letters.
 */
export const SHARE_VERSION = 'share.version';

/** Level 1 enables streams groups (KIP-1071). */
export const STREAMS_VERSION = 'streams.version';

const ELIGIBLE_LEADER_REPLICAS_VERSION = 'eligible.leader.replicas.version';
export const KRAFT_VERSION = 'kraft.version';

/** The range of levels that this broker supports. */
export interface SupportedFeature {
  readonly minVersion: number;
  readonly maxVersion: number;
}

export const SUPPORTED_FEATURES: ReadonlyMap<string, SupportedFeature> = new Map([
  [METADATA_VERSION, { minVersion: METADATA_VERSION_4_3, maxVersion: METADATA_VERSION_4_4 }],
  [TRANSACTION_VERSION, { minVersion: 0, maxVersion: 2 }],
  [GROUP_VERSION, { minVersion: 0, maxVersion: 1 }],
  [SHARE_VERSION, { minVersion: 0, maxVersion: 2 }],
  [STREAMS_VERSION, { minVersion: 0, maxVersion: 1 }],
  [ELIGIBLE_LEADER_REPLICAS_VERSION, { minVersion: 0, maxVersion: 1 }],
  [KRAFT_VERSION, { minVersion: 0, maxVersion: 1 }],
]);

/** The feature levels of a new cluster. */
export const DEFAULT_FEATURES: ReadonlyMap<string, number> = new Map([
  [METADATA_VERSION, METADATA_VERSION_4_4],
  [TRANSACTION_VERSION, 2],
  [GROUP_VERSION, 1],
  [SHARE_VERSION, 2],
  [STREAMS_VERSION, 1],
  [ELIGIBLE_LEADER_REPLICAS_VERSION, 1],
]);
