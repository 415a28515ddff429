// The metadata image and its changes, for the storage tools.

export { replaceReplicas, unregisterBroker } from '../metadata/controller/broker-removal.ts';
export { PRODUCER_ID_BLOCK_SIZE } from '../metadata/controller/producer-ids.ts';
export { createTopics } from '../metadata/controller/topics.ts';
export { newClusterId, newTopicId } from '../metadata/ids.ts';
export { applyChanges } from '../metadata/image/apply-change.ts';
export type { ConfigResource, MetadataChange } from '../metadata/image/change.ts';
export type { ConfigOverrides, MetadataImage, PartitionImage, TopicImage } from '../metadata/image/image.ts';
export { findCollidingTopic } from '../metadata/image/topic-name.ts';
export { MetadataError, type MetadataStore } from '../metadata/metadata-store.ts';
