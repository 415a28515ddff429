// Protects the topic in which the built-in schema registry stores its state. Serialized records refer to the
// registry's ids, so losing or reordering this topic makes other topics unreadable.
//
// Invariant: while the registry is enabled, no request can delete the topic, give it a second partition or
// let retention delete its records.
import { SCHEMAS_MAX_BATCH_BYTES } from '@moldau/protocol';
import type { ConfigOverrides } from '../metadata-image/image.ts';
import type { BrokerConfig } from './broker-config.ts';

const POLICY = 'cleanup.policy';

/** The configs of the topic unless its creator sets them. */
export const SCHEMAS_TOPIC_DEFAULTS = {
  [POLICY]: 'compact',
  'max.message.bytes': String(SCHEMAS_MAX_BATCH_BYTES),
};

export function isSchemasTopic({ schemaRegistry }: BrokerConfig, topic: string): boolean {
  return schemaRegistry.enabled && topic === schemaRegistry.topic;
}

/** The topic must set its own policy, because the broker's default can change. */
export function findSchemasConfigError(topic: string, configs: ConfigOverrides): string | undefined {
  return configs.get(POLICY)?.trim() === 'compact'
    ? undefined
    : `The topic ${topic} stores the schema registry, and retention would delete schemas. Set ${POLICY}=compact.`;
}

export const schemasPartitionsError = (topic: string): string =>
  `The topic ${topic} stores the schema registry, which needs exactly one partition to order its records.`;

export const schemasDeletionError = (topic: string): string =>
  `The topic ${topic} stores the schema registry, and records that use its schemas would become ` +
  'unreadable. To delete it anyway, start the brokers with --schema-registry off.';
