// The shapes of the topic endpoints.
import { z } from '@hono/zod-openapi';
import { GroupActivity, TopicActivity } from '../../activity/activity-contract.ts';
import { listQuery } from '../list.ts';

const int = z.number().int();
const MAX_PARTITIONS = 100_000;

export const TopicParams = z.object({ topic: z.string().min(1).max(249) });

export const TopicListQuery = listQuery([
  'name',
  'partitions',
  'records',
  'sizeBytes',
  'recordsInPerSecond',
  'lag',
]).extend({
  internal: z.enum(['true', 'false']).default('false').describe('Whether to include internal topics.'),
});

export const TopicSummary = TopicActivity.extend({
  name: z.string(),
  internal: z.boolean(),
  partitions: int,
  offlinePartitions: int,
  replicationFactor: int,
  groups: int.describe('The number of groups that have a position in the topic.'),
  lag: z.number().nullable().describe('The lag of the group that is furthest behind, in records.'),
  stalledGroups: z.number().int().describe('The groups that have members but make no progress in the topic.'),
}).openapi('TopicSummary');
export type TopicSummary = z.infer<typeof TopicSummary>;

export const PartitionListQuery = listQuery(['partition', 'leader', 'records', 'sizeBytes']);

export const Partition = z
  .object({
    partition: int,
    leader: int.nullable().describe('Null if the partition is offline.'),
    replicas: z.array(int),
    inSyncReplicas: z.array(int),
    startOffset: int.nullable(),
    endOffset: int.nullable(),
    records: int.nullable().describe('The end offset minus the start offset.'),
    sizeBytes: int.nullable().describe('Null without DESCRIBE on the cluster.'),
    skew: z
      .number()
      .nullable()
      .describe('The records relative to the average partition. 0.5 means 50 % more.'),
  })
  .openapi('Partition');
export type Partition = z.infer<typeof Partition>;

export const TopicConsumerQuery = listQuery(['name', 'lag', 'lagSeconds']);

export const TopicConsumer = GroupActivity.omit({ topics: true }).openapi('TopicConsumer');
export type TopicConsumer = z.infer<typeof TopicConsumer>;

export const TopicConfig = z
  .object({
    name: z.string(),
    value: z.string().nullable().describe('Null if the config is unset or sensitive.'),
    source: z.string().describe('topic, broker, default-broker, static-broker or default.'),
    inherited: z
      .object({ name: z.string(), value: z.string().nullable() })
      .nullable()
      .describe('The broker config that applies unless the topic overrides it.'),
    documentation: z.string(),
    readOnly: z.boolean(),
  })
  .openapi('TopicConfig');
export type TopicConfig = z.infer<typeof TopicConfig>;

const Configs = z.record(z.string().max(249), z.string().max(10_000));

export const NewTopic = z
  .strictObject({
    name: z.string().min(1).max(249),
    partitions: int.min(1).max(MAX_PARTITIONS).optional().describe("Default: the broker's num.partitions."),
    replicationFactor: int.min(1).max(32_767).optional().describe("Default: the broker's default."),
    configs: Configs.default({}),
  })
  .openapi('NewTopic');

export const ConfigChange = z.strictObject({
  set: Configs.default({}),
  remove: z
    .array(z.string().max(249))
    .max(100)
    .default([])
    .describe('The configs to reset to their defaults.'),
});

export const NewPartitions = z.strictObject({
  total: int.min(1).max(MAX_PARTITIONS).describe('The new number of partitions.'),
});

export const RecordsToDelete = z.union([
  z.strictObject({ all: z.literal(true) }),
  z.strictObject({ partition: int.min(0), before: int.min(0).describe('The first offset to keep.') }),
]);
