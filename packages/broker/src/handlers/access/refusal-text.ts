// Kafka's messages for authorization errors.
export const TOPIC_DENIED_MESSAGE = 'Topic authorization failed.';
export const GROUP_DENIED_MESSAGE = 'Group authorization failed.';
export const CLUSTER_DENIED_MESSAGE = 'Cluster authorization failed.';
export const TRANSACTIONAL_ID_DENIED_MESSAGE = 'Transactional Id authorization failed.';

/** For a described group that uses a topic which the client may not describe. */
export const GROUP_TOPICS_DENIED_MESSAGE =
  'The group has described topic(s) that the client is not authorized to describe.';
