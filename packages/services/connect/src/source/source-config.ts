// The configs that every source has.

import { integer, list, nonEmptyString, oneOf, optional, type ParsedConfig } from '../config/config-def.ts';
import { TRANSFORM_CONFIG_DEF } from '../transforms/transform-chain.ts';

export const SOURCE_CONFIG_DEF = {
  'connector.class': nonEmptyString('the connector type, such as tail, or the path of a plugin module'),
  topic: optional(nonEmptyString('the topic to produce to')),
  'key.converter': optional(
    nonEmptyString(
      'the converter for record keys. Default: strings as UTF-8, bytes unchanged, and other values as JSON',
    ),
  ),
  'value.converter': optional(
    nonEmptyString(
      "the converter for record values. Default: the topic's schema if it has one, else as for keys",
    ),
  ),
  ...TRANSFORM_CONFIG_DEF,
  'producer.override.compression.type': optional(
    oneOf('the compression of an exactly-once source', ['none', 'gzip', 'snappy', 'lz4', 'zstd']),
  ),
  'topic.creation.default.partitions': optional(
    integer(
      "if set, an exactly-once source creates missing topics with this many partitions; -1 is the broker's default",
      { min: -1, max: 2 ** 31 - 1 },
    ),
  ),
  'topic.creation.default.replication.factor': optional(
    integer("the replication factor of those topics; -1 is the broker's default", { min: -1, max: 32_767 }),
  ),
  'topic.creation.default.cleanup.policy': optional(nonEmptyString('the cleanup.policy of those topics')),
  'topic.creation.default.retention.ms': optional(integer('the retention.ms of those topics', { min: -1 })),
  'topic.creation.default.max.message.bytes': optional(integer('the max.message.bytes of those topics')),
  'topic.creation.groups': list(
    'groups of topics with other configs; each needs topic.creation.NAME.include',
    { default: [] },
  ),
};

export type SourceConfig = ParsedConfig<typeof SOURCE_CONFIG_DEF>;
