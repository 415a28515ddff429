// Kafka's messages for authorization errors.
export const TOPIC_REFUSED = 'Topic authorization failed.';
export const GROUP_REFUSED = 'Group authorization failed.';
export const CLUSTER_REFUSED = 'Cluster authorization failed.';
export const TRANSACTIONAL_ID_REFUSED = 'Transactional Id authorization failed.';

/** For a described group that uses a topic which the client may not describe. */
export const TOPICS_REFUSED =
  'The group has described topic(s) that the client is not authorized to describe.';
