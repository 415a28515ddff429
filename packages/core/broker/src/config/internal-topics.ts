// The names of the internal topics.

/** Stores group metadata and committed offsets. */
export const GROUP_METADATA_TOPIC = '__consumer_offsets';

/** Stores the state of transactions. */
export const TRANSACTION_STATE_TOPIC = '__transaction_state';

/** Stores the state of share partitions. */
export const SHARE_STATE_TOPIC = '__share_group_state';

/** Kafka's name for its metadata log. The name is reserved, so no topic can be created with it. */
export const METADATA_TOPIC = '__cluster_metadata';

export const INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  GROUP_METADATA_TOPIC,
  TRANSACTION_STATE_TOPIC,
  SHARE_STATE_TOPIC,
]);
